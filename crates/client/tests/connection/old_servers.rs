//! Servers that answer with HTTP/1.0 and keep the connection open. That version has no chunks.

use std::assert_matches;

use http::Request;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use wingbeat_client::connection::RequestError;

use super::dials::{answer, open};
use crate::support::read_request;

const OK: &str = "HTTP/1.0 200 OK\r\nConnection: keep-alive\r\nContent-Length: 0\r\n\r\n";

#[tokio::test(start_paused = true)]
async fn a_server_of_http_1_0_never_gets_a_request_without_its_body() {
    let (connection, _events, mut dials) = open();
    let server = async {
        let mut stream = dials.accept().await;
        answer(&mut stream, OK).await;
        let (request, early) = read_request(&mut stream).await;
        assert_eq!((request.uri().path(), request.headers()["content-length"].as_bytes()), ("/whole", &b"5"[..]));
        let mut rest = vec![0; 5 - early.len()];
        stream.read_exact(&mut rest).await.unwrap();
        assert_eq!([&early[..], &rest].concat(), b"hello");
        stream.write_all(OK.as_bytes()).await.unwrap();
        stream
    };
    let client = async {
        connection.get("/").await.unwrap();
        let pieces = connection.request_in_pieces(Request::post("/pieces").body(()).unwrap()).await;
        assert_matches!(&pieces, Err(RequestError::Invalid(why)) if why.contains("HTTP/1.0"));
        let whole = Request::post("/whole").header("transfer-encoding", "chunked").body("hello").unwrap();
        connection.request(whole).await.unwrap().response().await.unwrap();
    };
    tokio::join!(server, client);
}
