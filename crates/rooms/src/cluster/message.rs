//! The messages between nodes. Each is the binary payload of an envelope: a [`WireHead`] as one line of JSON, and a
//! body. This file does no IO.
//!
//! Nodes of different releases work together during a deploy, so names and meanings must stay. A node ignores fields
//! that it does not know. A message that it cannot read counts as lost.
//!
//! The *owner* is the node that runs a room, and a *guest* is another node that uses it; `wire` explains their
//! *session*. A *generation* is a number that is greater for each new load of a room. `remote.rs` explains calls that
//! are sent *in line* and *ahead*.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use wingbeat_channels::hooks::Recipient;
use wingbeat_channels::{Outcome, Payload, Reason, Reply, hooks};

/// The first line of a message.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct WireHead<M> {
    /// The sessions that the message belongs to: each session's id, and the message's sequence number in that session.
    pub(super) to: Vec<(u64, u64)>,
    /// Whether the message was sent to all nodes. If so, a receiver that knows none of the sessions in `to` must not
    /// answer with a `Reset`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) all: bool,
    /// Whether the body is split: this message has its end, and earlier [`Part`](WireMessage::Part) messages had the
    /// rest.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) split: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) body: Option<BodyKind>,
    /// The sender asks for an immediate acknowledgement: a heartbeat with the field `got`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) ack: bool,
    /// An acknowledgement: the sequence number of the last message that the sender has received in this session.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) got: Option<u64>,
    /// In an owner's acknowledgement: whether the owner has space for calls that are sent ahead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) ahead: Option<bool>,
    /// An id that all parts of one split body share, so that other messages can be sent between the parts. A body
    /// whose parts follow each other directly needs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) stream: Option<u64>,
    /// The sessions that get this broadcast in a separate message. Their nodes must ignore this copy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) apart: Vec<u64>,
    /// In a `Reset`: the members that were kicked in the session that has ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) kicked: Vec<u64>,
    pub(super) message: M,
}

impl<M> WireHead<M> {
    pub(super) fn new(to: Vec<(u64, u64)>, message: M) -> Self {
        Self {
            to,
            all: false,
            split: false,
            body: None,
            ack: false,
            got: None,
            ahead: None,
            stream: None,
            apart: Vec::new(),
            kicked: Vec::new(),
            message,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BodyKind {
    Json,
    Binary,
}

/// A message between nodes. An `id` connects a request with its answer. The `id` of a join is the id of its member.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum WireMessage<'a> {
    /// The first message of a session, from the guest. It asks for an acknowledgement.
    Open,
    /// Repeats the last sequence number of each session, so that the receiver detects a lost last message.
    Heartbeat,
    /// The sender has ended the session, or does not know it.
    Reset,
    /// A part of a split body. The last part is sent with the message that the body belongs to.
    Part,

    /// Asks the owner to admit a member to the room. The body is the member's meta.
    Join {
        id: u64,
        topic: Cow<'a, str>,
        socket_id: Option<Cow<'a, str>>,
    },
    /// Asks the owner to run a call. The body is the call, as JSON or in the binary form that `call.rs` describes.
    Call {
        id: u64,
        topic: Cow<'a, str>,
        member: Option<u64>,
        /// The call must not load the room.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        if_loaded: bool,
        /// The owner must hold the call until the member's earlier calls in line have run, and must not run
        /// it if one of them was skipped.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        in_line: bool,
    },
    /// Reports that the member's channel has got the answers to calls in line. `bytes` is the sum of their bodies and
    /// their `sent_bytes`.
    #[serde(rename = "taken")]
    Delivered {
        member: u64,
        bytes: usize,
    },
    /// Reports that the member's channel has stopped waiting for this call in line, and so for all earlier ones. The
    /// guest drops their answers, and does not report them as `Delivered`.
    GaveUp {
        member: u64,
        call: u64,
    },
    /// Removes a member. The guest sends this message for each join, even for one that was refused.
    Leave {
        member: u64,
    },
    /// Asks for a snapshot, which comes as the binary body of an answer.
    Fetch {
        member: u64,
    },

    /// The owner has admitted a join. The body is the snapshot. Without a body, the guest must fetch the snapshot,
    /// whose size is `bytes`.
    Entered {
        id: u64,
        generation: u64,
        bytes: Option<usize>,
        /// Whether the snapshot that the guest must fetch is bytes instead of JSON.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        binary: bool,
    },
    /// The outcome of a request. The body is the payload of the reply, if the reply has a payload.
    Answer {
        id: u64,
        status: Option<Cow<'a, str>>,
        stop: Option<StopReason>,
        /// The size of the broadcasts and pushes that the call has made.
        #[serde(default, skip_serializing_if = "is_zero")]
        sent_bytes: usize,
    },
    /// The sender does not have the room, and has not run the request.
    Miss {
        id: u64,
    },
    Broadcast {
        topic: Cow<'a, str>,
        generation: u64,
        event: Cow<'a, str>,
        except: Option<u64>,
    },
    Push {
        topic: Cow<'a, str>,
        member: u64,
        event: Cow<'a, str>,
    },
    /// Ends the channels of all members, or only of `member`. Without `stop`, their clients join again.
    Ended {
        topic: Cow<'a, str>,
        generation: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        member: Option<u64>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        stop: Option<Dismissal>,
    },
}

fn is_zero(bytes: &usize) -> bool {
    *bytes == 0
}

/// Why the channel that made a call must end: the reason of an `Outcome::Stop`, in its form between nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum StopReason {
    /// A [`Reason`] variant without fields, sent as its `Display` text.
    Named(String),
    ShutdownFor(String),
    Other(String),
}

/// Why a room has ended a channel for good.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Dismissal {
    Kicked,
    /// The room has ended itself.
    Normal,
}

