//! Connecting: addresses and proxies that do not answer, proxies that refuse, and the handshake timeout. A test named
//! `ws_u6_…` covers row U6 of `conformance/protocols/rows`: `cargo xtask spec` looks for this name.

use std::net::SocketAddr;
use std::time::Duration;

use http::StatusCode;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::{Instant, sleep, timeout};
use wingbeat_client::callback::{Client, ClientContext, Options, Target, spawn};
use wingbeat_client::{
    ConnectError, ConnectOptions, DialOptions, EndCause, Message, PingOptions, Proxy, ProxyRefusal, Step, WebSocket,
};
use wingbeat_testkit::hold_clock;

use super::script::{ACCEPTED_HEAD, Kind, answer, reply};
use crate::support::{listen, read_request};

/// An address that does not answer, because its listener's accept queue is full.
struct UnresponsiveAddress {
    address: SocketAddr,
    _waiting: Vec<TcpStream>,
    _socket: TcpListener,
}

impl UnresponsiveAddress {
    async fn open() -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let socket = socket.listen(0).unwrap();
        let address = socket.local_addr().unwrap();
        let mut waiting = Vec::new();
        while let Ok(stream) = timeout(Duration::from_millis(100), TcpStream::connect(address)).await {
            waiting.push(stream.unwrap());
            assert!(waiting.len() < 100, "everybody may wait here");
        }
        Self { address, _waiting: waiting, _socket: socket }
    }
}

#[tokio::test]
async fn cl_wx8_wx16_an_address_that_does_not_answer_causes_little_delay() {
    let unresponsive = UnresponsiveAddress::open().await;
    tokio::time::pause();
    let (listener, _) = listen().await;
    let good = listener.local_addr().unwrap();
    for kind in Kind::BOTH {
        for (addresses, took) in [(vec![unresponsive.address, good], 250), (vec![unresponsive.address], 10_000)] {
            let is_good = addresses.contains(&good);
            let dial = DialOptions::default().with_addresses(addresses);
            let options = ConnectOptions::default().with_dial(dial);
            let begin = Instant::now();
            let server = async {
                if !is_good {
                    return None;
                }
                // The client tries the second address after 250 ms.
                sleep(Duration::from_millis(250)).await;
                let hold = hold_clock();
                answer(&mut listener.accept().await.unwrap().0, &format!("{ACCEPTED_HEAD}\r\n"), &[]).await.unwrap();
                Some(hold)
            };
            let (_hold, outcome) = tokio::join!(server, kind.listen("ws://server.test/", &options));
            match &outcome.end {
                Ok(closed) => assert!(is_good && closed.cause == EndCause::Lost, "{outcome:?}"),
                Err(error) => {
                    let is_told = matches!(&**error, ConnectError::TimedOut { step: Step::Connect, .. });
                    assert!(!is_good && is_told, "{error:?}");
                }
            }
            let millis = begin.elapsed().as_millis();
            assert!((took..took + 50).contains(&millis), "{millis} ms");
        }
    }
}

/// The expected result of a CONNECT request.
type Expected = Result<(), fn(&ProxyRefusal) -> bool>;

