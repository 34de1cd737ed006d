//! Tests that programs with old names still compile and work, and get a warning with the current name. Each statement has
//! its own `expect`, so the compiler warns if one of the names is not deprecated.

use std::io::ErrorKind;

use wingbeat::client::callback::Client;
use wingbeat::client::connection::{ObserverEvent, ReconnectingWebSocket, State};
use wingbeat::client::{CloseCode, ConnectEvent, ConnectOptions, Message, WebSocket};
use wingbeat::inspector::record::{Frame, Handshake};
use wingbeat::inspector::replay::SessionMessage;
use wingbeat::inspector::{Recorder, RecorderOptions, Tap};
use wingbeat::prelude::*;
use wingbeat::presence::{PresenceDiff, Presences, ReplicationOptions, Tracker};
use wingbeat::testing::TestEndpoint;
use wingbeat::{RouteOptions, channels_client, client, inspector};

struct Parrot;

impl Client for Parrot {
    type Info = ();

    #[expect(deprecated)]
    fn handle_message(&mut self, message: Message<'_>, cx: &mut client::callback::Context<'_>) {
        let _ = cx.send(message);
    }
}

fn accept(_: &impl Client) {}

#[test]
fn old_types_of_the_clients_work_as_before() {
    accept(&Parrot);

    #[expect(deprecated)]
    let client::KeepAlive { interval, timeout, .. } = client::KeepAlive::DEFAULT;
    #[expect(deprecated)]
    let keep_alive = client::KeepAlive::new(interval, timeout);
    assert_eq!(ConnectOptions::default().socket.keep_alive, Some(keep_alive));

    #[expect(deprecated)]
    let _: fn(&client::Closed) -> bool = |closed| closed.code == CloseCode::NORMAL;
    #[expect(deprecated)]
    let _: fn(&client::connection::Info) -> bool = |info| info.state == State::Up;
    #[expect(deprecated)]
    let _: fn(client::connection::KeptWebSocket) -> ReconnectingWebSocket = |socket| socket;

    #[expect(deprecated)]
    let closed = channels_client::Closed { code: CloseCode::NORMAL, reason: "done".to_owned() };
    #[expect(deprecated)]
    let channels_client::Closed { code, reason } = closed;
    assert_eq!((code, reason.as_str()), (CloseCode::NORMAL, "done"));

    #[expect(deprecated)]
    let options = channels_client::SocketOptions::default();
    assert!(channels_client::Socket::connect("no address", options).is_err());
}

