//! Plain HTTP requests through the proxy, and requests that it rejects. The proxy must not connect to anything but its
//! target, whatever a request says.
//!
//! A test called `ws_sec1_..` covers row SEC1 of `conformance/protocols/rows/websocket.tsv`; `cargo xtask spec` finds
//! it by name.

use std::io::ErrorKind;

use crate::proxy::ProxyOptions;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::support::{RunningProxy, listen, read, read_head};

#[tokio::test]
async fn cl_in1_pages_pass_with_their_fields_as_they_were_written() {
    let (listener, url) = listen().await;
    let target = url.strip_prefix("ws://").unwrap();
    let proxy = RunningProxy::to(&url).await;
    let mut client = TcpStream::connect(proxy.address).await.unwrap();
    let own = proxy.address;
    let asked = format!(
        "POST /a?b=c HTTP/1.1\r\nHost: {own}\r\nOrigin: http://{own}\r\nX-CamelCase: 1\r\nConnection: x-hop\r\n\
         x-hop: 1\r\nContent-Length: 5\r\n\r\nhello"
    );
    client.write_all(asked.as_bytes()).await.unwrap();
    let (mut server, _) = listener.accept().await.unwrap();
    let head = read_head(&mut server).await;
    assert!(head.starts_with("POST /a?b=c HTTP/1.1\r\n"), "{head}");
    for line in [&format!("Host: {target}"), &format!("Origin: http://{target}"), "X-CamelCase: 1"] {
        assert!(head.lines().any(|found| found == line), "{line} is missing in {head}");
    }
    assert!(!head.contains("x-hop"), "{head}");
    assert_eq!(read(&mut server, 5).await, b"hello");

    let answer = "HTTP/1.1 200 Fine\r\nX-Answer: 1\r\nTransfer-Encoding: chunked\r\n\r\n";
    server.write_all(answer.as_bytes()).await.unwrap();
    let head = read_head(&mut client).await;
    assert!(head.starts_with("HTTP/1.1 200 Fine\r\n") && head.contains("\r\nX-Answer: 1\r\n"), "{head}");
    // The proxy streams the response instead of collecting it.
    for piece in ["3\r\nabc\r\n", "2\r\nde\r\n", "0\r\n\r\n"] {
        server.write_all(piece.as_bytes()).await.unwrap();
        assert_eq!(read(&mut client, piece.len()).await, piece.as_bytes());
    }

    // The next request uses the same connection.
    client.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
    assert!(read_head(&mut server).await.starts_with("GET / HTTP/1.1\r\n"));
    // If the server has closed the connection, the proxy opens a new one.
    server.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
    read_head(&mut client).await;
    drop(server);
    client.write_all(b"GET /again HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
    let (mut server, _) = listener.accept().await.unwrap();
    assert!(read_head(&mut server).await.starts_with("GET /again HTTP/1.1\r\n"));
    assert!(proxy.recorder.connections().is_empty());
}

/// DNS rebinding: a foreign page whose host name now resolves to the proxy must not reach the target.
#[tokio::test]
async fn ws_sec1_who_calls_the_proxy_by_a_strangers_name_gets_nothing_of_the_target() {
    let (_listener, url) = listen().await;
    let proxy = RunningProxy::to(&url).await;
    let mut client = TcpStream::connect(proxy.address).await.unwrap();
    client.write_all(b"GET / HTTP/1.1\r\nHost: stranger.example:80\r\n\r\n").await.unwrap();
    assert!(read_head(&mut client).await.starts_with("HTTP/1.1 421 "));
}

/// A foreign page can send requests to the proxy, which would add the configured credentials to them.
#[tokio::test]
async fn ws_sec1_what_is_added_to_requests_is_not_for_pages_of_strangers() {
    let (listener, url) = listen().await;
    let fields = http::HeaderMap::from_iter([(http::header::AUTHORIZATION, "Bearer abc".parse().unwrap())]);
    let proxy = RunningProxy::with(&url, ProxyOptions::default().with_headers(fields)).await;
    let own = format!("http://{}", proxy.address);
    for (origin, is_near) in [
        ("https://stranger.example", false),
        ("http://203.0.113.5", false),
        ("null", false),
        ("http://localhost:5173", true),
        (&*own, true),
    ] {
        let mut client = TcpStream::connect(proxy.address).await.unwrap();
        let asked =
            format!("POST / HTTP/1.1\r\nHost: {}\r\nOrigin: {origin}\r\nContent-Length: 0\r\n\r\n", proxy.address);
        client.write_all(asked.as_bytes()).await.unwrap();
        let head = tokio::select! {
            accepted = listener.accept() => read_head(&mut accepted.unwrap().0).await,
            head = read_head(&mut client) => head,
        };
        let expected = if is_near { "authorization: bearer abc" } else { "http/1.1 403 " };
        assert!(head.to_lowercase().contains(expected), "{origin}: {head}");
    }
}

#[tokio::test]
async fn ws_sec13_nothing_leads_anywhere_but_to_the_target() {
    let (listener, url) = listen().await;
    let (elsewhere, other_url) = listen().await;
    let other = other_url.strip_prefix("ws://").unwrap();
    let proxy = RunningProxy::to(&url).await;
    let upgrade = "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n\
                   Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
    for fields in ["", upgrade] {
        for (line, host) in [
            ("GET /x HTTP/1.1".to_owned(), other),
            (format!("GET http://{other}/x HTTP/1.1"), other),
            (format!("GET ws://{other}/x HTTP/1.1"), "localhost"),
            (format!("GET //{other}/x HTTP/1.1"), "localhost"),
        ] {
            let mut client = TcpStream::connect(proxy.address).await.unwrap();
            let more =
                format!("X-Forwarded-Host: {other}\r\nForwarded: host={other}\r\nX-Original-URL: {other_url}\r\n");
            client.write_all(format!("{line}\r\nHost: {host}\r\n{more}{fields}\r\n").as_bytes()).await.unwrap();
            let (mut server, _) = listener.accept().await.unwrap();
            let head = read_head(&mut server).await;
            let asked = head.lines().next().unwrap();
            assert!(asked == "GET /x HTTP/1.1" || asked == format!("GET //{other}/x HTTP/1.1"), "{line}: {head}");
            server.write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n").await.unwrap();
            assert!(read_head(&mut client).await.starts_with("HTTP/1.1 204 "), "{line}");
        }
    }
    let mut client = TcpStream::connect(proxy.address).await.unwrap();
    client.write_all(format!("CONNECT {other} HTTP/1.1\r\nHost: {other}\r\n\r\n").as_bytes()).await.unwrap();
    assert!(read_head(&mut client).await.starts_with("HTTP/1.1 405 "));
    client.shutdown().await.unwrap();
    client.read_to_end(&mut Vec::new()).await.unwrap();

    let elsewhere = elsewhere.into_std().unwrap();
    assert_eq!(elsewhere.accept().unwrap_err().kind(), ErrorKind::WouldBlock, "somebody was led elsewhere");
}

#[tokio::test]
async fn cl_in1_a_redirect_to_the_target_leads_back_and_is_recorded_as_it_was() {
    let (listener, url) = listen().await;
    let origin = url.replace("ws://", "http://");
    let proxy = RunningProxy::to(&url).await;
    let upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                   Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
    for fields in ["", upgrade] {
        let mut client = TcpStream::connect(proxy.address).await.unwrap();
        let asked = format!("GET /login HTTP/1.1\r\nHost: {}\r\n{fields}\r\n", proxy.address);
        client.write_all(asked.as_bytes()).await.unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        read_head(&mut server).await;
        let answer = format!("HTTP/1.1 302 Found\r\nLocation: {origin}/chat\r\nContent-Length: 0\r\n\r\n");
        server.write_all(answer.as_bytes()).await.unwrap();
        let head = read_head(&mut client).await;
        assert!(head.contains(&format!("\r\nLocation: http://{}/chat\r\n", proxy.address)), "{head}");
    }
    let (connection, _) = proxy.ended().await;
    assert_eq!(connection.handshake.response_header("location"), Some(&*format!("{origin}/chat")));
}

#[tokio::test]
async fn ws_sec1_who_is_refused_is_told_and_recorded() {
    let (told, mut refused) = tokio::sync::mpsc::unbounded_channel();
    let (_listener, url) = listen().await;
    let options = ProxyOptions::default().on_refused(move |refused| told.send(format!("{refused:?}")).unwrap());
    let proxy = RunningProxy::with(&url, options).await;
    let mut client = TcpStream::connect(proxy.address).await.unwrap();
    let asked =
        "GET /chat HTTP/1.1\r\nHost: host.docker.internal:4001\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
    client.write_all(asked.as_bytes()).await.unwrap();
    assert!(read_head(&mut client).await.starts_with("HTTP/1.1 421 "));
    assert_eq!(refused.recv().await.unwrap(), r#"Name("host.docker.internal:4001")"#);
    let (connection, _) = proxy.ended().await;
    assert!(connection.handshake.status == 421 && connection.handshake.body.contains("--name"), "{connection:?}");
}