#[tokio::test]
async fn ws_u6_the_handshake_follows_a_connect_request_to_the_proxy() {
    const PLAIN: &str = "CONNECT server.test:80 HTTP/1.1\r\nHost: server.test:80\r\n\r\n";
    const NAMED: &str =
        "CONNECT server.test:80 HTTP/1.1\r\nHost: server.test:80\r\nProxy-Authorization: Basic YW5uOnA6dw==\r\n\r\n";
    let malformed: Expected = Err(|refusal| matches!(refusal, ProxyRefusal::Malformed(_)));
    let forbidden: Expected =
        Err(|refusal| matches!(refusal, ProxyRefusal::Status(StatusCode::PROXY_AUTHENTICATION_REQUIRED)));
    let (listener, _) = listen().await;
    let address = listener.local_addr().unwrap();
    for (user, asked, said, expected) in [
        ("", PLAIN, "HTTP/1.1 200 OK\r\n\r\n", Ok(())),
        ("ann:p%3Aw@", NAMED, "HTTP/1.0 200 Connection established\r\nVia: x\r\n\r\n", Ok(())),
        ("", PLAIN, "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 OK\r\n\r\n", Ok(())),
        ("", PLAIN, "HTTP/1.1 407 Who?\r\nProxy-Authenticate: Basic\r\n\r\n", forbidden),
        ("", PLAIN, "HTTP/1.1 200 OK\r\n\r\nHTTP/1.1 101 x\r\n", malformed),
        ("", PLAIN, "SSH-2.0-x\r\n", malformed),
        ("", PLAIN, &"HTTP/1.1 200 OK\r\nX: ".repeat(1000), malformed),
    ] {
        let proxy = Proxy::parse(&format!("http://{user}{address}")).unwrap();
        let options = ConnectOptions::default().with_proxy(proxy);
        for kind in Kind::BOTH {
            let server = async {
                let mut stream = listener.accept().await.unwrap().0;
                let mut request = vec![0; asked.len()];
                stream.read_exact(&mut request).await.unwrap();
                assert_eq!(String::from_utf8_lossy(&request), asked);
                stream.write_all(said.as_bytes()).await.unwrap();
                match expected {
                    Ok(()) => answer(&mut stream, &format!("{ACCEPTED_HEAD}\r\n"), &[]).await.unwrap(),
                    Err(_) => assert_eq!(stream.read(&mut [0]).await.unwrap_or(0), 0, "something went inside"),
                }
            };
            let ((), outcome) = tokio::join!(server, kind.listen("ws://server.test/", &options));
            match (&outcome.end, expected) {
                (Ok(closed), Ok(())) => assert_eq!(closed.cause, EndCause::Lost),
                (Err(error), Err(is_right)) => match &**error {
                    ConnectError::Proxy { proxy, reason } => {
                        assert!(*proxy == address.to_string() && is_right(reason), "{said}: {error:?}");
                    }
                    _ => panic!("{said}: {error:?}"),
                },
                _ => panic!("{said}: {outcome:?}"),
            }
        }
    }
}

/// A client that sends a message as soon as it is connected.
struct Eager;

impl Client for Eager {
    type Info = ();

    fn handle_connect(&mut self, _: &http::Response<()>, cx: &mut ClientContext<'_>) {
        cx.send(Message::Text("at last")).unwrap();
    }

    fn handle_message(&mut self, _: Message<'_>, _: &mut ClientContext<'_>) {}
}

#[tokio::test(start_paused = true)]
async fn ws_u8_nothing_is_sent_before_the_response_is_checked() {
    let (listener, url) = listen().await;
    let server = || async {
        let hold = hold_clock();
        let mut stream = listener.accept().await.unwrap().0;
        let (request, rest) = read_request(&mut stream).await;
        assert!(rest.is_empty());
        drop(hold);
        // The server delays its response for longer than the client's Ping interval and timeout. The client must send
        // nothing meanwhile, not even a Ping.
        assert!(timeout(Duration::from_secs(9), stream.read(&mut [0])).await.is_err(), "it could not wait");
        let _hold = hold_clock();
        reply(&mut stream, request, &format!("{ACCEPTED_HEAD}\r\n"), &[]).await.unwrap();
        let mut frame = [0; 13];
        stream.read_exact(&mut frame).await.unwrap();
        assert_eq!(frame[..2], [0x81, 0x87], "a text of seven bytes");
    };
    let keep_alive = PingOptions::new(Duration::from_secs(1), Duration::from_secs(1));
    let options = ConnectOptions::default().with_keep_alive(Some(keep_alive));
    let driven = async {
        let mut socket = WebSocket::connect(&url, &options).await.unwrap();
        socket.send(Message::Text("at last")).await.unwrap();
    };
    tokio::join!(server(), driven);
    let handle = spawn(Eager, Target::new(&url, options.clone()), Options::default());
    server().await;
    handle.stop();
}
