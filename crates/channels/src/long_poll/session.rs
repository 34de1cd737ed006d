//! One session: a connection in memory, whose messages the client gets by polling.
//!
//! The session keeps each message until the client has received it. Some clients confirm messages with the next poll:
//! its `_wingbeat_cursor` is the number of messages received so far. For all other clients, messages count as received
//! when the response has been written. If a response was never written, because the client had disconnected, the next
//! poll gets its messages again.
//!
//! In the other direction, only one POST at a time may send messages, so that the messages of two requests do not mix.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::poll_fn;
use std::ops::Range;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::MutexGuard as AsyncMutexGuard;
use wingbeat_phoenix::Serializer;
use wingbeat_transport::hooks::{SharedMessage, timeout};
use wingbeat_transport::in_memory::MemoryClient;
use wingbeat_transport::{Message, SendError};

use super::answer::PollStatus;
use super::intake::Intake;
use super::options::transfer_time;
use super::posts::{Post, Posts};
use crate::telemetry::PeerIp;

/// The size limit of a poll's response, in bytes. Once its messages have this size, further ones wait for the next
/// poll.
const MAX_BATCH_BYTES: usize = 256 << 10;
const MAX_BATCH_MESSAGES: usize = 1024;

pub(super) struct PollSession {
    client: MemoryClient,
    delivery: Mutex<PollDelivery>,
    pub(super) intake: Intake,
    /// The session's latest POSTs. A POST holds this lock while it reads its body and sends its messages.
    posts: tokio::sync::Mutex<Posts>,
    pub(super) name: Box<ClientName>,
}

/// The fields that identify the client of a session in the log.
pub(super) struct ClientName {
    pub(super) peer: PeerIp,
    pub(super) socket_id: Option<Box<str>>,
}

#[derive(Default)]
struct PollDelivery {
    /// The serial number of the client's newest poll request. Older requests that are still open get no more messages.
    poll: u64,
    /// The number of messages that were sent in responses so far.
    cursor: u64,
    /// The messages that were sent in responses, but that the client may not have received yet.
    unacknowledged: VecDeque<SharedMessage>,
    /// The total size of `unacknowledged`.
    bytes: usize,
}

/// Allows one POST to send messages to the session. The next POST waits until this is dropped.
pub(super) struct PostPermit<'a>(AsyncMutexGuard<'a, Posts>);

/// The result of a poll.
pub(super) struct PollBatch {
    /// The session's messages are numbered from 0. The end of this range is the client's next cursor.
    pub(super) numbers: Range<u64>,
    poll: u64,
}

impl PollDelivery {
    /// The number of messages that the client has received.
    fn acknowledged(&self) -> u64 {
        self.cursor - self.unacknowledged.len() as u64
    }

    /// Drops the stored messages that the client has received: the first `cursor` messages of the session.
    fn acknowledge(&mut self, cursor: u64, client: &MemoryClient) {
        let count = cursor.min(self.cursor).saturating_sub(self.acknowledged()) as usize;
        for message in self.unacknowledged.range(..count) {
            self.bytes -= message.bytes();
        }
        client.release(self.unacknowledged.drain(..count));
        if self.unacknowledged.is_empty() {
            // Free the queue's capacity.
            self.unacknowledged = VecDeque::new();
        }
    }

    fn push(&mut self, message: SharedMessage) {
        self.bytes += message.bytes();
        self.cursor += 1;
        self.unacknowledged.push_back(message);
    }

    fn has_space(&self) -> bool {
        self.bytes < MAX_BATCH_BYTES && self.unacknowledged.len() < MAX_BATCH_MESSAGES
    }
}

impl PollSession {
    pub(super) fn new(client: MemoryClient, serializer: Option<Arc<dyn Serializer>>) -> Self {
        let posts = Posts::new(serializer).into();
        let name = Box::new(ClientName { peer: PeerIp::new(None), socket_id: None });
        Self { client, delivery: Mutex::default(), intake: Intake::default(), posts, name }
    }

    /// Whether the connection is closed and the client has received all its messages. A session that was sent away stays
    /// until its time is up, so that both its poll and its POST get the time to retry.
    pub(super) fn is_over(&self) -> bool {
        self.client.is_over() && self.delivery.lock().unacknowledged.is_empty() && !self.intake.is_sent_away()
    }

