//! Stores recorded connections within limits.
//!
//! Recording a frame must be fast: it locks the recording of one connection (its [`Tape`]) and copies the payload into
//! a ring buffer. Expensive work, such as masking secrets, happens only when somebody reads. The exceptions are
//! fragments and compressed messages, which must be joined as they arrive. Readers use a [`Follower`].

mod follower;
mod handshake;
mod loaded;
mod membership;
mod message_reader;
mod options;
mod payloads;
mod remote;
mod ring;
mod tape;

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Instant;

use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, watch};
use wingbeat_transport::observer::Redaction;
use wingbeat_websocket::deflate::DeflatePool;

pub use self::follower::Follower;
pub(crate) use self::loaded::mask_entries;
use self::message_reader::MessageReader;
pub(crate) use self::message_reader::{agreed_deflate, pool as deflate_pool, read_message, reader};
pub use self::options::RecorderOptions;
pub(crate) use self::remote::{Decision, Held, Remote, RemoteError};
pub use self::tape::Tape;
use self::tape::{TapeContent, TapeInner};
use crate::masking::{self, SecretNames};
use crate::record::{Connection, Entry, Frame, Tally, Timestamp};

/// The handshakes and other data of connections, not counting frames, may always take this much memory, even if
/// `max_bytes` is very small.
const MIN_CONNECTION_BYTES: usize = 1 << 20;

/// Stores recorded connections within limits. Clones share the recording.
#[derive(Clone)]
pub struct Recorder(Arc<RecorderInner>);

/// The state that all clones of a recorder share.
struct RecorderInner {
    resources: Arc<Resources>,
    /// The connections by number, so the oldest are first.
    tapes: RwLock<BTreeMap<u64, Tape>>,
    last_id: AtomicU64,
    /// The number of calls of `open` so far. The option `sample` uses it to select which connections are recorded.
    offered: AtomicU64,
    unrecorded: AtomicU64,
    has_http_clients: watch::Sender<bool>,
    /// The same moment on the monotonic clock and on the system clock.
    began: (Instant, Timestamp),
}

/// The resources that the recordings of all connections (`Tape`s) share.
struct Resources {
    options: RecorderOptions,
    /// The names of secrets; `None` if nothing is masked.
    names: Option<Arc<SecretNames>>,
    recorder: Weak<RecorderInner>,
    /// The memory of all frames.
    bytes: AtomicUsize,
    /// The memory of all connections without their frames.
    connection_bytes: AtomicUsize,
    /// The shared decompressor.
    pool: Mutex<DeflatePool>,
    /// Whether a follower waits for `news`. Recording a frame checks this flag first, because notifying costs time even
    /// if nobody waits.
    is_awaited: AtomicBool,
    news: Notify,
}

impl Recorder {
    /// An empty recorder.
    #[must_use]
    pub fn new(options: RecorderOptions) -> Self {
        Self(Arc::new_cyclic(|recorder| RecorderInner {
            resources: Arc::new(Resources {
                names: options.redaction.clone().map(SecretNames::new).map(Arc::new),
                options,
                recorder: recorder.clone(),
                bytes: AtomicUsize::new(0),
                connection_bytes: AtomicUsize::new(0),
                pool: Mutex::new(message_reader::pool()),
                is_awaited: AtomicBool::new(false),
                news: Notify::new(),
            }),
            tapes: RwLock::default(),
            last_id: AtomicU64::new(0),
            offered: AtomicU64::new(0),
            unrecorded: AtomicU64::new(0),
            has_http_clients: watch::Sender::new(false),
            began: (Instant::now(), Timestamp::now()),
        }))
    }

    /// The options of the recorder.
    #[must_use]
    pub fn options(&self) -> &RecorderOptions {
        &self.0.resources.options
    }

    /// Adds the recorded server's rules for masking secrets to the recorder's own, unless masking is off. Call this
    /// once, before the server starts.
    pub(crate) fn add_server_redaction(&self, redaction: &Redaction) {
        if let Some(names) = &self.0.resources.names {
            names.add_server_redaction(redaction);
        }
    }

