//! Forwards an open WebSocket between the streams of client and target. It stops when both connections have ended, or
//! when one has ended and the other is silent for too long. The end is recorded even if the task is aborted.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, Sleep, sleep};
use wingbeat_client::Io;

use super::ProxyContext;
use super::commands::ProxyCommands;
use super::direction::{BrokenStream, DirectionEnd, DirectionStage, TunnelDirection};
use super::frame_observer::FrameObserver;
use crate::faults::Shaper;
use crate::record::{Side, Timestamp};
use crate::recorder::Tape;

/// The recorded reason if the inspector closed the connection.
const CLOSED: &str = "the inspector closed the connection";
/// The longest close timeout if the inspector itself ends the connection, so that nothing is left to deliver.
const SHORT_CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// An open WebSocket between a client and the target.
pub(super) struct Tunnel {
    /// The streams of the client and of the server.
    streams: [Box<dyn Io>; 2],
    /// The directions from the client and from the server.
    directions: [TunnelDirection; 2],
    record: TunnelRecording,
    close_timeout: Duration,
    /// The timer for `close_timeout`. It starts when one side has closed its connection, and restarts whenever the
    /// other side sends data.
    close_timer: Option<Pin<Box<Sleep>>>,
}

/// The recording and the commands of a WebSocket. Dropping it records the end, even if the task is aborted.
pub(super) struct TunnelRecording {
    /// The recording of the connection. `None` if the connection is not recorded.
    pub(super) tape: Option<Tape>,
    pub(super) commands: ProxyCommands,
    /// The fault rules for the client's frames and for the server's. `Tunnel::new` moves them into its two directions.
    pub(super) shapers: [Option<Box<Shaper>>; 2],
    /// The reason for the end, when it is known.
    pub(super) cause: Option<String>,
}

impl TunnelRecording {
    /// Records the end of the connection, by dropping `self`. `cause` is the recorded reason, unless one was set
    /// earlier.
    pub(super) fn end(mut self, cause: String) {
        self.cause.get_or_insert(cause);
    }
}

impl Drop for TunnelRecording {
    fn drop(&mut self) {
        self.commands.handle_end();
        if let Some(tape) = &self.tape {
            let cause = self.cause.take().unwrap_or_else(|| "the proxy has stopped".to_owned());
            tape.end(Timestamp::now(), Some(cause));
        }
    }
}

impl Tunnel {
    /// Creates a tunnel between the streams of client and server, with the bytes that were already read from each.
    pub(super) fn new(ends: [(Box<dyn Io>, Bytes); 2], mut record: TunnelRecording, context: &ProxyContext) -> Self {
        let kept = context.recorder.options();
        // Without a recording, collect no payloads: the proxy only needs to know where frames end.
        let max_payload_bytes = record.tape.as_ref().map_or(0, |_| kept.max_message_bytes.max(kept.max_payload_bytes));
        let [client_shaper, server_shaper] = std::mem::take(&mut record.shapers);
        let direction = |from, early: &[u8], shaper| {
            let observer = FrameObserver::new(from, record.tape.clone(), record.commands.clone(), max_payload_bytes);
            TunnelDirection::new(observer, shaper, early)
        };
        let [(client, client_early), (server, server_early)] = ends;
        let directions = [
            direction(Side::Client, &client_early, client_shaper),
            direction(Side::Server, &server_early, server_shaper),
        ];
        let close_timeout = context.options.close_timeout;
        Self { streams: [client, server], directions, record, close_timeout, close_timer: None }
    }

