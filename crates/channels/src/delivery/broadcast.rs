//! A message to all members of a topic. It is encoded at most once for each serializer, and all workers send the same
//! bytes. With `broadcast_from`, a [`SubscriberId`] identifies the sender, which does not get the message.

use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use wingbeat_base::error_throttled;
use wingbeat_phoenix::{Outgoing, Payload, Topic, events};
use wingbeat_transport::EncodedMessage;
use wingbeat_transport::hooks::ServerMemory;

use super::frames::BroadcastFrames;
use super::interests::Interests;
use super::member::MemberId;
use super::position::{Author, Position};
use crate::access::{Removal, RemovalCause, Scope};
use crate::serializers::{SerializerId, Serializers, encode, encode_at};
use crate::telemetry::Telemetry;

/// A message to all members of a topic.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let endpoint = Endpoint::new(Config::new()).handle();
/// let mut orders = endpoint.subscribe("orders:7");
/// endpoint.broadcast("orders:7", "paid", json!({ "cents": 1250 }))?;
///
/// let broadcast: Broadcast = orders.recv().await.expect("the server is running")?;
/// assert_eq!(broadcast.topic().subtopic(), "7");
/// assert_eq!(broadcast.payload().as_json(), Some(r#"{"cents":1250}"#));
/// # Ok(())
/// # }
/// ```
///
/// Tasks receive broadcasts from a [`Subscription`](crate::Subscription). A channel that has
/// [subscribed](crate::Context::subscribe) to a topic receives them in [`handle_info`](crate::Channel::handle_info).
/// Cloning is cheap, because clones share the message.
#[derive(Clone)]
pub struct Broadcast(Arc<BroadcastData>);

struct BroadcastData {
    context: Arc<BroadcastContext>,
    topic: Topic,
    event: Box<str>,
    payload: Payload,
    except: Option<SubscriberId>,
    stamp: Option<Stamp>,
    /// See [`Broadcast::logout_in_log`].
    logout_in_log: Option<RemovalCause>,
    frames: BroadcastFrames,
}

impl BroadcastData {
    #[inline]
    fn new(
        context: Arc<BroadcastContext>,
        topic: Topic,
        event: &str,
        payload: Payload,
        except: Option<SubscriberId>,
        stamp: Option<Stamp>,
    ) -> Self {
        let frames = BroadcastFrames::default();
        Self { context, topic, event: event.into(), payload, except, stamp, logout_in_log: None, frames }
    }
}

/// The parts of an endpoint that all its broadcasts share.
#[derive(Debug, Default)]
pub(crate) struct BroadcastContext {
    pub(crate) serializers: Arc<Serializers>,
    pub(crate) interests: Arc<Interests>,
    pub(crate) telemetry: Arc<Telemetry>,
    pub(crate) memory: ServerMemory,
}

impl BroadcastContext {
    /// Encodes a message that tells clients of `serializer` about their position in `topic`.
    pub(crate) fn position_message(
        &self,
        topic: &str,
        serializer: SerializerId,
        value: &serde_json::Value,
    ) -> Option<EncodedMessage> {
        let payload = &Payload::json(value).ok()?;
        let outgoing = Outgoing::Broadcast { topic, event: events::HISTORY, payload };
        encode(&**self.serializers.get(serializer), &outgoing).ok()
    }
}

/// The position, the sender and the time of a broadcast in a history. The folder `history` assigns the position; this
/// folder only encodes it for clients.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) position: Position,
    /// The client that sent the broadcast with `broadcast_from`, and must not get it.
    pub(crate) author: Option<Author>,
    pub(crate) sent_at: SystemTime,
}

impl Broadcast {
    /// Creates a broadcast for all subscribers but `except`.
    pub(crate) fn new(
        context: Arc<BroadcastContext>,
        topic: Topic,
        event: &str,
        payload: Payload,
        except: Option<SubscriberId>,
    ) -> Self {
        Self::stamped(context, topic, event, payload, except, None)
    }

    /// Like [`new`](Self::new), for a broadcast that may have a position in a history.
    pub(crate) fn stamped(
        context: Arc<BroadcastContext>,
        topic: Topic,
        event: &str,
        payload: Payload,
        except: Option<SubscriberId>,
        stamp: impl Into<Option<Stamp>>,
    ) -> Self {
        Self(Arc::new(BroadcastData::new(context, topic, event, payload, except, stamp.into())))
    }

    /// Like [`stamped`](Self::stamped), for a message that enters the node from the shared log, and may be a logout.
    pub(crate) fn from_log(
        context: Arc<BroadcastContext>,
        topic: Topic,
        event: &str,
        payload: Payload,
        except: Option<SubscriberId>,
        stamp: Stamp,
    ) -> Self {
        let mut data = BroadcastData::new(context, topic, event, payload, except, Some(stamp));
        if let Some(Removal { scope: Scope::Everywhere, cause, .. }) = Removal::of(&data.topic, event, &data.payload) {
            data.logout_in_log = Some(cause);
        }
        Self(Arc::new(data))
    }

