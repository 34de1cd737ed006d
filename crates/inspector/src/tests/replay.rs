//! Replaying recorded sessions against servers, and comparing the results.
//!
//! A test called `cl_in13_..` covers row IN13 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it
//! by name.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use crate::replay::{Ignored, Pace, ReplayError, ReplayOptions, Session, compare, replay};
use wingbeat_client::{ConnectOptions, Message, OwnedMessage, WebSocket};
use wingbeat_transport::{Config, Running, Server, SocketOptions, not_found};

use crate::tests::proxy::support::{RunningProxy, echo};

/// Records a session with `target`: the client sends `said` and receives as many answers.
async fn record(target: &str, path: &str, said: &[Message<'_>]) -> Session {
    let proxy = RunningProxy::to(target).await;
    let mut socket = WebSocket::connect(&proxy.url(path), &ConnectOptions::default()).await.unwrap();
    for message in said {
        socket.send(*message).await.unwrap();
        socket.recv().await.unwrap();
    }
    socket.close(wingbeat_client::CloseCode::NORMAL, "");
    socket.closed().await;
    let (connection, frames) = proxy.ended().await;
    Session::new(&connection, &frames)
}

#[tokio::test]
async fn cl_in13_an_echo_comes_to_the_same_transcript() {
    let server = echo(SocketOptions::default());
    let target = format!("ws://{}", server.local_addr());
    let said = [Message::Text("hello"), Message::Binary(&[0, 255]), Message::Text(""), Message::Text("{\"a\": 1}")];
    let then = record(&target, "/echo?a=b", &said).await;
    assert_eq!(then.messages.len(), 8);
    for pace in [Pace::Replies, Pace::Timed(1.0), Pace::Timed(1000.0)] {
        let now = replay(&then, &target, &ReplayOptions::default().with_pace(pace)).await.unwrap();
        assert_eq!(now.handshake.url, format!("{target}/echo?a=b"));
        assert_eq!(compare(&then, &now, &Ignored::default()), []);
    }
    let refused = Session { handshake: Default::default(), ..then };
    assert!(matches!(replay(&refused, &target, &ReplayOptions::default()).await, Err(ReplayError::Refused(0))));
}

/// A server that sends each client a number and expects it back.
fn numbering(first: u32, greeting: &'static str) -> Running {
    let next = Arc::new(AtomicU32::new(first));
    let config = Config::default().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let server = Server::new(config).socket("/", SocketOptions::default(), move |mut socket| {
        let id = format!("id-{}", next.fetch_add(1, Ordering::Relaxed));
        async move {
            while let Some(message) = socket.recv().await {
                let OwnedMessage::Text(text) = message else { continue };
                let answer = match text.as_str() {
                    "hello" => format!(r#"{{"{greeting}":"{id}"}}"#),
                    text => format!(r#"{{"is_known":{}}}"#, text == format!(r#"{{"id":"{id}"}}"#)),
                };
                let _ = socket.send(Message::Text(&answer)).await;
            }
        }
    });
    server.start(not_found()).unwrap()
}

#[tokio::test]
async fn cl_in13_in18_names_that_are_given_anew_are_followed_and_differences_are_told() {
    let server = numbering(1, "id");
    let target = format!("ws://{}", server.local_addr());
    let then = record(&target, "/", &[Message::Text("hello"), Message::Text(r#"{"id":"id-1"}"#)]).await;

    let now = replay(&then, &target, &ReplayOptions::default()).await.unwrap();
    let told = |now: &Session, ignored: &[&str]| {
        let differences = compare(&then, now, &Ignored::new(ignored.iter().copied()));
        differences.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    let changed = r#"~ server 1: $.id was "id-1", is "id-2""#;
    let unknown = "~ server 2: $.is_known was true, is false";
    assert_eq!(told(&now, &[]), [changed, unknown]);
    assert_eq!(told(&now, &["id"]), [unknown]);

    let following = ReplayOptions::default().with_variable("id".parse().unwrap());
    let now = replay(&then, &target, &following).await.unwrap();
    assert_eq!(told(&now, &["id"]), Vec::<String>::new());

    let given = ReplayOptions::default().with_variable("id=id-4".parse().unwrap());
    let now = replay(&then, &target, &given).await.unwrap();
    assert_eq!(told(&now, &["id"]), Vec::<String>::new());
}

#[tokio::test]
async fn a_replay_sends_no_masked_secret() {
    let server = echo(SocketOptions::default());
    let target = format!("ws://{}", server.local_addr());
    let said = [Message::Text(r#"{"code":404,"rule":"***"}"#), Message::Text(r#"{"token":"abc","pin":1234}"#)];
    let then = record(&target, "/echo?ticket=abc", &said).await;
    let with = async |variables: &[&str]| {
        let variables = variables.iter().map(|variable| variable.parse().unwrap());
        replay(&then, &target, &variables.fold(ReplayOptions::default(), ReplayOptions::with_variable)).await
    };
    assert!(matches!(with(&[]).await, Err(ReplayError::MaskedUrl(part)) if part == "ticket=***"));
    assert!(matches!(with(&["ticket=t", "token=x"]).await, Err(ReplayError::MaskedMessage(2))));
    assert!(matches!(with(&["ticket=t", "token=x", "pin"]).await, Err(ReplayError::MaskedMessage(2))));

    let now = with(&["ticket=t", "token=another", "pin=987654"]).await.unwrap();
    assert_eq!(now.messages[3].payload, r#"{"token":"*******","pin":"****"}"#, "the PIN was sent as a number");
    assert_eq!(compare(&then, &now, &Ignored::default()), []);
}

#[tokio::test]
async fn a_replay_repeats_the_new_value_of_a_masked_secret_that_the_server_sends() {
    let server = numbering(1, "token");
    let target = format!("ws://{}", server.local_addr());
    let mut then = record(&target, "/", &[Message::Text("hello"), Message::Text(r#"{"id":"id-1"}"#)]).await;
    then.messages[2].payload = r#"{"id":"****"}"#.into();
    then.messages[2].masked.push(7..11);
    let now = replay(&then, &target, &ReplayOptions::default().with_variable("token".parse().unwrap())).await.unwrap();
    assert_eq!(now.messages[3].payload, r#"{"is_known":true}"#);
}