    /// Returns the messages for the client as soon as there are any. Returns an empty batch if no message arrives
    /// within `max_wait`, if the session ends, or if a newer poll begins. Cancel-safe: the next poll gets the messages
    /// that were not returned.
    pub(super) async fn poll(&self, cursor: Option<u64>, max_wait: Duration) -> PollBatch {
        let (poll, old_cursor) = {
            let mut delivery = self.delivery.lock();
            if let Some(cursor) = cursor {
                delivery.acknowledge(cursor, &self.client);
            }
            delivery.poll += 1;
            let old_cursor = match cursor {
                Some(cursor) => cursor.min(delivery.cursor),
                None => delivery.acknowledged(),
            };
            (delivery.poll, old_cursor)
        };
        // A poll shows that the client is alive, both when it begins and when it ends. So at both times, a Ping
        // restarts the connection's idle timeout.
        let _ = self.client.ping();
        // The client has received the previous response, so end the extra time that `handle_response` has granted.
        self.client.set_transfer(None);
        let batch = timeout(max_wait, poll_fn(|cx| self.poll_batch(poll, cx))).await;
        let _ = self.client.ping();
        // An empty result has the count of messages that the client had confirmed when this poll began. Another poll
        // may have got new messages meanwhile, and the current cursor would make the client confirm them unseen.
        batch.ok().flatten().unwrap_or(PollBatch { numbers: old_cursor..old_cursor, poll })
    }

    fn poll_batch(&self, poll: u64, cx: &mut Context<'_>) -> Poll<Option<PollBatch>> {
        let mut delivery = self.delivery.lock();
        if delivery.poll != poll {
            return Poll::Ready(None);
        }
        while delivery.has_space()
            && let Some(message) = self.client.take_shared()
        {
            delivery.push(message);
        }
        if delivery.unacknowledged.is_empty() {
            match self.client.poll_shared(cx) {
                Poll::Ready(Some(message)) => delivery.push(message),
                Poll::Ready(None) => return Poll::Ready(None),
                Poll::Pending => return Poll::Pending,
            }
        }
        Poll::Ready(Some(PollBatch { numbers: delivery.acknowledged()..delivery.cursor, poll }))
    }

    /// Keeps the session open while the client receives a response of this size, because the client polls again only
    /// after that. The server cannot see the progress: the kernel or a proxy takes the whole response at once.
    ///
    /// A client that repeats a lost poll gets at least `retry_time`. Its next poll ends that time, so a page that is
    /// closed during a poll does not keep its session longer.
    pub(super) fn handle_response(&self, bytes: u64, retry_time: Option<Duration>) {
        if let Some(time) = transfer_time(bytes).max(retry_time) {
            self.client.set_transfer(Some(time));
        }
    }

    /// Drops the messages of a response that was written, unless the response to a newer poll has them, too.
    pub(super) fn acknowledge(&self, batch: &PollBatch) {
        let mut delivery = self.delivery.lock();
        if delivery.poll == batch.poll {
            delivery.acknowledge(batch.numbers.end, &self.client);
        }
    }

    /// Calls `read` with the message of this number; `None` if the session has dropped that message.
    pub(super) fn with_message<R>(&self, number: u64, read: impl FnOnce(&SharedMessage) -> R) -> Option<R> {
        let delivery = self.delivery.lock();
        let index = number.checked_sub(delivery.acknowledged())? as usize;
        delivery.unacknowledged.get(index).map(read)
    }

    /// Records that the client has read a piece of a response.
    pub(super) fn note_progress(&self) {
        self.client.note_progress();
    }

    /// Frees the messages of a session that was removed from the table. Running requests may still hold the session;
    /// they end, and deliver nothing more.
    pub(super) fn abort(&self) {
        self.intake.close();
        let mut delivery = self.delivery.lock();
        self.client.abort();
        // Drop all stored messages, and make any open poll count as replaced by a newer one.
        delivery.acknowledge(u64::MAX, &self.client);
        delivery.poll += 1;
    }