    /// A copy of the broadcast without its [`Stamp`], so that clients get no position with it.
    pub(crate) fn without_position(&self) -> Self {
        let BroadcastData { context, topic, event, payload, except, logout_in_log, .. } = &*self.0;
        let mut copy = BroadcastData::new(context.clone(), topic.clone(), event, payload.clone(), *except, None);
        copy.logout_in_log = *logout_in_log;
        Self(Arc::new(copy))
    }

    /// The cause of the logout, if this is one that the node has read from the shared log. Such a logout waits in the
    /// same queue as the log's other messages, because it must keep its place among them.
    pub(crate) fn logout_in_log(&self) -> Option<RemovalCause> {
        self.0.logout_in_log
    }

    /// Returns the topic that the broadcast was sent to.
    pub fn topic(&self) -> &Topic {
        &self.0.topic
    }

    /// Returns the event.
    pub fn event(&self) -> &str {
        &self.0.event
    }

    /// Returns the payload.
    pub fn payload(&self) -> &Payload {
        &self.0.payload
    }

    /// Returns when the broadcast was sent, or `None` if it wasn't stored in a
    /// [history](crate::Endpoint::with_history).
    pub fn sent_at(&self) -> Option<SystemTime> {
        self.0.stamp.map(|stamp| stamp.sent_at)
    }

    pub(crate) fn stamp(&self) -> Option<Stamp> {
        self.0.stamp
    }

    /// Whether `subscriber` is the sender that a `broadcast_from` leaves out.
    pub(super) fn is_not_for(&self, subscriber: SubscriberId) -> bool {
        self.0.except.is_some_and(|except| except.who == subscriber.who)
    }

    /// The channel that has sent the broadcast with `broadcast_from`, and so must not get it.
    pub(crate) fn except(&self) -> Option<MemberId> {
        match self.0.except {
            Some(SubscriberId { who: SubscriberKind::Channel(member), .. }) => Some(member),
            _ => None,
        }
    }

    /// The approximate size of the message, in bytes.
    pub(crate) fn len(&self) -> usize {
        self.0.topic.len() + self.0.event.len() + self.0.payload.borrow().len()
    }

    /// The approximate memory that the broadcast takes until it is encoded, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<BroadcastData>() + self.len()
    }

    /// The frame for clients of this serializer; `None` if it cannot encode the message.
    pub(crate) fn encoded(&self, serializer: SerializerId) -> Option<&EncodedMessage> {
        let BroadcastData { context, topic, event, payload, stamp, .. } = &*self.0;
        let encode = || {
            let outgoing = Outgoing::Broadcast { topic, event, payload };
            let writer = &**context.serializers.get(serializer);
            let encoded = match stamp {
                Some(stamp) if context.serializers.sends_positions(serializer) => {
                    encode_at(writer, &outgoing, stamp.position)
                }
                _ => encode(writer, &outgoing),
            };
            if let Err(error) = &encoded {
                error_throttled!(
                    topic = topic.as_str(),
                    event,
                    error = error.to_string(),
                    "a broadcast cannot be sent to clients of one serializer"
                );
            }
            encoded.ok()
        };
        self.0.frames.get_or_encode(serializer, encode)
    }

    /// A separate message with the position, for clients whose serializer cannot put it into the broadcast itself.
    #[inline]
    pub(crate) fn position_message(&self, id: SerializerId) -> Option<EncodedMessage> {
        let Stamp { position, .. } = self.0.stamp?;
        self.encode_position(id, position)
    }

    fn encode_position(&self, id: SerializerId, position: Position) -> Option<EncodedMessage> {
        let BroadcastData { context, topic, event, payload, .. } = &*self.0;
        if !context.serializers.sends_positions(id) {
            return None;
        }
        let serializer = context.serializers.get(id);
        if serializer.carries_position(&Outgoing::Broadcast { topic, event, payload }) {
            return None;
        }
        context.position_message(topic, id, &serde_json::json!({ "at": position.to_string() }))
    }

    /// The serializers of the endpoint.
    pub(super) fn serializers(&self) -> &Serializers {
        &self.0.context.serializers
    }

    /// The telemetry of the endpoint, which counts the deliveries.
    pub(super) fn telemetry(&self) -> &Telemetry {
        &self.0.context.telemetry
    }
}

/// Leaves out the payload, which may be confidential.
impl fmt::Debug for Broadcast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut debug = f.debug_struct("Broadcast");
        debug.field("topic", &self.topic().as_str()).field("event", &self.event()).finish_non_exhaustive()
    }
}

