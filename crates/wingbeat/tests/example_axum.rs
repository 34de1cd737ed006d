//! Tests the example `axum`: channels, a raw handler and ordinary pages share one port of axum, and its shutdown closes
//! a WebSocket with 1012.

#[allow(dead_code, reason = "its main is not called")]
#[path = "../examples/axum.rs"]
mod example;

use wingbeat::websocket::CloseCode;
use wingbeat_testkit::{PATIENCE, Peer, ask};

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn channels_and_a_raw_handler_beside_pages() {
    let (application, running) = example::application().expect("it starts");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
    let addr = listener.local_addr().expect("an address");
    let running = running.with_axum(axum::serve(listener, application));
    let talked = tokio::task::spawn_blocking(move || {
        let mut echo = Peer::open(addr, "/echo");
        echo.send_text("hello");
        assert_eq!(echo.recv_text(), "hello");
        let mut channel = Peer::open(addr, "/socket/websocket?vsn=2.0.0");
        channel.send_text(r#"["1","1","chat:lobby","phx_join",{}]"#);
        let ok = r#"["1","1","chat:lobby","phx_reply",{"response":{},"status":"ok"}]"#;
        assert_eq!(channel.recv_text(), ok);
        let post = "POST /chats/lobby HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\n\r\nnews";
        assert!(ask(addr, post).starts_with("HTTP/1.1 200"));
        assert_eq!(channel.recv_text(), r#"[null,null,"chat:lobby","announcement",{"message":"news"}]"#);
        only_ordinary_events_are_relayed(&mut channel);
        channel
    });
    let mut channel = talked.await.expect("no panic");
    let told = tokio::task::spawn_blocking(move || channel.expect_close(1012));
    // The client closes its connection when it receives the Close, which lets the shutdown finish.
    running.shutdown(CloseCode::SERVICE_RESTART, "", PATIENCE).await;
    told.await.expect("no panic");
}

/// The sender is a member too, so it would get each event that is relayed.
fn only_ordinary_events_are_relayed(member: &mut Peer) {
    let refusal =
        r#"["1","2","chat:lobby","phx_reply",{"response":{"reason":"this event is reserved"},"status":"error"}]"#;
    for event in ["presence_diff", "reauth", "phx_expiring", "phx_close", "disconnect", "chan_reply_1", "announcement"]
    {
        member.send_text(&format!(r#"["1","2","chat:lobby","{event}",{{}}]"#));
        assert_eq!(member.recv_text(), refusal, "{event}");
    }
    member.send_text(r#"["1","3","chat:lobby","shout",{}]"#);
    assert_eq!(member.recv_text(), r#"[null,null,"chat:lobby","shout",{}]"#);
}