/// These old names are re-exports, and the compiler gives no deprecation warning for a re-export.
#[test]
fn variants_can_be_imported_through_the_old_names_of_enums() {
    use client::Cause::Lost;
    use client::SendError::Full;
    use client::Told::*;

    let is_lost = |cause| matches!(cause, Lost | client::Cause::Io(_));
    assert!(is_lost(client::Cause::Io(ErrorKind::ConnectionReset)));
    assert_eq!(Full.to_string(), "the output buffer is full");
    let _: fn(ConnectEvent<'_>) -> bool = |event: client::Told<'_>| matches!(event, Step(_));
    let _: fn(&ObserverEvent) -> bool = |event| {
        use client::connection::Moment::Up;
        matches!(event, Up(_))
    };
}

/// Up to 0.1.2, all names of the transport were at its root. They are re-exports, too, and so cause no warning.
#[test]
fn names_of_the_transport_are_still_at_its_root() {
    // No module of the transport may make the name of this crate ambiguous.
    use http::StatusCode;
    use wingbeat::transport::*;

    let _: fn(Listener) -> listen::Listener = |listener| listener;
    let _: fn(MemoryLimits) -> (MemoryStream, in_memory::MemoryClient) = memory;
    let _: fn(Request) -> mount::Request = |request| request;
    let _: fn(Stats) -> observer::Stats = |stats| stats;
    let _: fn(WhenFull) -> options::WhenFull = |when_full| when_full;
    let _: fn(Mounted) -> service::Mounted = |mounted| mounted;
    let _: fn(Workers) -> workers::Workers = |workers| workers;
    assert_eq!(refuse(StatusCode::FORBIDDEN, "no").status(), 403);
}

#[tokio::test]
async fn connect_telling_works_as_before() {
    let options = ConnectOptions::default();
    #[expect(deprecated)]
    let old = WebSocket::connect_telling("no address", &options, &|_| {}).await;
    let new = WebSocket::connect_with_observer("no address", &options, &|_| {}).await;
    assert_eq!(old.expect_err("no URL").to_string(), new.expect_err("no URL").to_string());
}

#[test]
fn old_options_of_routes_work_as_before() {
    let (mut old, mut new) = (RouteOptions::default(), RouteOptions::default());
    #[expect(deprecated)]
    old.when_slow(WhenSlow::DropOldest);
    #[expect(deprecated)]
    old.max_waiting(1, 2);
    #[expect(deprecated)]
    old.never_drop(["tick"]);
    #[expect(deprecated)]
    old.tells_drops(false);
    #[expect(deprecated)]
    old.rate_limit(Rate::per_second(3));
    #[expect(deprecated)]
    old.rate_limit_event("upload", Rate::per_minute(4));
    new.with_when_slow(WhenSlow::DropOldest)
        .with_max_unsent_broadcasts(1, 2)
        .with_never_dropped(["tick"])
        .with_drop_reports(false);
    new.with_rate_limit(Rate::per_second(3)).with_event_rate_limit("upload", Rate::per_minute(4));
    assert_eq!(format!("{old:?}"), format!("{new:?}"));
}

#[test]
fn old_names_for_slow_clients_work_as_before() {
    let (mut old, mut new) = (RouteOptions::default(), RouteOptions::default());
    #[expect(deprecated)]
    old.with_max_waiting(1, 2).with_told_drops(false);
    new.with_max_unsent_broadcasts(1, 2).with_drop_reports(false);
    assert_eq!(format!("{old:?}"), format!("{new:?}"));
}

#[test]
fn with_takes_turns_works_as_before() {
    #[expect(deprecated)]
    let old = wingbeat::client::DialOptions::default().with_takes_turns(true);
    assert!(old.takes_turns);
}

#[test]
fn an_error_that_no_push_returns_can_still_be_named() {
    #[expect(deprecated)]
    let _ = wingbeat::PushError::Joining;
}

#[tokio::test]
async fn serve_works_as_before() {
    let endpoint = Endpoint::new(Config::new().with_secret_key_base("too short"));
    #[expect(deprecated)]
    let served = endpoint.serve(not_found()).await;
    assert!(served.is_err());
}

#[test]
fn forbidden_works_as_before() {
    #[expect(deprecated)]
    let refusal = Refusal::forbidden("banned");
    assert_eq!((refusal.status().as_u16(), refusal.as_reason().as_deref()), (403, Some("banned")));
}

/// Reports the topic of each diff.
struct Topics(tokio::sync::mpsc::UnboundedSender<String>);

impl Tracker for Topics {
    async fn handle_diff(&mut self, diff: &PresenceDiff, _: &Presences) {
        self.0.send(diff.topic().to_string()).expect("the test waits");
    }
}

#[tokio::test(start_paused = true)]
async fn old_presence_options_of_an_endpoint_work_as_before() {
    let (sender, mut topics) = tokio::sync::mpsc::unbounded_channel();
    #[expect(deprecated)]
    let endpoint = Endpoint::new(Config::new()).presence_shards(1);
    #[expect(deprecated)]
    let endpoint = endpoint.presence_replication(ReplicationOptions::fast());
    #[expect(deprecated)]
    let endpoint = endpoint.presence("chat:*", PresenceOptions::new().with_max_metas_per_topic(1));
    #[expect(deprecated)]
    let endpoint = TestEndpoint::start(endpoint.tracker("chat:*", Topics(sender)));

    let _ann = endpoint.handle().track("chat:1", "ann", json!({})).expect("the first");
    assert!(endpoint.handle().track("chat:1", "bob", json!({})).is_err(), "the limit is one");
    assert_eq!(endpoint.run(topics.recv()).await.as_deref(), Some("chat:1"));
}

#[tokio::test]
async fn old_names_of_the_inspector_work_as_before() {
    let header = |value: &str| vec![("x-side".to_owned(), value.to_owned())];
    let handshake = Handshake { request: header("client"), response: header("server"), ..Handshake::default() };
    #[expect(deprecated)]
    let asked = handshake.asked("x-side");
    #[expect(deprecated)]
    let answered = handshake.answered("x-side");
    assert_eq!((asked, answered), (Some("client"), Some("server")));

    #[expect(deprecated)]
    let _: fn(&Frame) -> bool = |frame| frame.said() == frame.content();
    #[expect(deprecated)]
    let _: fn(inspector::replay::Said) -> SessionMessage = |message| message;

    let tap = Tap::new(Recorder::new(RecorderOptions::default()), None);
    #[expect(deprecated)]
    tap.ask(&Endpoint::new(Config::new()).handle()).await;
}