/// Identifies the [`Subscription`](crate::Subscription) or channel that `broadcast_from` skips.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubscriberId {
    pub(super) who: SubscriberKind,
    /// The sender id that the server gave to the client in an earlier join, if the client has sent it back in this
    /// join.
    author: Option<Author>,
}

impl SubscriberId {
    /// The subscription of a task.
    pub(super) fn task(id: u64) -> Self {
        Self { who: SubscriberKind::Task(id), author: None }
    }

    /// The sender id that the server assigns to a client that joins as `member`. Histories store this id with the
    /// client's messages, so that the client does not get them back after a reconnect.
    pub(crate) fn author_of(member: MemberId) -> Author {
        Self::channel(member, None).author()
    }

    /// The id of a channel. `author` is the sender id from an earlier join, if the client has sent one with this join.
    pub(crate) fn channel(member: MemberId, author: Option<Author>) -> Self {
        Self { who: SubscriberKind::Channel(member), author }
    }

    /// The sender id that a history stores with the messages of this subscriber.
    pub(crate) fn author(self) -> Author {
        self.author.unwrap_or_else(|| Author::new(self.who))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum SubscriberKind {
    Channel(MemberId),
    Task(u64),
}

impl From<MemberId> for SubscriberId {
    fn from(member: MemberId) -> Self {
        Self::channel(member, None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::delivery::LogPlace;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use wingbeat_phoenix::{DecodeError, EncodeError, Message, Serializer, V1Json, V2Json};

    /// Wraps another serializer, and counts the messages that it encodes.
    #[derive(Debug)]
    struct Counting<S>(S, AtomicUsize);

    impl<S: Serializer> Serializer for Counting<S> {
        fn decode_text<'a>(&self, text: &'a str, scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
            self.0.decode_text(text, scratch)
        }

        fn decode_binary<'a>(&self, bytes: &'a [u8], scratch: &'a mut Vec<u8>) -> Result<Message<'a>, DecodeError> {
            self.0.decode_binary(bytes, scratch)
        }

        fn encode(&self, outgoing: &Outgoing<'_>, output: &mut Vec<u8>) -> Result<(), EncodeError> {
            self.1.fetch_add(1, Ordering::Relaxed);
            self.0.encode(outgoing, output)
        }
    }

    #[test]
    fn a_logout_from_the_log_stays_one_without_its_position() {
        let position = Position { mark: 1, place: LogPlace::default() };
        let stamp = Stamp { position, author: None, sent_at: SystemTime::UNIX_EPOCH };
        let revoked = Removal { cause: RemovalCause::Revocation, ..Removal::logout("ada".into()) }.payload();
        for (event, payload, expected) in [
            (events::DISCONNECT, Payload::empty(), Some(RemovalCause::Request)),
            (events::DISCONNECT, revoked.clone(), Some(RemovalCause::Revocation)),
            ("said", revoked, None),
        ] {
            let broadcast = Broadcast::from_log(Arc::default(), "ada".into(), event, payload, None, stamp);
            assert_eq!(broadcast.logout_in_log(), expected);
            assert_eq!(broadcast.without_position().logout_in_log(), expected);
        }
    }

    #[test]
    fn ch_p5_encoded_once_per_serializer_header_included() {
        let context = Arc::new(BroadcastContext::default());
        let (one, two) =
            (Arc::new(Counting(V1Json, AtomicUsize::new(0))), Arc::new(Counting(V2Json, AtomicUsize::new(0))));
        let v1 = context.serializers.intern(&(one.clone() as Arc<dyn Serializer>)).unwrap();
        let v2 = context.serializers.intern(&(two.clone() as Arc<dyn Serializer>)).unwrap();
        let payload = Payload::json(&serde_json::json!({ "m": "hi" })).unwrap();
        let broadcast = Broadcast::new(context, "room:1".into(), "shout", payload, None);
        for (serializer, text) in [
            (v2, r#"[null,null,"room:1","shout",{"m":"hi"}]"#),
            (v1, r#"{"event":"shout","payload":{"m":"hi"},"ref":null,"topic":"room:1"}"#),
        ] {
            let first = broadcast.encoded(serializer).unwrap().as_frame();
            assert_eq!(first[..2], [0x81, text.len() as u8]);
            assert_eq!(first[2..], *text.as_bytes());
            for _ in 0..500 {
                let again = broadcast.encoded(serializer).unwrap().as_frame();
                assert_eq!(first.as_ptr(), again.as_ptr(), "the same bytes for every worker");
            }
        }
        assert_eq!((one.1.load(Ordering::Relaxed), two.1.load(Ordering::Relaxed)), (1, 1));
    }
}
