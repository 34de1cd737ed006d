//! Which pages of other origins may poll with cookies.

use std::sync::Arc;

use wingbeat_channels::{CheckOrigin, LongPollOptions, MountOptions};
use wingbeat_testkit::ask;

use crate::support::poller::{Answer, Poller, ok};
use crate::support::{TestServer, serve_with};

const PAGE: &str = "https://app.example";
const ASKING: &str = "vsn=2.0.0&_wingbeat_credentials=1";

fn list(pattern: &str) -> CheckOrigin {
    CheckOrigin::List(vec![pattern.parse().expect(pattern)])
}

fn serve(check_origin: CheckOrigin, longpoll: LongPollOptions) -> TestServer {
    serve_with(1, MountOptions::default().with_check_origin(check_origin).with_longpoll(longpoll))
}

/// The fields of the response that concern credentials.
fn fields(server: &TestServer, method: &str, query: &str, origin: &str) -> Vec<String> {
    let request = format!(
        "{method} /socket/longpoll?{query} HTTP/1.1\r\nhost: app.example\r\norigin: {origin}\r\nconnection: close\r\n\r\n"
    );
    let head = Answer::of(&ask(server.running.local_addr(), &request)).head;
    let names = ["access-control-allow-credentials", "access-control-allow-origin", "vary: origin"];
    let lines = names.iter().flat_map(|name| head.lines().filter(move |line| line.starts_with(name)));
    lines.map(str::to_owned).collect()
}

#[test]
fn each_response_allows_the_credentials_of_a_listed_origin_that_asks() {
    let server = serve(list(PAGE), LongPollOptions::new());
    let allowed =
        ["access-control-allow-credentials: true", "access-control-allow-origin: https://app.example", "vary: origin"];
    for method in ["OPTIONS", "GET", "POST", "PUT"] {
        assert_eq!(fields(&server, method, ASKING, PAGE), allowed, "{method}");
        assert_eq!(fields(&server, method, "vsn=2.0.0", PAGE), ["access-control-allow-origin: *"], "{method}");
    }
    assert_eq!(fields(&server, "GET", "vsn=9.0.0&_wingbeat_credentials=1", PAGE), allowed, "a refusal");
}

#[test]
fn no_other_origin_gets_credentials() {
    let polls_from = |check_origin| LongPollOptions::new().with_check_origin(check_origin);
    for (check_origin, longpoll, origin) in [
        (CheckOrigin::Any, LongPollOptions::new(), PAGE),
        (CheckOrigin::Host("app.example".into()), LongPollOptions::new(), PAGE),
        (CheckOrigin::Custom(Arc::new(|_| true)), LongPollOptions::new(), "null"),
        (list("https://*.example"), LongPollOptions::new(), PAGE),
        (list("https://*.example"), LongPollOptions::new(), "https://*.example"),
        (list("//app.example"), LongPollOptions::new(), PAGE),
        (list("file://"), LongPollOptions::new(), "file://"),
        (list(PAGE), LongPollOptions::new(), "http://app.example"),
        (list(PAGE), LongPollOptions::new(), "https://app.example\r\norigin: https://other.example"),
        // This page cannot use a login cookie over a WebSocket.
        (CheckOrigin::SameHost, polls_from(list("https://other.example")), "https://other.example"),
    ] {
        let case = format!("{origin} with {check_origin:?}");
        let server = serve(check_origin, longpoll);
        for method in ["OPTIONS", "GET"] {
            let expected = ["access-control-allow-origin: *", "vary: origin"];
            assert_eq!(fields(&server, method, ASKING, origin), expected, "{method} from {case}");
        }
    }
}

#[test]
fn the_application_does_not_get_the_parameter() {
    let server = serve(list(PAGE), LongPollOptions::new());
    let poller = Poller::open(server.running.local_addr(), &format!("/ws/7/longpoll?{ASKING}"));
    poller.post(r#"["1","1","room:whoami","phx_join",{}]"#);
    let whoami = r#"{"id":"users:7","params":{"uid":"7","vsn":"2.0.0"}}"#;
    assert_eq!(poller.poll().messages(), [ok("1", "room:whoami", whoami)]);
}
