//! Compares what Node's HTTP servers receive with what the caller has sent, and with the result that the caller got.
//! Each request has its own runtime, which ends as soon as the caller has its result, so nothing is sent in the
//! background afterwards.

use std::process::Command;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request};
use wingbeat_client::connection::{Connection, ConnectionOptions, Exchange, Protocols, RequestError};
use wingbeat_engine::testing::find_or_skip;
use wingbeat_testkit::Program;

use Body::{Pieces, PiecesAfterResponse, Whole};

/// A body size that exceeds the buffers of a TCP connection.
const LARGE: usize = 16_000_000;

#[derive(Clone, Copy, Debug)]
enum Body {
    Whole(usize),
    /// The sizes of the pieces, and the name of a trailer.
    Pieces(&'static [usize], Option<&'static str>),
    /// Like `Pieces`, but the caller receives the whole response before it sends the pieces.
    PiecesAfterResponse(&'static [usize], Option<&'static str>),
}

#[derive(Clone, Copy, Debug)]
struct Case {
    method: &'static str,
    /// The behaviour of the server; see `recording-server.js`.
    behaviour: &'static str,
    headers: &'static [(&'static str, &'static str)],
    body: Body,
}

const fn case(method: &'static str, behaviour: &'static str, body: Body) -> Case {
    Case { method, behaviour, headers: &[], body }
}

impl Case {
    const fn with(self, headers: &'static [(&'static str, &'static str)]) -> Self {
        Self { headers, ..self }
    }

    /// Returns the status of the response.
    async fn send(self, connection: &Connection, path: &str) -> Result<u16, RequestError> {
        let request = Request::builder().method(self.method).uri(path);
        let request = self.headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let exchange = match self.body {
            Whole(bytes) => connection.request(request.body(pattern(bytes)).unwrap()).await?,
            Pieces(sizes, trailer) | PiecesAfterResponse(sizes, trailer) => {
                let mut exchange = connection.request_in_pieces(request.body(()).unwrap()).await?;
                while matches!(self.body, PiecesAfterResponse(..)) && exchange.recv().await?.is_some() {}
                send_pieces(&mut exchange, sizes, trailer).await?;
                exchange
            }
        };
        Ok(exchange.response().await?.status().as_u16())
    }
}

fn pattern(bytes: usize) -> Bytes {
    Bytes::from(Vec::from_iter(0..251).repeat(bytes.div_ceil(251))).slice(..bytes)
}

async fn send_pieces(
    exchange: &mut Exchange,
    sizes: &[usize],
    trailer: Option<&'static str>,
) -> Result<(), RequestError> {
    let mut body = pattern(sizes.iter().sum());
    for size in sizes {
        exchange.send(body.split_to(*size)).await?;
    }
    let field = trailer.map(|name| (HeaderName::from_static(name), HeaderValue::from_static("7")));
    exchange.finish(field.map(|field| HeaderMap::from_iter([field]))).await
}

struct Server {
    program: Program,
    protocols: Protocols,
    requests: usize,
}

impl Server {
    fn start(protocols: Protocols) -> Self {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/connection/recording-server.js");
        let version = if protocols == Protocols::Http2 { "2" } else { "1" };
        // Pass the script with `--input-type=module`. Without a `package.json`, only this option makes every release of
        // Node load the script as an ES module.
        let source = std::fs::read_to_string(script).unwrap();
        let program =
            Program::listening(Command::new("node").args(["--input-type=module", "--eval", &source, version]));
        Self { program, protocols, requests: 0 }
    }