impl Dismissal {
    /// Ends a channel with this dismissal. With `None`, the client gets `phx_error` and joins again.
    pub(crate) fn apply(this: Option<Self>, recipient: &Recipient) {
        match this {
            Some(Self::Kicked) => recipient.end(&Reason::Kicked),
            Some(Self::Normal) => recipient.end(&Reason::Normal),
            None => recipient.fail(),
        }
    }
}

impl WireMessage<'_> {
    /// Returns a copy that owns its strings, so that it can wait in a queue.
    pub(super) fn to_static(&self) -> WireMessage<'static> {
        let own = |text: &Cow<'_, str>| Cow::Owned(text.to_string());
        match *self {
            Self::Open => WireMessage::Open,
            Self::Heartbeat => WireMessage::Heartbeat,
            Self::Reset => WireMessage::Reset,
            Self::Part => WireMessage::Part,
            Self::Join { id, ref topic, ref socket_id } => {
                WireMessage::Join { id, topic: own(topic), socket_id: socket_id.as_ref().map(own) }
            }
            Self::Call { id, ref topic, member, if_loaded, in_line } => {
                WireMessage::Call { id, topic: own(topic), member, if_loaded, in_line }
            }
            Self::Delivered { member, bytes } => WireMessage::Delivered { member, bytes },
            Self::GaveUp { member, call } => WireMessage::GaveUp { member, call },
            Self::Leave { member } => WireMessage::Leave { member },
            Self::Fetch { member } => WireMessage::Fetch { member },
            Self::Entered { id, generation, bytes, binary } => WireMessage::Entered { id, generation, bytes, binary },
            Self::Answer { id, ref status, ref stop, sent_bytes } => {
                WireMessage::Answer { id, status: status.as_ref().map(own), stop: stop.clone(), sent_bytes }
            }
            Self::Miss { id } => WireMessage::Miss { id },
            Self::Broadcast { ref topic, generation, ref event, except } => {
                WireMessage::Broadcast { topic: own(topic), generation, event: own(event), except }
            }
            Self::Push { ref topic, member, ref event } => {
                WireMessage::Push { topic: own(topic), member, event: own(event) }
            }
            Self::Ended { ref topic, generation, member, stop } => {
                WireMessage::Ended { topic: own(topic), generation, member, stop }
            }
        }
    }

    /// Builds the `Answer` message, and its body, that carry the `outcome` of the request `id` to another node.
    pub(crate) fn answer(id: u64, outcome: Outcome, sent_bytes: usize) -> (Self, Option<Payload>) {
        let (reason, reply) = match outcome {
            Outcome::NoReply => (None, None),
            Outcome::Reply(reply) => (None, Some(reply)),
            Outcome::Stop(reason, reply) => (Some(reason), reply),
        };
        let stop = reason.map(|reason| match reason {
            Reason::ShutdownFor(text) => StopReason::ShutdownFor(text.into()),
            Reason::Other(text) => StopReason::Other(text.into()),
            reason => StopReason::Named(reason.to_string()),
        });
        let (status, payload) = reply.map(hooks::into_parts).unzip();
        (Self::Answer { id, status, stop, sent_bytes }, payload.flatten())
    }
}

