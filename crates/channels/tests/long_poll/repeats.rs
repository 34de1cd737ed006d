//! Tests POSTs that arrive twice, because a browser or a proxy has lost the first answer.

use super::*;

fn echo(message_ref: usize, payload: &str) -> String {
    format!(r#"["1","{message_ref}","room:a","echo",{payload}]"#)
}

fn fields(body: &str, accept: &str) -> String {
    format!("content-type: application/x-ndjson\r\naccept: {accept}\r\ncontent-length: {}", body.len())
}

#[test]
fn a_post_with_the_same_number_is_handled_once() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    let push = echo(2, "{}");
    for number in [1, 1, 2, 1, 2] {
        let post = poller.hold_post(&fields(&push, &format!("application/json; post={number}")), &push);
        assert_eq!(finish(post).status(), 200);
    }
    assert_eq!(poller.poll().messages(), [(); 2].map(|()| ok("2", "room:a", "{}")));
}

#[test]
fn without_a_number_the_same_messages_with_refs_are_handled_once() {
    let server = serve(LONG);
    let poller = Poller::open(server.running.local_addr(), SOCKET);
    poller.join("room:a");
    let binary = STANDARD.encode([&[0, 1, 1, 6, 6], "14room:asilent".as_bytes(), &[255]].concat());
    let without_ref = r#"["1",null,"room:a","silent",{}]"#;
    for body in [&echo(2, "{}"), &echo(2, "{}"), &binary, &echo(2, "{}"), &binary, without_ref, without_ref] {
        assert_eq!(poller.post(body), 200);
    }
    assert_eq!(poller.poll().messages(), [ok("2", "room:a", "{}")]);
    assert_eq!(server.handle.stats().handled, 4);
}

#[test]
fn the_repeat_of_a_post_that_broke_off_handles_the_rest() {
    for accept in ["*/*", "application/json; post=1"] {
        let (server, _clock) = serve_paused(LONG);
        let poller = Poller::open(server.running.local_addr(), SOCKET);
        poller.join("room:a");
        // The client does not poll for the replies, so the connection stops reading in the middle of the body.
        let payload = json!({ "x": "x".repeat(10_000) }).to_string();
        let body = (2..62).map(|message_ref| echo(message_ref, &payload)).collect::<Vec<_>>().join("\n");
        let original = poller.hold_post(&fields(&body, accept), &body);
        eventually("the server has read the body", || server.handle.stats().handled > 0);
        drop(original);
        wait_for_connections(&server, 1);
        assert!(server.handle.stats().handled < 60);

        let repeat = poller.hold_post(&fields(&body, accept), &body);
        let mut replies = Vec::new();
        while replies.len() < 60 {
            replies.extend(poller.poll().messages().into_iter().map(str::to_owned));
        }
        assert_eq!(finish(repeat).status(), 200);
        let expected: Vec<_> = (2..62).map(|message_ref| ok(&message_ref.to_string(), "room:a", &payload)).collect();
        assert!(replies == expected, "{accept}: a reply is missing or out of order");
        assert_eq!(server.handle.stats().handled, 60);
    }
}
