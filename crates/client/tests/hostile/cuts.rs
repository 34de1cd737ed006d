//! A valid connection that breaks off at each byte in turn: by FIN, by reset or by silence, directly and through a
//! proxy with TLS. A test named `cl_wx16_…` covers row WX16 of `conformance/protocols/rows`: `cargo xtask spec` looks
//! for this name.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;
use wingbeat_client::{ConnectError, ConnectOptions, EndCause, OwnedMessage, Proxy, Step, TlsOptions};
use wingbeat_testkit::hold_clock;

use super::script::{ACCEPTED_HEAD, Kind, Outcome, answer};
use super::tls::Authority;
use crate::support::read_request;

/// A text message, a fragmented one with a Ping between its fragments, and a Close frame with code 4000.
const FRAMES: &[u8] = b"\x81\x03one\x01\x02tw\x89\x01!\x80\x01o\x88\x02\x0F\xA0";

/// How the connection breaks off.
#[derive(Clone, Copy, Debug, PartialEq)]
enum End {
    Fin,
    Reset,
    Silence,
}

/// A server's stream that fails after `left` written bytes.
struct BreakingStream {
    stream: TcpStream,
    left: usize,
}

impl AsyncRead for BreakingStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for BreakingStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if self.left == 0 {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        let bytes = &bytes[..bytes.len().min(self.left)];
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        if let Poll::Ready(Ok(count)) = written {
            self.left -= count;
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

/// The listener, and how clients reach it.
struct Route {
    listener: TcpListener,
    url: String,
    options: ConnectOptions,
    tls: Option<TlsAcceptor>,
}

impl Route {
    async fn plain() -> Self {
        let (listener, url) = crate::support::listen().await;
        Self { listener, url, options: ConnectOptions::default(), tls: None }
    }

    /// Through a proxy (CONNECT), with TLS inside.
    async fn through_a_proxy() -> Self {
        let (listener, _) = crate::support::listen().await;
        let proxy = Proxy::parse(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
        let authority = Authority::new("ours");
        let tls = TlsOptions::system().with_authorities_pem(authority.pem().as_bytes()).unwrap();
        Self {
            listener,
            url: "wss://server.test/".to_owned(),
            options: ConnectOptions::default().with_proxy(proxy).with_tls(tls),
            tls: Some(TlsAcceptor::from(authority.server(&["server.test"]).config())),
        }
    }

    /// Serves a connection and breaks it off as `end` after `after` bytes. Returns whether the server sent everything
    /// before that.
    async fn serve(&self, after: usize, end: End) -> (bool, TcpStream) {
        let stream = self.listener.accept().await.unwrap().0;
        // Without `TCP_NODELAY`, a reset could discard bytes that were written but not sent yet.
        stream.set_nodelay(true).unwrap();
        let mut stream = BreakingStream { stream, left: after };
        let is_whole = self.talk(&mut stream).await.is_ok();
        match end {
            End::Fin => stream.stream.shutdown().await.unwrap_or_default(),
            End::Reset => stream.stream.set_zero_linger().unwrap(),
            End::Silence => {}
        }
        (is_whole, stream.stream)
    }

    async fn talk(&self, stream: &mut BreakingStream) -> io::Result<()> {
        let head = format!("{ACCEPTED_HEAD}\r\n");
        let Some(tls) = &self.tls else {
            return answer(stream, &head, FRAMES).await;
        };
        read_request(stream).await;
        stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        answer(&mut tls.accept(stream).await?, &head, FRAMES).await
    }
}

/// The grace period after a timeout, in which the client reads what has arrived before it gives up.
const GRACE: Duration = Duration::from_millis(10);

/// Checks that the client reports the true reason of the end. Returns the step that it had reached, if it failed.
fn check(outcome: &Outcome, is_whole: bool, end: End, took: Duration) -> Option<Step> {
    let told = format!("{end:?}, whole: {is_whole}, after {took:?}: {outcome:?}");
    let expected = ["one", "two"].map(|text| OwnedMessage::Text(text.to_owned()));
    assert!(expected.starts_with(&outcome.messages), "{told}");
    match &outcome.end {
        Err(error) => {
            assert!(!is_whole && took <= Duration::from_secs(30) + GRACE, "{told}");
            match (&**error, end) {
                (ConnectError::TimedOut { step, .. }, End::Silence) => Some(*step),
                (ConnectError::Io { step, source }, End::Fin) if source.kind() == ErrorKind::UnexpectedEof => {
                    Some(*step)
                }
                (ConnectError::Io { step, source }, End::Reset) if source.kind() == ErrorKind::ConnectionReset => {
                    Some(*step)
                }
                _ => panic!("{told}"),
            }
        }
        Ok(closed) => {
            let is_right = match (closed.cause, end) {
                (EndCause::Peer, _) => closed.code.value() == 4000 && outcome.messages == expected,
                (EndCause::Lost, End::Fin) | (EndCause::Io(ErrorKind::ConnectionReset), End::Reset) => !is_whole,
                (EndCause::Silent, End::Silence) => !is_whole,
                _ => false,
            };
            assert!(is_right && took <= Duration::from_mins(5) + GRACE, "{told}");
            None
        }
    }
}

/// Breaks the connection off after 0, `stride`, 2 × `stride` … bytes until the server can send everything, and checks
/// that each step of the client was interrupted.
async fn cut(route: &Route, stride: usize) {
    let mut steps = Vec::new();
    for end in [End::Fin, End::Reset, End::Silence] {
        for kind in Kind::BOTH {
            for after in (0..).step_by(stride) {
                let (begin, mut hold) = (Instant::now(), Some(hold_clock()));
                let server = async {
                    let (is_whole, mut stream) = route.serve(after, end).await;
                    // Let the paused clock advance only for `Silence`, which needs a timeout. If all frames were sent,
                    // first wait for the client's answer, which shows that it has received them.
                    if end == End::Silence {
                        if is_whole {
                            stream.peek(&mut [0]).await.unwrap();
                        }
                        drop(hold.take());
                    }
                    if end != End::Reset {
                        let _ = stream.read_to_end(&mut Vec::new()).await;
                    }
                    is_whole
                };
                let (is_whole, outcome) = tokio::join!(server, kind.listen(&route.url, &route.options));
                steps.push(check(&outcome, is_whole, end, begin.elapsed()));
                if is_whole {
                    break;
                }
            }
        }
    }
    let is_secure = route.tls.is_some();
    for (step, is_there) in
        [(Some(Step::Proxy), is_secure), (Some(Step::Tls), is_secure), (Some(Step::Handshake), true), (None, true)]
    {
        assert_eq!(steps.contains(&step), is_there, "{step:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn cl_gn14_wx16_wx17_wx33_a_connection_may_break_off_at_every_byte() {
    cut(&Route::plain().await, 1).await;
}

#[tokio::test(start_paused = true)]
async fn cl_wx16_wx17_wx31_a_connection_through_a_proxy_with_tls_may_break_off() {
    cut(&Route::through_a_proxy().await, 37).await;
}
