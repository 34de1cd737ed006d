//! Recorded handshakes, most of them failed ones: what the client receives, and what the recording shows.
//!
//! A test called `cl_in4_..` covers row IN4 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by
//! name.

use std::assert_matches;

use http::{HeaderName, HeaderValue};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpSocket};
use wingbeat_client::{ConnectError, ConnectOptions, ResponseError, WebSocket};

use super::support::{RunningProxy, listen, read_head};

/// Answers the next request with `answer` and closes the connection.
async fn answer(listener: &TcpListener, answer: &str) {
    let (mut stream, _) = listener.accept().await.unwrap();
    read_head(&mut stream).await;
    stream.write_all(answer.as_bytes()).await.unwrap();
}

#[tokio::test]
async fn cl_in4_a_refusal_is_passed_on_and_recorded_with_what_it_says() {
    let (listener, url) = listen().await;
    let proxy = RunningProxy::to(&url).await;
    let url = proxy.url("/socket?vsn=2.0.0&token=abc");
    let options = ConnectOptions::default()
        .with_header(HeaderName::from_static("authorization"), HeaderValue::from_static("Bearer abc"));
    let refusal = "HTTP/1.1 403 Forbidden\r\nSet-Cookie: a=abc\r\nContent-Length: 33\r\n\r\n{\"reason\":\"expired\",\"token\":\"abc\"}";
    let refusal = refusal.replace("33", "34");
    let (outcome, ()) = tokio::join!(WebSocket::connect(&url, &options), answer(&listener, &refusal));
    let Err(ConnectError::Refused(response)) = outcome else { panic!("{outcome:?}") };
    assert_eq!(
        (response.status().as_u16(), &response.body()[..]),
        (403, &br#"{"reason":"expired","token":"abc"}"#[..])
    );
    let (connection, _) = proxy.ended().await;
    let handshake = connection.handshake;
    assert!(!handshake.is_accepted() && handshake.faults.is_empty());
    assert_eq!((handshake.status, handshake.body.as_str()), (403, r#"{"reason":"expired","token":"***"}"#));
    assert!(handshake.url.ends_with("/socket?vsn=2.0.0&token=***"), "{}", handshake.url);
    assert_eq!(
        (handshake.request_header("authorization"), handshake.response_header("set-cookie")),
        (Some("***"), Some("***"))
    );
}

#[tokio::test]
async fn cl_in4_what_is_wrong_with_an_answer_is_named() {
    let (listener, url) = listen().await;
    for (fields, client_says, faults) in [
        ("Connection: Upgrade\r\n", ResponseError::NoUpgrade, &["Upgrade header", "Sec-WebSocket-Accept"][..]),
        ("Upgrade: websocket\r\n", ResponseError::NoConnectionUpgrade, &["Connection header", "Sec-WebSocket-Accept"]),
        (
            "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Accept: x\r\nSec-WebSocket-Protocol: y\r\n",
            ResponseError::Accept,
            &["Sec-WebSocket-Accept", "subprotocol"],
        ),
    ] {
        let proxy = RunningProxy::to(&url).await;
        let (url, options) = (proxy.url("/"), ConnectOptions::default());
        let agreed = format!("HTTP/1.1 101 Switching Protocols\r\n{fields}\r\n");
        let (outcome, ()) = tokio::join!(WebSocket::connect(&url, &options), answer(&listener, &agreed));
        assert_matches!(&outcome, Err(ConnectError::Response(error)) if *error == client_says);
        let (connection, _) = proxy.ended().await;
        let found = connection.handshake.faults;
        assert_eq!(found.len(), faults.len(), "{found:?}");
        assert!(found.iter().zip(faults).all(|(found, fault)| found.contains(fault)), "{found:?}");
    }
}

#[tokio::test]
async fn cl_in4_a_target_that_is_not_there_is_a_bad_gateway() {
    // Bind a TCP socket without listening: connections to its port are refused, and no other test can take the port.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let url = format!("ws://{}", socket.local_addr().unwrap());
    let proxy = RunningProxy::to(&url).await;
    let outcome = WebSocket::connect(&proxy.url("/"), &ConnectOptions::default()).await;
    let Err(ConnectError::Refused(response)) = outcome else { panic!("{outcome:?}") };
    assert_eq!(response.status().as_u16(), 502);
    let text = String::from_utf8_lossy(response.body()).into_owned();
    assert!(text.contains(&url) && text.contains("connecting"), "{text}");
    assert_eq!(proxy.ended().await.0.handshake.status, 502);
}