    /// Starts to record a connection, and sets its `id`. Returns `None` if the option `sample` skips the connection, or
    /// if a limit on connections is reached and all recorded connections are open.
    ///
    /// With `checks_protocol`, the recorder itself looks for protocol violations, and finds the joined topics in the
    /// messages. Set it if no Wingbeat server reports violations and joins, as in a proxy.
    pub fn open(
        &self,
        mut connection: Connection,
        checks_protocol: bool,
        remote: Option<Box<dyn Remote>>,
    ) -> Option<Tape> {
        let recorder = &self.0;
        let options = &recorder.resources.options;
        let offered = recorder.offered.fetch_add(1, Ordering::Relaxed);
        let is_sampled = offered.is_multiple_of(options.sample.max(1).into());
        if !is_sampled || !recorder.has_space() {
            recorder.unrecorded.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        if let Some(names) = &recorder.resources.names {
            handshake::mask(&mut connection.handshake, names);
        }
        let id = recorder.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        let connection_bytes = TapeInner::bytes_without_frames(&connection.handshake);
        recorder.resources.connection_bytes.fetch_add(connection_bytes, Ordering::Relaxed);
        while recorder.resources.is_full() && recorder.free_largest(id, 0) {}
        let content = TapeContent::new(Connection { id, ..connection }, &recorder.resources, checks_protocol);
        let tape = Tape(Arc::new(TapeInner {
            id,
            resources: recorder.resources.clone(),
            bytes: AtomicUsize::new(0),
            connection_bytes,
            content: Mutex::new(content),
            remote,
        }));
        recorder.tapes.write().insert(id, tape.clone());
        recorder.resources.wake();
        Some(tape)
    }

    /// The number of connections that were not recorded, because the option `sample` skipped them or a limit on
    /// connections was reached.
    #[must_use]
    pub(crate) fn unrecorded(&self) -> u64 {
        self.0.unrecorded.load(Ordering::Relaxed)
    }

    /// Whether a client has used long polling or server-sent events. The recorder does not get such traffic.
    #[must_use]
    pub fn has_http_clients(&self) -> bool {
        *self.0.has_http_clients.borrow()
    }

    /// Waits until [`has_http_clients`](Self::has_http_clients) is `true`. Cancel-safe.
    pub async fn wait_for_http_client(&self) {
        // This cannot fail, because `self` keeps the sender alive.
        let _ = self.0.has_http_clients.subscribe().wait_for(|has_any| *has_any).await;
    }

    pub(crate) fn note_http_client(&self) {
        self.0.has_http_clients.send_replace(true);
    }

    /// The memory of all stored frames, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.resources.bytes()
    }

    /// Converts `instant` to the time of the system clock.
    #[must_use]
    pub(crate) fn time_of(&self, instant: Instant) -> Timestamp {
        let (began, time) = self.0.began;
        Timestamp::from_micros(time.micros() + instant.saturating_duration_since(began).as_micros() as u64)
    }

    /// All stored connections, the oldest first.
    #[must_use]
    pub fn connections(&self) -> Vec<Connection> {
        self.tapes().iter().map(|tape| tape.0.content.lock().connection()).collect()
    }

    /// The connection with this id.
    #[must_use]
    pub fn connection(&self, id: u64) -> Option<Connection> {
        self.tape(id).map(|tape| tape.0.content.lock().connection())
    }

    /// A frame of a connection, if it is still stored.
    #[must_use]
    pub fn frame(&self, connection: u64, number: u64) -> Option<Frame> {
        self.frames(connection, number, 1).pop().filter(|frame| frame.number == number)
    }

    /// Up to `max` frames of a connection, beginning with number `from`.
    #[must_use]
    pub fn frames(&self, connection: u64, from: u64, max: usize) -> Vec<Frame> {
        let Some(tape) = self.tape(connection) else { return Vec::new() };
        let copied: Vec<_> = tape.0.content.lock().ring.copy(connection, from, max).collect();
        copied.into_iter().map(|copied| self.0.resources.masked_frame(copied)).collect()
    }

    /// Calls `act` with the `Remote` of an open connection, through which it can send messages or close the connection.
    ///
    /// # Errors
    /// The connection is closed or was loaded from a file, or `act` failed.
    pub(crate) fn with_remote<T>(
        &self,
        connection: u64,
        act: impl FnOnce(&dyn Remote) -> Result<T, RemoteError>,
    ) -> Result<T, RemoteError> {
        let tape = self.tape(connection).ok_or(RemoteError::Closed)?;
        if tape.0.content.lock().connection.end.is_some() {
            return Err(RemoteError::Closed);
        }
        act(tape.0.remote.as_deref().ok_or(RemoteError::Recorded)?)
    }