    /// Waits for earlier POSTs to end. `None` if that takes longer than `max_wait`.
    pub(super) async fn post_permit(&self, max_wait: Duration) -> Option<PostPermit<'_>> {
        timeout(max_wait, self.posts.lock()).await.ok().map(PostPermit)
    }

    /// Runs concurrently with a POST, so that the POST succeeds on a slow link. It restarts the idle timeout while the
    /// body arrives.
    ///
    /// If the client is still downloading a response, this also makes the worker read the POST's messages even if much
    /// output is queued. The worker would otherwise wait for the client to fetch that output, which takes longer than
    /// the POST may wait.
    pub(super) async fn keep_post_alive(&self, max_wait: Duration) -> Infallible {
        loop {
            tokio::time::sleep(max_wait / 4).await;
            let _ = self.client.ping();
            self.client.read_during_transfer();
        }
    }

    /// Sends the frames of `post` to the connection in order, and waits until the connection's handler has accepted
    /// them. After any status but [`PollStatus::Ok`], the frames that the handler has not accepted are dropped. If
    /// `post` repeats an earlier POST, no frame is handled a second time, even if the earlier call was cancelled.
    pub(super) async fn publish(&self, mut permit: PostPermit<'_>, post: &Post<'_>, max_wait: Duration) -> PollStatus {
        if self.intake.has_ended() || self.client.closed().is_some() {
            return PollStatus::Gone;
        }
        let unsent = match permit.0.begin(post) {
            Ok(unsent) => unsent,
            Err(status) => return status,
        };
        let publish = async {
            for frame in post.frames.iter().skip(post.frames.len().saturating_sub(*unsent)) {
                self.send(frame.as_message()).await?;
                *unsent -= 1;
            }
            self.wait_for_replies().await
        };
        // The result of `publish` is not needed: the counts below show how far it has come.
        tokio::select! {
            biased;
            () = poll_fn(|cx| self.intake.poll_ended(cx)) => {}
            _ = timeout(max_wait, publish) => {}
        }
        let given_up = self.intake.give_up();
        // Add the frames that the handler will skip to the unsent ones. `given_up` may include frames of an earlier
        // POST that was cancelled, so limit the sum to the number of frames in this POST.
        *unsent = post.frames.len().min(*unsent + given_up);
        if given_up > 0 || *unsent > 0 { PollStatus::Timeout } else { PollStatus::Ok }
    }

    /// Sends `message` to the connection as soon as its input buffer has space. This may take several attempts, because
    /// a concurrent poll sends Pings, which can take the space first.
    async fn send(&self, message: Message<'_>) -> Result<(), SendError> {
        loop {
            poll_fn(|cx| self.client.poll_ready(cx)).await?;
            match self.intake.add(|| self.client.send(message)) {
                Err(SendError::NoRoom) => {}
                sent => return sent,
            }
        }
    }

    /// Waits until the handler has accepted all messages and their immediate replies are queued, so that the next poll
    /// gets these replies together. To find out, it sends a Ping after the messages, and waits for the Pong. The wait
    /// ends without the Pong if too many messages are queued for the next poll.
    async fn wait_for_replies(&self) -> Result<(), SendError> {
        let ping = self.client.ping()?;
        poll_fn(|cx| self.client.poll_taken(ping, cx)).await?;
        poll_fn(|cx| self.intake.poll_accepted(cx)).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::time::Instant;
    use wingbeat_transport::EncodedMessage;
    use wingbeat_transport::in_memory::{MemoryLimits, MemoryStream, memory};

    use super::super::batch::PostedFrame;
    use super::super::posts::PostId;
    use super::*;

    const MAX_WAIT: Duration = Duration::from_secs(10);

    fn session() -> (MemoryStream, Arc<PollSession>) {
        let (stream, client) = memory(MemoryLimits::default().with_max_waiting(1 << 20, 1 << 20));
        (stream, Arc::new(PollSession::new(client, None)))
    }

    /// Writes text messages for the client, as the session's worker would.
    async fn send_texts(stream: &mut MemoryStream, texts: &[&str]) {
        for text in texts {
            stream.write_all(EncodedMessage::text(text).as_frame()).await.expect("space");
        }
    }

    async fn poll(session: &PollSession, cursor: Option<u64>) -> (Vec<String>, u64) {
        let PollBatch { numbers, .. } = session.poll(cursor, MAX_WAIT).await;
        let text = |message: &SharedMessage| String::from_utf8(message.beginning().as_bytes().to_vec()).expect("text");
        (numbers.clone().map(|number| session.with_message(number, text).expect("it is kept")).collect(), numbers.end)
    }

    /// Passes a POST with one message to the session, and returns the status of its response.
    async fn publish(session: &PollSession) -> PollStatus {
        let permit = session.post_permit(MAX_WAIT).await.expect("nobody else says anything");
        let post = Post { id: PostId::BodyHash(0), begun_at: Instant::now(), frames: &[PostedFrame::Text("[]")] };
        session.publish(permit, &post, MAX_WAIT).await
    }

    fn expected(texts: &[&str], cursor: u64) -> (Vec<String>, u64) {
        (texts.iter().map(|text| (*text).to_owned()).collect(), cursor)
    }

    #[test]
    fn an_abort_does_not_give_up_the_message_that_is_being_handled() {
        let (_stream, session) = session();
        (0..2).for_each(|_| session.intake.add(|| session.client.send(Message::Text("[]"))).expect("space"));
        assert!(session.intake.begin_message());
        session.abort();
        assert_eq!(session.intake.give_up(), 1, "only the second message");
        session.intake.end_message(true);
        assert!(!session.intake.begin_message());
    }

    #[tokio::test(start_paused = true)]
    async fn messages_of_a_lost_response_are_sent_again() {
        let (mut stream, session) = session();
        send_texts(&mut stream, &["a", "b"]).await;
        assert_eq!(poll(&session, None).await, expected(&["a", "b"], 2));
        // The first response counts as lost, because the test has not acknowledged it. So the next poll gets its
        // messages again, and a new one.
        send_texts(&mut stream, &["c"]).await;
        assert_eq!(poll(&session, None).await, expected(&["a", "b", "c"], 3));
        session.acknowledge(&PollBatch { numbers: 0..2, poll: 1 });
        assert!(session.with_message(0, |_| ()).is_some(), "the second response still needs it");
        session.acknowledge(&PollBatch { numbers: 0..3, poll: 2 });
        let begun = Instant::now();
        assert_eq!(poll(&session, None).await, expected(&[], 3));
        assert_eq!(begun.elapsed(), MAX_WAIT, "there is nothing to say");
    }

    #[tokio::test(start_paused = true)]
    async fn a_cursor_acknowledges_messages() {
        let (mut stream, session) = session();
        send_texts(&mut stream, &["a", "b", "c"]).await;
        assert_eq!(poll(&session, Some(0)).await, expected(&["a", "b", "c"], 3));
        assert_eq!(poll(&session, Some(1)).await, expected(&["b", "c"], 3));
        assert_eq!(poll(&session, Some(0)).await, expected(&["b", "c"], 3), "what has come is not kept");
        assert_eq!(poll(&session, Some(9)).await, expected(&[], 3), "more than there are");
    }

    #[tokio::test(start_paused = true)]
    async fn the_newest_poll_gets_new_messages() {
        let (mut stream, session) = session();
        let older = tokio::spawn({
            let session = session.clone();
            async move { poll(&session, None).await }
        });
        tokio::task::yield_now().await;
        let newer = tokio::spawn({
            let session = session.clone();
            async move { poll(&session, None).await }
        });
        let begun = Instant::now();
        assert_eq!(older.await.expect("no panic"), expected(&[], 0));
        assert_eq!(begun.elapsed(), Duration::ZERO, "it is told at once that it is not the newest");
        send_texts(&mut stream, &["a"]).await;
        assert_eq!(newer.await.expect("no panic"), expected(&["a"], 1));
    }

    #[tokio::test(start_paused = true)]
    async fn an_empty_result_keeps_the_old_cursor() {
        let (mut stream, session) = session();
        let older = tokio::spawn({
            let session = session.clone();
            async move { poll(&session, Some(0)).await }
        });
        tokio::task::yield_now().await;
        send_texts(&mut stream, &["a"]).await;
        // The newer poll gets the message before the older one runs again.
        assert_eq!(poll(&session, Some(0)).await, expected(&["a"], 1));
        assert_eq!(older.await.expect("no panic"), expected(&[], 0));
    }

    #[tokio::test(start_paused = true)]
    async fn an_ended_session_delivers_its_last_messages_first() {
        let (mut stream, session) = session();
        send_texts(&mut stream, &["last"]).await;
        drop(stream);
        assert!(!session.is_over(), "something is to be told");
        assert_eq!(poll(&session, None).await, expected(&["last"], 1));
        session.acknowledge(&PollBatch { numbers: 0..1, poll: 1 });
        assert!(session.is_over());
        let begun = Instant::now();
        assert_eq!(poll(&session, None).await, expected(&[], 1));
        assert_eq!(begun.elapsed(), Duration::ZERO);
        assert_eq!(publish(&session).await, PollStatus::Gone);
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_exceeds_its_limit_by_at_most_one_message() {
        let (mut stream, session) = session();
        let text = "x".repeat(100_000);
        for _ in 0..5 {
            send_texts(&mut stream, &[&text]).await;
        }
        assert_eq!(poll(&session, Some(0)).await.0.len(), 3);
        assert_eq!(poll(&session, Some(0)).await.1, 3, "who takes nothing is given no more");
        assert_eq!(poll(&session, Some(3)).await, expected(&[&text, &text], 5));
    }

    #[tokio::test(start_paused = true)]
    async fn a_message_that_the_worker_does_not_read_times_out() {
        let (stream, session) = session();
        let begun = Instant::now();
        let status = publish(&session).await;
        assert_eq!((status, begun.elapsed()), (PollStatus::Timeout, MAX_WAIT));
        assert!(!session.intake.begin_message(), "the handler skips it when it arrives");
        // The connection ends while a POST waits, so its message is never accepted.
        let waiting = tokio::spawn({
            let session = session.clone();
            async move { publish(&session).await }
        });
        tokio::task::yield_now().await;
        drop(stream);
        assert_eq!(waiting.await.expect("no panic"), PollStatus::Timeout);
        assert_eq!(begun.elapsed(), MAX_WAIT, "at once");
    }

    /// Checks the memory of an idle session, without its connection, the buffers of its `MemoryClient`, and its entry
    /// in the table of sessions.
    #[test]
    #[cfg(target_os = "linux")]
    fn a_session_is_small() {
        assert!(size_of::<PollSession>() <= 216, "{} bytes", size_of::<PollSession>());
    }
}
