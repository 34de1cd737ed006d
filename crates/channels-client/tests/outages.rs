//! A socket says why it isn't working: in its errors, and once in the log unless the application has a callback.

use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::sleep;
use tracing::Level;
use wingbeat_channels_client::{EventError, Payload, PushError, RawEvent};
use wingbeat_websocket::Received;

use crate::support::{Log, Server, connect, respond};

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
enum Trouble {
    Down,
    Status(&'static str),
    Close(u16),
}

async fn cause(trouble: Trouble, mut server: Server) {
    loop {
        match trouble {
            Trouble::Down => return,
            Trouble::Status(status) => respond(&mut server.next_stream().await, status, "").await,
            Trouble::Close(code) => server.accept().await.0.close(code, "").await,
        }
    }
}

fn warnings(log: &Log) -> Vec<String> {
    log.text().lines().filter(|line| line.contains("WARN")).map(str::to_owned).collect()
}

#[tokio::test(start_paused = true)]
async fn errors_and_the_log_name_the_cause_of_an_outage() {
    for (trouble, expected) in [
        (Trouble::Down, "channel closed"),
        (Trouble::Status("403 Forbidden"), "403"),
        (Trouble::Status("502 Bad Gateway"), "502"),
        (Trouble::Close(1000), "code 1000"),
        (Trouble::Close(3003), "rejected the login"),
    ] {
        for has_callbacks in [false, true] {
            let log = Log::default();
            let _listening = log.listen(Level::INFO);
            let (server, options) = Server::start();
            let server = tokio::spawn(cause(trouble, server));
            let socket = connect(options.with_auth_token("old"));
            if has_callbacks {
                socket.on_error(|_| {});
                socket.on_close(|_| {});
            }
            let room = socket.channel("room:1", json!({}));
            let (join, push) = tokio::join!(room.join(), room.push("say", json!({})));
            for error in [join.unwrap_err(), push.unwrap_err()] {
                assert!(matches!(error, PushError::NotSent(_)), "{trouble:?}: {error}");
                assert!(error.to_string().contains(expected), "{trouble:?}: {error}");
            }
            assert_eq!(warnings(&log).len(), usize::from(!has_callbacks), "{trouble:?}: {}", log.text());
            sleep(600 * SECOND).await;
            let warnings = warnings(&log);
            assert!(warnings.len() <= 2, "{trouble:?}: {warnings:?}");
            assert!(warnings.iter().all(|line| line.contains(expected)), "{trouble:?}: {warnings:?}");
            assert!(!log.text().contains("has reconnected"));
            server.abort();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn each_lasting_cause_of_an_outage_is_logged_once() {
    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let (mut server, options) = Server::start();
    let _socket = connect(options);
    for status in ["502 Bad Gateway", "403 Forbidden"] {
        for _ in 0..20 {
            respond(&mut server.next_stream().await, status, "").await;
        }
    }
    drop(server);
    sleep(600 * SECOND).await;
    let warnings = warnings(&log);
    assert_eq!(warnings.len(), 3, "{warnings:?}");
    for (line, cause) in warnings.iter().zip(["502", "403", "channel closed"]) {
        assert!(line.contains(cause), "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn each_outage_is_logged_with_its_end_and_a_disconnect_is_none() {
    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let (mut server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    tokio::join!(room.join(), client.accept_join()).0.unwrap();
    for outages in 1..=2 {
        drop(client);
        client = server.accept().await;
        client.accept_join().await;
        sleep(SECOND).await;
        assert_eq!(warnings(&log).len(), outages);
        assert_eq!(log.text().matches("has reconnected").count(), outages);
    }
    assert!(matches!(room.push("unanswered", json!({})).await, Err(PushError::Timeout)));
    tokio::join!(socket.disconnect(), async move { while matches!(client.0.recv().await, Some(Received::Text(_))) {} });
    assert_eq!(warnings(&log).len(), 2, "{}", log.text());
}

#[tokio::test(start_paused = true)]
async fn a_join_that_stays_rejected_is_logged_once_and_explains_a_timeout() {
    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    let push = room.push("say", json!({}));
    for _ in 0..5 {
        let join = client.expect("phx_join").await;
        client.reply(&join, "error", json!({ "reason": "banned" })).await;
    }
    assert!(push.await.unwrap_err().to_string().contains("banned"));
    assert_eq!(warnings(&log).len(), 1);
    assert!(log.text().contains("banned"));
}

#[tokio::test(start_paused = true)]
async fn a_channel_that_the_server_ends_is_logged_unless_the_application_expects_it() {
    for event in ["phx_close", "phx_error"] {
        for expectation in ["none", "callback", "leave"] {
            let log = Log::default();
            let _listening = log.listen(Level::INFO);
            let (_server, mut client, socket) = Server::with_client().await;
            let room = socket.channel("room:1", json!({}));
            room.join();
            let (join_ref, _) = client.accept_join().await;
            if expectation == "callback" {
                room.on_close(|| {});
                room.on_error(|_| {});
            } else if expectation == "leave" {
                room.leave();
            }
            client.send(json!([join_ref, join_ref, "room:1", event, { "reason": "kicked" }])).await;
            sleep(SECOND / 2).await;
            assert_eq!(warnings(&log).len(), usize::from(expectation == "none"), "{event}: {}", log.text());
            assert!(warnings(&log).iter().all(|line| line.contains("kicked") && line.contains("room:1")));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_unsent_push_is_logged_unless_the_application_awaits_it() {
    for (joins, earlier, expected) in [(false, 0, "not joined"), (true, 100, "buffer is full")] {
        for fate in ["dropped at once", "dropped after the error", "awaited"] {
            let log = Log::default();
            let _listening = log.listen(Level::INFO);
            let (_server, _client, socket) = Server::with_client().await;
            let room = socket.channel("room:1", json!({}));
            if joins {
                room.join();
            }
            for _ in 0..earlier {
                room.push("say", json!({}));
            }
            for _ in 0..3 {
                let push = room.push("say", json!({}));
                match fate {
                    "dropped at once" => drop(push),
                    "dropped after the error" => sleep(SECOND).await,
                    _ => assert!(push.await.unwrap_err().to_string().contains(expected)),
                }
            }
            sleep(SECOND).await;
            assert_eq!(warnings(&log).len(), usize::from(fate != "awaited"), "{fate}: {}", log.text());
            assert!(warnings(&log).iter().all(|line| line.contains(expected)), "{fate}: {}", log.text());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_later_warning_counts_the_pushes_that_were_discarded_meanwhile() {
    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let (server, options) = Server::start();
    drop(server);
    let socket = connect(options);
    let room = socket.channel("room:1", json!({}));
    room.join();
    for _ in 0..2 {
        for _ in 0..5 {
            room.push("say", json!({}));
        }
        sleep(100 * SECOND).await;
    }
    let mut warnings = warnings(&log);
    warnings.retain(|line| line.contains("discarded an unsent push"));
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[1].contains("suppressed=4"), "{warnings:?}");
}

#[tokio::test(start_paused = true)]
async fn a_sent_push_that_nobody_awaits_is_never_logged() {
    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    room.join();
    room.push("rejected", json!({}));
    room.push("unanswered", json!({}));
    client.accept_join().await;
    let rejected = client.expect("rejected").await;
    client.reply(&rejected, "error", json!({})).await;
    sleep(11 * SECOND).await;
    assert!(!log.text().contains("discarded"), "{}", log.text());
}

#[tokio::test(start_paused = true)]
async fn a_url_in_an_error_of_the_application_is_masked() {
    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let (_server, options) = Server::start();
    let fetch = || async { Err::<Value, _>("no answer from (https://login.test/?key=hunter2)") };
    let socket = connect(options.with_params_from(fetch));
    let room = socket.channel("room:1", json!({}));
    room.join();
    room.push("say", json!({}));
    sleep(11 * SECOND).await;
    assert_eq!(log.text().matches("login.test").count(), 2, "the outage and the push: {}", log.text());
    assert!(!log.text().contains("hunter2"), "{}", log.text());
}

#[test]
fn an_error_shows_the_servers_payload_as_text() {
    for (response, expected) in
        [(json!({ "reason": "banned" }), r#"{"reason":"banned"}"#), (json!({}), "no reason given")]
    {
        let error = PushError::Refused { status: "error".into(), response: Payload::json(&response).unwrap() };
        assert_eq!(error.to_string(), format!("the server answered error: {expected}"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_typed_stream_skips_the_protocols_events_unless_its_type_has_them() {
    #[derive(Debug, Deserialize, PartialEq)]
    #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
    enum ChatEvent {
        PresenceCount { keys: u32 },
        Said {},
    }

    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let (_server, mut client, socket) = Server::with_client().await;
    let room = socket.channel("room:1", json!({}));
    let mut typed = room.events::<ChatEvent>();
    let mut raw = room.events::<RawEvent>();
    room.join();
    client.accept_join().await;
    let names =
        ["presence_state", "presence_diff", "phx_new", "wingbeat_dropped", "presence_count", "presence_app", "said"];
    for name in names {
        client.send(json!([null, null, "room:1", name, { "keys": 2, "count": 7 }])).await;
        assert_eq!(raw.recv().await.unwrap().unwrap().event, name);
    }
    assert_eq!(typed.recv().await.unwrap().unwrap(), ChatEvent::PresenceCount { keys: 2 });
    assert!(matches!(typed.recv().await, Some(Err(EventError::Payload { event, .. })) if event == "presence_app"));
    assert_eq!(typed.recv().await.unwrap().unwrap(), ChatEvent::Said {});
    assert_eq!(warnings(&log).len(), 1, "the dropped messages: {}", log.text());
}