/// The reverse of [`WireMessage::answer`].
pub(super) fn outcome(status: Option<Cow<'_, str>>, stop: Option<StopReason>, body: Option<Payload>) -> Outcome {
    use Reason::{Closed, Crashed, Draining, Duplicate, Expired, Inactive, Kicked, Left, Normal, Shutdown};
    let reply = status.map(Cow::into_owned).map(|status| match body {
        Some(payload) => Reply::with(status, payload),
        None => Reply::status(status),
    });
    let reason = match stop {
        None => return reply.map_or(Outcome::NoReply, Outcome::Reply),
        Some(StopReason::ShutdownFor(text)) => Reason::ShutdownFor(text.into()),
        Some(StopReason::Other(text)) => Reason::Other(text.into()),
        Some(StopReason::Named(text)) => {
            let named = [Left, Closed, Duplicate, Draining, Normal, Shutdown, Inactive, Kicked, Expired, Crashed];
            named.into_iter().find(|reason| reason.to_string() == text).unwrap_or(Reason::Other(text.into()))
        }
    };
    Outcome::Stop(reason, reply)
}

pub(super) fn encode(head: &WireHead<&WireMessage<'_>>, body: &[u8]) -> Vec<u8> {
    let mut output = Vec::with_capacity(192 + body.len());
    serde_json::to_writer(&mut output, head).expect("a head has only texts and numbers");
    output.push(b'\n');
    output.extend_from_slice(body);
    output
}

/// Returns the head and the body.
pub(super) fn decode(input: &[u8]) -> Result<(WireHead<WireMessage<'static>>, &[u8]), serde_json::Error> {
    let mut lines = input.splitn(2, |byte| *byte == b'\n');
    let head = serde_json::from_slice(lines.next().unwrap_or_default())?;
    let body = lines.next().unwrap_or_default();
    Ok((head, body))
}

/// Converts a payload to the body of a message between nodes: whether it is JSON or binary, and its bytes.
pub(crate) fn body(payload: Option<&Payload>) -> (Option<BodyKind>, &[u8]) {
    match payload {
        Some(Payload::Json(json)) => (Some(BodyKind::Json), json.get().as_bytes()),
        Some(Payload::Binary(bytes)) => (Some(BodyKind::Binary), bytes),
        None => (None, &[]),
    }
}

