//! No error, log line or `Debug` output shows a secret. The tests put the same password, `hunter2`, into each place
//! that can hold a secret.

use serde_json::json;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::mpsc;
use tracing::Level;
use wingbeat_channels_client::{ConnectOptions, Socket, Transport};

use crate::support::{Log, Server, read_request};

const URL: &str = "ws://ann:hunter2@test/socket?apikey=hunter2";

#[track_caller]
fn check(printed: &str) {
    // `aHVudGVy` is the start of the token in base64.
    assert!(!printed.contains("hunter2") && !printed.contains("aHVudGVy"), "{printed}");
}

#[tokio::test]
async fn an_invalid_url_is_shown_without_its_secrets() {
    for url in ["ftp://test/?apikey=hunter2", "ann:hunter2@test", "ws://ann:hunter2/@test", "ws://test/#hunter2"] {
        check(&format!("{:?}", wingbeat_channels_client::connect(url).unwrap_err()));
    }
}

#[tokio::test(start_paused = true)]
async fn options_errors_and_the_log_show_no_secret() {
    let log = Log::default();
    let _listening = log.listen(Level::TRACE);
    for transport in [Transport::WebSocket, Transport::LongPoll] {
        for (token, answer) in [
            ("hunter2", "302 Found\r\nLocation: /?token=hunter2\r\nContent-Length: 0\r\n\r\n"),
            ("hunter2", "200 OK\r\nSet-Cookie: a=hunter2\r\nContent-Length: 20\r\n\r\n{\"status\":\"hunter2\"}"),
            ("hunter2", "200 OK\r\nContent-Length: 32\r\n\r\n{\"status\":403,\"token\":\"hunter2\"}"),
            ("hunter2\n", "500 Error\r\nContent-Length: 0\r\n\r\n"),
        ] {
            let (mut server, options) = Server::start();
            let headers = ConnectOptions::default().with_header("x-key".parse().unwrap(), "hunter2".parse().unwrap());
            let options = options.with_connect(headers).with_transport(transport).with_auth_token(token);
            let options = options.with_params(json!({ "token": "hunter2" }));
            let socket = Socket::connect(URL, options.clone()).unwrap();
            let channel = socket.channel("room:1", json!({ "password": "hunter2" }));
            let (tell, mut errors) = mpsc::unbounded_channel();
            socket.on_error(move |error| _ = tell.send(format!("{error} {error:?}")));
            tokio::spawn(async move {
                let mut stream = server.next_stream().await;
                read_request(&mut stream).await;
                stream.write_all(format!("HTTP/1.1 {answer}").as_bytes()).await.unwrap();
            });
            check(&format!("{options:?} {socket:?} {channel:?} {}", errors.recv().await.unwrap()));
        }
    }
    assert!(log.text().contains("redirects to /?token=***"));
    check(&log.text());
}
