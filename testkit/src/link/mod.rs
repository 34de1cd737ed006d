//! A client's TCP connection, which can be slow or fail. It also keeps a paused clock from advancing while bytes move.

mod kernel;

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use socket2::{Domain, SockRef, Socket, Type};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Instant, Sleep, sleep, timeout};

use self::kernel::{Counters, Kernel, SEGMENT_BYTES};
use crate::PATIENCE;

/// The size of the kernel's buffers. Small ones fill quickly, which keeps the tests cheap.
pub const BUFFER_BYTES: usize = 32 << 10;

/// The clock advances by at most this before the link looks at the kernel again. What a timer of the server sends can
/// be this late, because only the client and the applications announce what they do.
const MAX_STEP: Duration = Duration::from_millis(500);

/// How a [`Link`] behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    /// The client reads and writes as fast as it can.
    Fast,
    /// The client reads this many bytes a second.
    SlowDown(u32),
    /// The client writes this many bytes a second.
    SlowUp(u32),
    /// The client reads nothing, but can still write.
    Deaf,
    /// The client reads nothing, and what it writes is lost.
    Cut,
    /// The client has reset the connection.
    Reset,
}

/// A TCP connection to a server that runs on the same thread, and so on the same paused clock.
pub struct Link {
    /// `None` after a reset, or once the client has dropped its stream.
    stream: Mutex<Option<TcpStream>>,
    condition: Mutex<Condition>,
    client_port: u16,
    server_port: u16,
    /// Notified when bytes may begin to move.
    pub activity: Notify,
    /// When the kernel last took or delivered more than control frames. A window probe can do so at any time.
    pub moved_at: Mutex<Instant>,
}

/// The client's end of a [`Link`].
pub struct LinkStream {
    link: Arc<Link>,
    /// The slow direction waits for this.
    delay: Pin<Box<Sleep>>,
}

impl Link {
    /// Whether this system tells the state of its sockets. A test must skip itself without that.
    pub fn is_available() -> bool {
        let Err(error) = Kernel::open() else { return true };
        assert!(std::env::var_os("CI").is_none(), "CI must allow sock_diag: {error}");
        eprintln!("skipped: this system does not tell the state of its sockets: {error}");
        false
    }

    /// Opens a link that is [fast](Condition::Fast).
    pub fn connect(server: SocketAddr) -> io::Result<Arc<Self>> {
        let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
        socket.set_recv_buffer_size(BUFFER_BYTES)?;
        socket.set_send_buffer_size(BUFFER_BYTES)?;
        socket.set_tcp_mss(SEGMENT_BYTES)?;
        socket.set_tcp_nodelay(true)?;
        socket.connect(&server.into())?;
        socket.set_nonblocking(true)?;
        let stream = TcpStream::from_std(socket.into())?;
        Ok(Arc::new(Self {
            client_port: stream.local_addr()?.port(),
            server_port: server.port(),
            stream: Mutex::new(Some(stream)),
            condition: Mutex::new(Condition::Fast),
            activity: Notify::new(),
            moved_at: Mutex::new(Instant::now()),
        }))
    }

    /// The stream for the client. Dropping it closes the socket.
    pub fn stream(self: &Arc<Self>) -> LinkStream {
        LinkStream { link: self.clone(), delay: Box::pin(sleep(Duration::ZERO)) }
    }

    /// Changes the link's behaviour from now on.
    pub fn set(&self, condition: Condition) {
        *self.condition.lock() = condition;
        if let Some(stream) = self.stream.lock().take_if(|_| condition == Condition::Reset) {
            SockRef::from(&stream).set_linger(Some(Duration::ZERO)).expect("an option");
        }
        self.activity.notify_one();
    }

    /// tokio advances a paused clock to the next timer when no task is ready. This future stays ready until the
    /// sockets are quiet, and never ends.
    pub async fn hold_clock(&self) {
        let kernel = Kernel::open().expect("it has opened before");
        let total = |ends: Option<[Counters; 2]>| ends.iter().flatten().map(|end| end.written + end.acknowledged).sum();
        let mut before = None;
        loop {
            let is_active = timeout(MAX_STEP, self.activity.notified()).await.is_ok();
            if is_active || kernel.connection(self.client_port, self.server_port) != before {
                let after = self.settle(&kernel).await;
                if u64::saturating_sub(total(after), total(before)) > 1 << 10 {
                    *self.moved_at.lock() = Instant::now();
                }
                before = after;
            }
        }
    }

    async fn settle(&self, kernel: &Kernel) -> Option<[Counters; 2]> {
        let mut before = None;
        let mut waited = Duration::ZERO;
        loop {
            // Each round polls the sockets and runs the ready tasks. Input needs a few rounds to become output.
            for _ in 0..4 {
                yield_now().await;
            }
            if let Some(stream) = &*self.stream.lock() {
                // This sends most delayed ACKs now.
                SockRef::from(stream).set_tcp_quickack(true).expect("an option");
            }
            let now = kernel.connection(self.client_port, self.server_port);
            if std::mem::replace(&mut before, now) != now {
                continue;
            }
            // Only the server judges its peer by ACKs.
            let [client, server] = now?;
            if !(client.is_sending_to(server) || server.is_sending_to(client) || server.awaits_ack_from(client)) {
                return now;
            }
            assert!(waited < PATIENCE, "the kernel does not deliver: {now:?}");
            let pause = Duration::from_micros(100) + waited / 4;
            std::thread::sleep(pause);
            waited += pause;
        }
    }

    fn poll<T>(&self, poll: impl FnOnce(Pin<&mut TcpStream>) -> Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        let result = ready!(poll(Pin::new(self.stream.lock().as_mut().ok_or(ErrorKind::ConnectionReset)?)));
        self.activity.notify_one();
        Poll::Ready(result)
    }
}

impl LinkStream {
    fn condition(&self) -> Condition {
        *self.link.condition.lock()
    }

    fn delay_for(&mut self, bytes: usize, rate: u32) {
        self.delay.as_mut().reset(Instant::now() + Duration::from_secs(bytes as u64) / rate);
    }
}

impl AsyncRead for LinkStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.condition() {
            Condition::Deaf | Condition::Cut => Poll::Pending,
            Condition::SlowDown(rate) => {
                ready!(self.delay.as_mut().poll(cx));
                let mut part = ReadBuf::new(buffer.initialize_unfilled_to(buffer.remaining().min(rate as usize)));
                ready!(self.link.poll(|stream| stream.poll_read(cx, &mut part)))?;
                let count = part.filled().len();
                buffer.advance(count);
                self.delay_for(count, rate);
                Poll::Ready(Ok(()))
            }
            _ => self.link.poll(|stream| stream.poll_read(cx, buffer)),
        }
    }
}

impl AsyncWrite for LinkStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.condition() {
            Condition::Cut => Poll::Ready(Ok(bytes.len())),
            Condition::SlowUp(rate) => {
                ready!(self.delay.as_mut().poll(cx));
                let part = &bytes[..bytes.len().min(rate as usize)];
                let count = ready!(self.link.poll(|stream| stream.poll_write(cx, part)))?;
                self.delay_for(count, rate);
                Poll::Ready(Ok(count))
            }
            _ => self.link.poll(|stream| stream.poll_write(cx, bytes)),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.condition() {
            Condition::Cut => Poll::Ready(Ok(())),
            _ => self.link.poll(|stream| stream.poll_shutdown(cx)),
        }
    }
}

impl Drop for LinkStream {
    fn drop(&mut self) {
        if self.condition() != Condition::Cut {
            self.link.stream.lock().take();
            self.link.activity.notify_one();
        }
    }
}