/// The reverse of [`body`]. It validates JSON even though another node has written it, because the JSON reaches clients
/// unchanged.
pub(super) fn payload(kind: BodyKind, body: &[u8]) -> Result<Payload, serde_json::Error> {
    Ok(match kind {
        BodyKind::Json => Payload::Json(serde_json::from_slice::<&RawValue>(body)?.to_owned()),
        BodyKind::Binary => Payload::Binary(bytes::Bytes::copy_from_slice(body)),
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn head<M>(message: M) -> WireHead<M> {
        WireHead::new(vec![(7, 2)], message)
    }

    /// Nodes of other releases write and read exactly these lines.
    #[test]
    fn the_format_stays() {
        let (topic, event) = (|| "t".into(), || "e".into());
        for (message, json) in [
            (WireMessage::Open, r#""open""#),
            (WireMessage::Heartbeat, r#""heartbeat""#),
            (WireMessage::Reset, r#""reset""#),
            (WireMessage::Part, r#""part""#),
            (
                WireMessage::Join { id: 1, topic: topic(), socket_id: None },
                r#"{"join":{"id":1,"topic":"t","socket_id":null}}"#,
            ),
            (
                WireMessage::Call { id: 1, topic: topic(), member: Some(2), if_loaded: false, in_line: false },
                r#"{"call":{"id":1,"topic":"t","member":2}}"#,
            ),
            (
                WireMessage::Call { id: 1, topic: topic(), member: None, if_loaded: true, in_line: false },
                r#"{"call":{"id":1,"topic":"t","member":null,"if_loaded":true}}"#,
            ),
            (
                WireMessage::Entered { id: 1, generation: 9, bytes: Some(5), binary: true },
                r#"{"entered":{"id":1,"generation":9,"bytes":5,"binary":true}}"#,
            ),
            (
                WireMessage::Call { id: 1, topic: topic(), member: Some(2), if_loaded: false, in_line: true },
                r#"{"call":{"id":1,"topic":"t","member":2,"in_line":true}}"#,
            ),
            (WireMessage::Delivered { member: 2, bytes: 5 }, r#"{"taken":{"member":2,"bytes":5}}"#),
            (WireMessage::GaveUp { member: 2, call: 5 }, r#"{"gave_up":{"member":2,"call":5}}"#),
            (
                WireMessage::answer(1, Outcome::NoReply, 5).0,
                r#"{"answer":{"id":1,"status":null,"stop":null,"sent_bytes":5}}"#,
            ),
            (WireMessage::Leave { member: 2 }, r#"{"leave":{"member":2}}"#),
            (WireMessage::Fetch { member: 2 }, r#"{"fetch":{"member":2}}"#),
            (
                WireMessage::Entered { id: 1, generation: 9, bytes: Some(5), binary: false },
                r#"{"entered":{"id":1,"generation":9,"bytes":5}}"#,
            ),
            (
                WireMessage::answer(1, Outcome::stop_with(Reason::Normal, Reply::status("ok")), 0).0,
                r#"{"answer":{"id":1,"status":"ok","stop":{"named":"normal"}}}"#,
            ),
            (WireMessage::Miss { id: 1 }, r#"{"miss":{"id":1}}"#),
            (
                WireMessage::Broadcast { topic: topic(), generation: 9, event: event(), except: None },
                r#"{"broadcast":{"topic":"t","generation":9,"event":"e","except":null}}"#,
            ),
            (
                WireMessage::Push { topic: topic(), member: 2, event: event() },
                r#"{"push":{"topic":"t","member":2,"event":"e"}}"#,
            ),
            (
                WireMessage::Ended { topic: topic(), generation: 9, member: None, stop: None },
                r#"{"ended":{"topic":"t","generation":9}}"#,
            ),
            (
                WireMessage::Ended { topic: topic(), generation: 9, member: Some(2), stop: Some(Dismissal::Kicked) },
                r#"{"ended":{"topic":"t","generation":9,"member":2,"stop":"kicked"}}"#,
            ),
        ] {
            let line = format!("{{\"to\":[[7,2]],\"message\":{json}}}\n");
            assert_eq!(String::from_utf8(encode(&head(&message), &[])).unwrap(), line);
            assert_eq!(decode(line.as_bytes()).unwrap().0, head(message.to_static()));
        }
        let line = br#"{"to":[[7,2]],"all":true,"split":true,"body":"binary","message":"part","newer":1}"#;
        assert_eq!(
            decode(line).unwrap().0,
            WireHead { all: true, split: true, body: Some(BodyKind::Binary), ..head(WireMessage::Part) }
        );
        let paced = WireHead { ack: true, got: Some(3), stream: Some(4), apart: vec![5], ..head(&WireMessage::Part) };
        let line = r#"{"to":[[7,2]],"ack":true,"got":3,"stream":4,"apart":[5],"message":"part"}"#;
        assert_eq!(String::from_utf8(encode(&paced, &[])).unwrap().trim_end(), line);
        let ack = WireHead { got: Some(3), ahead: Some(true), ..head(&WireMessage::Heartbeat) };
        let line = br#"{"to":[[7,2]],"got":3,"ahead":true,"message":"heartbeat"}"#;
        assert_eq!(encode(&ack, &[]).trim_ascii_end(), line);
        let line = br#"{"to":[[7,2]],"kicked":[5,6],"message":"reset"}"#;
        assert_eq!(encode(&WireHead { kicked: vec![5, 6], ..head(&WireMessage::Reset) }, &[]).trim_ascii_end(), line);
    }

    #[test]
    fn an_outcome_arrives_as_it_was_sent() {
        for sent in [
            Outcome::NoReply,
            Outcome::ok([1]),
            Outcome::Reply(Reply::with("odd", Payload::Binary("\n".into()))),
            Outcome::stop(Reason::Kicked),
            Outcome::stop(Reason::Other("normal".into())),
            Outcome::stop_with(Reason::ShutdownFor("tea".into()), Reply::status("ok")),
        ] {
            let (WireMessage::Answer { status, stop, .. }, body) = WireMessage::answer(1, sent.clone(), 0) else {
                unreachable!()
            };
            assert_eq!(format!("{:?}", outcome(status, stop, body)), format!("{sent:?}"));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_text_and_body_arrive_and_no_cut_head_is_read(text in "(.|\n)*", body: Vec<u8>, member: u64, cut: usize) {
            let message = WireMessage::Push { topic: text.clone().into(), member, event: text.into() };
            let encoded = encode(&head(&message), &body);
            prop_assert_eq!(decode(&encoded).unwrap(), (head(message), &body[..]));
            prop_assert!(decode(&encoded[..cut % (encoded.len() - body.len() - 1)]).is_err());
        }
    }
}