    /// Whether a connection is still open. Connections from files are not, even if their end was not recorded.
    #[must_use]
    pub fn is_live(&self, connection: u64) -> bool {
        self.tape(connection).is_some_and(|tape| !tape.0.content.lock().is_over())
    }

    /// Reads all stored entries, then new ones.
    #[must_use]
    pub fn follow(&self) -> Follower {
        Follower::new(self.clone())
    }

    /// Adds another recording, for example from a file, and returns the number of its connections. They and their
    /// frames get new numbers.
    pub fn load(&self, entries: impl IntoIterator<Item = Entry>) -> usize {
        let mut entries: Vec<_> = entries.into_iter().collect();
        if let Some(names) = &self.0.resources.names {
            mask_entries(&mut entries, names);
        }
        // For each connection id in `entries`: its new tape, and a map from its frames' old numbers to the new ones.
        let mut loading = HashMap::new();
        for entry in entries {
            let id = entry.connection();
            if let Entry::Open(connection) = entry {
                let connection =
                    Connection { from_client: Tally::default(), from_server: Tally::default(), ..*connection };
                let checks_protocol = false;
                if let Some(tape) = self.open(connection, checks_protocol, None) {
                    loading.insert(id, (tape, HashMap::new()));
                }
                continue;
            }
            // Skip the entry if its connection has no `Open` entry, or if `open` did not record the connection.
            let Some((tape, numbers)) = loading.get_mut(&id) else { continue };
            match entry {
                Entry::Open(_) => {}
                Entry::Frame(mut frame) => {
                    let number = numbers.len() as u64 + 1;
                    numbers.insert(frame.number, number);
                    if let Some(message) = &mut frame.message {
                        message.first = numbers.get(&message.first).copied().unwrap_or(number);
                    }
                    tape.load(*frame);
                }
                Entry::Violation { at, from, what, .. } => tape.load_rest(Some((at, from, what)), None),
                Entry::End { end, .. } => tape.load_rest(None, Some(end)),
            }
        }
        // Mark all loaded connections as complete, including those that were still open when the file was written.
        for (tape, _) in loading.values() {
            tape.0.content.lock().is_loaded = true;
        }
        self.0.resources.wake();
        loading.len()
    }

    /// Removes all frames, and all connections that are closed or were [loaded](Self::load).
    pub fn clear(&self) {
        self.0.has_http_clients.send_replace(false);
        for tape in self.tapes() {
            let mut content = tape.0.content.lock();
            while content.ring.forget_first() {}
            tape.account(&content);
            let is_closed = content.is_over();
            drop(content);
            if is_closed {
                self.0.resources.release(self.0.tapes.write().remove(&tape.0.id));
            }
        }
    }

    /// Masks the secrets in `text`.
    pub(crate) fn masked(&self, mut text: Vec<u8>) -> Vec<u8> {
        self.0.resources.mask(&mut text);
        text
    }

    fn tape(&self, id: u64) -> Option<Tape> {
        self.0.tapes.read().get(&id).cloned()
    }

    fn tapes(&self) -> Vec<Tape> {
        self.0.tapes.read().values().cloned().collect()
    }
}

impl RecorderInner {
    /// Makes space for a connection by removing the oldest closed ones if needed. Returns false if all are open.
    fn has_space(&self) -> bool {
        let mut tapes = self.tapes.write();
        let Resources { options, connection_bytes, .. } = &*self.resources;
        let max_bytes = MIN_CONNECTION_BYTES.max(options.max_bytes / 2);
        while tapes.len() >= options.max_connections || connection_bytes.load(Ordering::Relaxed) > max_bytes {
            let is_closed = |tape: &&Tape| tape.0.content.try_lock().is_some_and(|content| content.is_over());
            let Some(oldest) = tapes.values().find(is_closed).map(Tape::id) else { return false };
            self.resources.release(tapes.remove(&oldest));
        }
        true
    }