    fn with_connection<T>(&self, work: impl AsyncFnOnce(&Connection) -> T) -> T {
        let options = ConnectionOptions::default().with_protocols(self.protocols);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async { work(&Connection::open(&self.program.place, options).unwrap().0).await })
    }

    /// Runs one request. Returns the caller's result as text, and the server's report of what it has received.
    fn run(&mut self, case: Case) -> (String, String) {
        self.requests += 1;
        let path = format!("/{}/{}", case.behaviour, self.requests);
        let told = self.with_connection(async |connection| case.send(connection, &path).await);
        let report = self.with_connection(async |connection| connection.get(&format!("/report{path}")).await);
        let received = String::from_utf8(report.unwrap().into_body().into()).unwrap();
        (told.map_or_else(|error| error.to_string(), |status| status.to_string()), received)
    }

    #[track_caller]
    fn expect_delivery(&mut self, case: Case, length: &str) {
        let (bytes, trailer) = match case.body {
            Whole(bytes) => (bytes, None),
            Pieces(sizes, trailer) | PiecesAfterResponse(sizes, trailer) => (sizes.iter().sum(), trailer),
        };
        let trailers = trailer.map(|name| format!(r#""{name}":"7""#)).unwrap_or_default();
        let status = if case.behaviour == "late" { "200" } else { "202" };
        let received = format!("{}, length {length}, {bytes} bytes, trailers {{{trailers}}}", case.method);
        assert_eq!(self.run(case), (status.to_owned(), received), "{:?}, {case:?}", self.protocols);
    }

    /// Checks that the caller's result contains `outcome`, and that the server has not received a complete request.
    #[track_caller]
    fn expect_no_delivery(&mut self, case: Case, outcome: &str) {
        let (told, received) = self.run(case);
        let is_right = told.contains(outcome) && ["nothing", "cut"].contains(&&*received);
        assert!(is_right, "{:?}, {case:?}: told {told:?}, received {received:?}", self.protocols);
    }
}

/// Starts both servers. Without Node, it skips the test.
fn servers() -> Option<[Server; 2]> {
    find_or_skip("node", "cargo xtask test")?;
    Some([Protocols::Http1, Protocols::Http2].map(Server::start))
}

const TRAILER: &[(&str, &str)] = &[("trailer", "x-other, X-Sum")];
const LENGTH_5: &[(&str, &str)] = &[("content-length", "5")];
const CHUNKED: &[(&str, &str)] = &[("transfer-encoding", "chunked")];

#[test]
fn every_method_delivers_every_kind_of_body() {
    for mut server in servers().into_iter().flatten() {
        for (method, empty_length) in [
            ("GET", "none"),
            ("HEAD", "none"),
            ("DELETE", "none"),
            ("OPTIONS", "none"),
            ("POST", "0"),
            ("PUT", "0"),
            ("PATCH", "0"),
            ("PROPFIND", "0"),
        ] {
            let late = |body| case(method, "late", body);
            for (case, length) in [
                (late(Whole(0)), empty_length),
                (late(Whole(5)), "5"),
                (late(Whole(5)).with(LENGTH_5), "5"),
                (late(Pieces(&[], None)), "none"),
                (late(Pieces(&[0], None)).with(&[("content-length", "0")]), "0"),
                (late(Pieces(&[2, 0, 100_000], None)), "none"),
                (late(Pieces(&[2, 3, 0], None)).with(LENGTH_5), "5"),
                (late(Pieces(&[], Some("x-sum"))).with(TRAILER), "none"),
                (late(Pieces(&[2, 3], Some("x-sum"))).with(TRAILER), "none"),
            ] {
                server.expect_delivery(case, length);
            }
        }
    }
}

#[test]
fn an_early_success_does_not_cut_the_body() {
    for mut server in servers().into_iter().flatten() {
        let early = |body| case("POST", "early", body);
        for (case, length) in [
            (early(Whole(0)), "0"),
            (early(Whole(5)), "5"),
            (early(Whole(LARGE)), "16000000"),
            (early(Pieces(&[5, LARGE], Some("x-sum"))).with(TRAILER), "none"),
            (early(PiecesAfterResponse(&[], None)), "none"),
            (early(PiecesAfterResponse(&[2, 3], None)).with(LENGTH_5), "5"),
            (early(PiecesAfterResponse(&[5, LARGE], Some("x-sum"))).with(TRAILER), "none"),
        ] {
            server.expect_delivery(case, length);
        }
    }
}

#[test]
fn the_caller_learns_that_the_server_has_stopped_the_upload() {
    let Some([mut http1, mut http2]) = servers() else { return };
    let large = |behaviour| case("POST", behaviour, Whole(LARGE));
    http1.expect_no_delivery(large("refuse"), "413");
    http2.expect_no_delivery(large("refuse"), "413");
    http1.expect_no_delivery(large("abort"), "the connection was lost");
    http2.expect_no_delivery(large("abort"), "the server reset the stream");
    // RFC 9113 §8.1: a client must not discard the response of a server that needs no more of the body.
    http2.expect_no_delivery(large("decline"), "202");
    let pieces = |behaviour| case("POST", behaviour, Pieces(&[LARGE], None));
    http1.expect_no_delivery(pieces("abort"), "the connection was lost");
    http2.expect_no_delivery(pieces("abort"), "the server reset the stream");
    http2.expect_no_delivery(pieces("decline"), "the server reset the stream");
}

#[test]
fn a_body_that_does_not_fit_its_head_is_an_error() {
    let post = |body| case("POST", "late", body);
    let Some([mut http1, mut http2]) = servers() else { return };
    for (case, error) in [
        (post(Whole(0)).with(LENGTH_5), "5 bytes, as `Content-Length` says, found 0"),
        (post(Whole(6)).with(LENGTH_5), "5 bytes, as `Content-Length` says, found 6"),
        (post(Pieces(&[2, 2], None)).with(LENGTH_5), "5 bytes, as `Content-Length` says, found 4"),
        (post(Pieces(&[2, 4], None)).with(LENGTH_5), "5 bytes, as `Content-Length` says, found 6"),
        (post(Whole(5)).with(&[("content-length", "+5")]), "expected one number"),
        (post(Whole(5)).with(&[("content-length", "5"), ("content-length", "6")]), "expected one number"),
        (post(Whole(5)).with(&[("content-length", "5"), ("transfer-encoding", "chunked")]), "found both"),
    ] {
        http1.expect_no_delivery(case, error);
        http2.expect_no_delivery(case, error);
    }
    http1.expect_delivery(post(Whole(5)).with(CHUNKED), "none");
    http1.expect_delivery(post(Whole(0)).with(CHUNKED), "0");
}

#[test]
fn a_trailer_arrives_or_is_an_error() {
    let post = |trailer| case("POST", "late", Pieces(&[2, 3], Some(trailer)));
    let Some([mut http1, mut http2]) = servers() else { return };
    for (case, error) in [
        (post("x-sum"), "name it in the header `Trailer`"),
        (post("x-third").with(TRAILER), "name it in the header `Trailer`"),
        (post("content-type").with(&[("trailer", "content-type")]), "send it as a header"),
    ] {
        http1.expect_no_delivery(case, error);
        http2.expect_delivery(case, "none");
    }
    // Over HTTP/1.1, a body with `Content-Length` ends the request with its last byte, so no trailer can follow.
    let sized = post("x-sum").with(&[("content-length", "5"), ("trailer", "x-sum")]);
    assert!(http1.run(sized).0.contains("remove the header `Content-Length`"));
    http2.expect_delivery(sized, "5");
}