    /// Forwards both directions until both connections have ended.
    pub(super) async fn run(mut self) {
        poll_fn(|cx| self.poll(cx)).await;
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let is_closing = self.record.commands.listen(cx.waker());
        let mut has_moved = false;
        for from in [Side::Client, Side::Server] {
            let [client, server] = &mut self.streams;
            let (source, sink) = if from == Side::Client { (client, server) } else { (server, client) };
            match self.directions[from as usize].poll(cx, source, sink) {
                Ok(moved) => has_moved |= moved,
                Err(DirectionEnd::Broken(broken)) => {
                    self.handle_broken(from, &broken);
                    // Poll again, so that the other side's connection is shut down too. No stream would wake the task
                    // for that.
                    cx.waker().wake_by_ref();
                }
                Err(DirectionEnd::Cut) => {
                    self.record.cause.get_or_insert_with(|| "a fault rule cut the connection".to_owned());
                    return Poll::Ready(());
                }
            }
            self.note_stage(from);
        }
        self.poll_end(cx, is_closing, has_moved)
    }

    /// Ready when the tunnel is finished. `is_closing` means that the inspector has asked to close both connections,
    /// and `has_moved` that input has just been read.
    fn poll_end(&mut self, cx: &mut Context<'_>, is_closing: bool, has_moved: bool) -> Poll<()> {
        let stages = [self.directions[0].stage(), self.directions[1].stage()];
        if stages == [DirectionStage::Over; 2] {
            return Poll::Ready(());
        }
        if is_closing {
            self.record.cause.get_or_insert_with(|| CLOSED.to_owned());
            // The inspector has sent a Close to both sides. Do not restart the timer for new data, or a side that
            // ignores the Close and keeps sending would keep the connection open.
            let is_by_inspector = true;
            return self.poll_close_timer(cx, is_by_inspector);
        }
        let are_open = stages.iter().all(|stage| matches!(stage, DirectionStage::Open | DirectionStage::Stalled));
        if are_open {
            self.close_timer = None;
            return Poll::Pending;
        }

        // One side has closed. Restart the close timer while data still flows, or while rules delay output that must
        // still be delivered.
        if has_moved || self.directions.iter().any(TunnelDirection::has_delayed_output) {
            self.close_timer = None;
        }
        let is_by_inspector = stages.contains(&DirectionStage::Stalled);
        self.poll_close_timer(cx, is_by_inspector)
    }

    /// Handles the failure of the connection to one side. Data that this side sent earlier is still forwarded.
    fn handle_broken(&mut self, from: Side, broken: &BrokenStream) {
        let BrokenStream { side, error } = broken;
        self.record.cause.get_or_insert_with(|| format!("the connection to the {} broke: {error}", side.name()));
        self.directions[side.peer() as usize].handle_receiver_lost();
        if from == *side {
            self.directions[from as usize].handle_end();
        }
    }

    /// If the direction of `from` is no longer open, records that as the cause of the end, unless a cause is known.
    fn note_stage(&mut self, from: Side) {
        let cause = match self.directions[from as usize].stage() {
            DirectionStage::Open | DirectionStage::Stalled => return,
            DirectionStage::Closing => CLOSED.to_owned(),
            DirectionStage::Ended | DirectionStage::Over => format!("the {} hung up", from.name()),
        };
        self.record.cause.get_or_insert(cause);
    }

    /// Ready when `close_timeout` is over: one side has closed and the other has been silent since, or the inspector
    /// has sent a Close to both sides and they have not ended their connections.
    fn poll_close_timer(&mut self, cx: &mut Context<'_>, is_by_inspector: bool) -> Poll<()> {
        let timer = self.close_timer.get_or_insert_with(|| Box::pin(sleep(self.close_timeout)));
        let soon = Instant::now() + SHORT_CLOSE_TIMEOUT;
        // If the inspector has closed or stalled the connection, wait less.
        if is_by_inspector && soon < timer.deadline() {
            timer.as_mut().reset(soon);
        }
        timer.as_mut().poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::task::Waker;

    use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _, duplex};

    use super::*;
    use crate::proxy::ProxyOptions;
    use crate::recorder::{Recorder, RecorderOptions};