    /// Removes old frames of the connection that uses the most memory. Does nothing if that is the caller's connection
    /// `own`, or if it uses no more than the caller's `bytes`. Returns whether it removed frames.
    ///
    /// The caller holds the lock of `own`, so this only tries to lock the other connection. Waiting could deadlock.
    fn free_largest(&self, own: u64, bytes: usize) -> bool {
        let largest = {
            let tapes = self.tapes.read();
            let largest = tapes.values().max_by_key(|tape| tape.0.bytes.load(Ordering::Relaxed)).cloned();
            largest.filter(|tape| tape.0.id != own && tape.0.bytes.load(Ordering::Relaxed) > bytes)
        };
        let Some(largest) = largest else { return false };
        let Some(mut content) = largest.0.content.try_lock() else { return false };
        content.ring.forget(self.resources.bytes_to_free());
        largest.account(&content);
        true
    }
}

impl Resources {
    fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    fn account(&self, before: usize, after: usize) {
        if after >= before {
            self.bytes.fetch_add(after - before, Ordering::Relaxed);
        } else {
            self.bytes.fetch_sub(before - after, Ordering::Relaxed);
        }
    }

    /// Subtracts the memory of a removed connection from the recorder's totals.
    fn release(&self, tape: Option<Tape>) {
        if let Some(Tape(tape)) = tape {
            self.account(tape.bytes.swap(0, Ordering::Relaxed), 0);
            self.connection_bytes.fetch_sub(tape.connection_bytes, Ordering::Relaxed);
        }
    }

    /// The memory that is available for frames: `max_bytes`, minus the handshakes and other data of the connections.
    fn max_frame_bytes(&self) -> usize {
        let max = self.options.max_bytes;
        max - self.connection_bytes.load(Ordering::Relaxed).min(max / 2)
    }

    fn is_full(&self) -> bool {
        self.bytes() > self.max_frame_bytes()
    }

    /// Calls [`RecorderInner::free_largest`], which removes old frames of the connection that uses the most memory.
    /// Returns `false` if the recorder was dropped.
    fn free_largest(&self, own: u64, bytes: usize) -> bool {
        self.recorder.upgrade().is_some_and(|recorder| recorder.free_largest(own, bytes))
    }

    /// How much memory to free when the frames exceed their limit. It is a little more than the excess, so that the
    /// search for the connection with the most memory does not run for every new frame.
    fn bytes_to_free(&self) -> usize {
        let max = self.max_frame_bytes();
        self.bytes().saturating_sub(max) + max / 64
    }

    /// Masks the secrets in a copied frame.
    fn masked_frame(&self, copied: ring::CopiedFrame) -> Frame {
        let ring::CopiedFrame { mut frame, payload } = copied;
        frame.payload = payload.map(|mut payload| {
            // A fragment or a compressed frame is withheld unless its message has no secret.
            if let Some(names) = &self.names
                && !MessageReader::is_piece(&frame.header())
            {
                frame.masked = masking::union(masking::mask_payload(frame.opcode, &mut payload, names), &frame.masked);
            }
            payload.into()
        });
        // The ring stores no separate message for a frame that is a whole message by itself.
        if frame.message.is_none()
            && let Some(kind) = ring::unfragmented_kind(&frame)
            && let Some(payload) = &frame.payload
        {
            frame.message = Some(crate::record::Message {
                kind,
                first: frame.number,
                fragments: 1,
                wire_bytes: frame.wire_bytes(),
                message_bytes: frame.payload_bytes,
                payload: payload.clone(),
            });
        }
        frame
    }

    fn masked_text(&self, text: String) -> String {
        match &self.names {
            Some(names) => masking::masked_text(&text, names),
            None => text,
        }
    }

    /// Masks secrets in place, and returns the masked parts.
    fn mask(&self, payload: &mut [u8]) -> Vec<Range<usize>> {
        self.names.as_ref().map(|names| masking::mask(payload, names)).unwrap_or_default()
    }

    /// Wakes the followers that wait.
    fn wake(&self) {
        // The `load` avoids a write to the shared flag while no follower waits.
        if self.is_awaited.load(Ordering::Relaxed) && self.is_awaited.swap(false, Ordering::Relaxed) {
            self.news.notify_waiters();
        }
    }
}

impl std::fmt::Debug for Recorder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recorder")
            .field("options", &self.0.resources.options)
            .field("bytes", &self.bytes())
            .finish_non_exhaustive()
    }
}