    #[tokio::test]
    async fn a_reset_of_one_side_ends_the_other_without_a_timeout() {
        for broken in [Side::Client, Side::Server] {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let resetting = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (mut other, other_end) = duplex(64);
            let mut ends: [Box<dyn Io>; 2] = [Box::new(listener.accept().await.unwrap().0), Box::new(other_end)];
            ends.swap(0, broken as usize);
            let options = ProxyOptions { close_timeout: Duration::from_hours(1), ..ProxyOptions::default() };
            let recorder = Recorder::new(RecorderOptions::default());
            let context = ProxyContext { target: "ws://h".parse().unwrap(), recorder, options };
            let record =
                TunnelRecording { tape: None, commands: ProxyCommands::default(), shapers: [None, None], cause: None };
            tokio::spawn(Tunnel::new(ends.map(|end| (end, Bytes::new())), record, &context).run());
            resetting.set_zero_linger().unwrap();
            drop(resetting);
            assert_eq!(other.read(&mut [0]).await.unwrap(), 0);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_reader_gets_everything_after_the_other_side_has_closed() {
        let recorder = Recorder::new(RecorderOptions::default());
        let context = ProxyContext { target: "ws://h".parse().unwrap(), recorder, options: ProxyOptions::default() };
        let (mut client, client_end) = duplex(1 << 10);
        let (mut server, server_end) = duplex(1 << 10);
        let ends: [Box<dyn Io>; 2] = [Box::new(client_end), Box::new(server_end)];
        let record =
            TunnelRecording { tape: None, commands: ProxyCommands::default(), shapers: [None, None], cause: None };
        let tunnel = tokio::spawn(Tunnel::new(ends.map(|end| (end, Bytes::new())), record, &context).run());
        server.write_all(b"\x81\x04last").await.unwrap();
        server.shutdown().await.unwrap();
        sleep(Duration::from_secs(500)).await;
        // Over TCP, a write to a dropped socket would reset the connection.
        client.write_all(b"\x89\x80\0\0\0\0").await.unwrap();
        assert_eq!(client.read_to_end(&mut Vec::new()).await.unwrap(), 6);
        let begin = Instant::now();
        tunnel.await.unwrap();
        assert_eq!(begin.elapsed().as_secs(), 600);
    }

    /// The proxy must not buffer data without limit for a client that does not read.
    #[tokio::test]
    async fn ws_sec10_who_takes_nothing_makes_the_other_wait() {
        let recorder = Recorder::new(RecorderOptions::default());
        let (target, options) = ("ws://h".parse().unwrap(), ProxyOptions::default());
        let context = Arc::new(ProxyContext { target, recorder, options });
        let (mut client, client_end) = duplex(1 << 20);
        let (mut server, server_end) = duplex(1 << 10);
        let record =
            TunnelRecording { tape: None, commands: ProxyCommands::default(), shapers: [None, None], cause: None };
        let ends: [(Box<dyn Io>, Bytes); 2] =
            [(Box::new(client_end), Bytes::new()), (Box::new(server_end), Bytes::new())];
        let said = b"\x82\x80\0\0\0\0\x82\x82\0\0\0\0xx".repeat((1 << 20) / 14);
        client.write_all(&said).await.unwrap();

        let mut tunnel = Box::pin(Tunnel::new(ends, record, &context).run());
        let cx = &mut Context::from_waker(Waker::noop());
        for _ in 0..10 {
            assert!(tunnel.as_mut().poll(cx).is_pending());
        }
        // The in-memory pipe from the client to the tunnel was full before the tunnel ran. So the bytes that it accepts
        // now are as many as the tunnel has read.
        let mut taken = 0;
        while let Poll::Ready(Ok(count)) = Pin::new(&mut client).poll_write(cx, &[0x82, 0]) {
            taken += count;
        }
        assert!((1..=70 << 10).contains(&taken), "{taken} bytes were taken");

        client.shutdown().await.unwrap();
        let mut observer = Vec::new();
        let (read, ()) = tokio::join!(
            async {
                let read = server.read_to_end(&mut observer).await;
                drop(server);
                read
            },
            tunnel
        );
        assert_eq!(read.unwrap(), said.len() + taken);
        assert!(observer.starts_with(&said));
    }
}
