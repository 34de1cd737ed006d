//! The messages between nodes. Each is the binary payload of an envelope: a [`Head`] as one line of JSON, and a body.
//!
//! Nodes of different releases work together during a deploy, so names and meanings must stay. A node ignores fields
//! that it does not know. A message that it cannot read counts as lost.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use wingbeat_channels::{Outcome, Payload, Reason, Reply, hooks};

/// The first line of a message.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Head<M> {
    /// The sessions that the message belongs to, each with its number there.
    pub(super) to: Vec<(u64, u64)>,
    /// The message went to all nodes, so most of them know none of its sessions.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) all: bool,
    /// The body began in messages [`Part`](Message::Part).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) split: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) body: Option<BodyKind>,
    pub(super) message: M,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum BodyKind {
    Json,
    Binary,
}

/// A message between nodes. An `id` connects a request with its answer; that of a join is the member's.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message<'a> {
    /// The first message of a session, from the guest.
    Open,
    /// Repeats the last number of each session.
    Heartbeat,
    /// The sender has ended the session, or does not know it.
    Reset,
    /// The beginning of a body that is too large for one envelope.
    Part,

    /// The body is the member's meta.
    Join {
        id: u64,
        topic: Cow<'a, str>,
        socket_id: Option<Cow<'a, str>>,
    },
    /// The body is the call.
    Call {
        id: u64,
        topic: Cow<'a, str>,
        member: Option<u64>,
    },
    /// Follows each join, even one that was refused.
    Leave {
        member: u64,
    },
    /// Asks for the next part of a snapshot, which comes as the binary body of an answer.
    Fetch {
        member: u64,
    },

    /// The body is the snapshot. Without a body, the guest must fetch the snapshot, whose size is `bytes`.
    Entered {
        id: u64,
        generation: u64,
        bytes: Option<usize>,
    },
    /// The body is the payload of the reply, if that has one.
    Answer {
        id: u64,
        status: Option<Cow<'a, str>>,
        stop: Option<Stop>,
    },
    /// The room is not here, and the request has not run.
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
    Ended {
        topic: Cow<'a, str>,
        generation: u64,
    },
}

/// Why the channel that has called must end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Stop {
    /// A [`Reason`] without data, by its text.
    Named(String),
    ShutdownFor(String),
    Other(String),
}

impl Message<'_> {
    /// The message and the body that carry an outcome.
    pub(crate) fn answer(id: u64, outcome: Outcome) -> (Self, Option<Payload>) {
        let (reason, reply) = match outcome {
            Outcome::NoReply => (None, None),
            Outcome::Reply(reply) => (None, Some(reply)),
            Outcome::Stop(reason, reply) => (Some(reason), reply),
        };
        let stop = reason.map(|reason| match reason {
            Reason::ShutdownFor(text) => Stop::ShutdownFor(text.into()),
            Reason::Other(text) => Stop::Other(text.into()),
            reason => Stop::Named(reason.to_string()),
        });
        let (status, payload) = reply.map(hooks::into_parts).unzip();
        (Self::Answer { id, status, stop }, payload.flatten())
    }
}

/// The reverse of [`Message::answer`].
pub(super) fn outcome(status: Option<Cow<'_, str>>, stop: Option<Stop>, body: Option<Payload>) -> Outcome {
    use Reason::{Closed, Crashed, Draining, Duplicate, Expired, Inactive, Kicked, Left, Normal, Shutdown};
    let reply = status.map(Cow::into_owned).map(|status| match body {
        Some(payload) => Reply::with(status, payload),
        None => Reply::status(status),
    });
    let reason = match stop {
        None => return reply.map_or(Outcome::NoReply, Outcome::Reply),
        Some(Stop::ShutdownFor(text)) => Reason::ShutdownFor(text.into()),
        Some(Stop::Other(text)) => Reason::Other(text.into()),
        Some(Stop::Named(text)) => {
            let named = [Left, Closed, Duplicate, Draining, Normal, Shutdown, Inactive, Kicked, Expired, Crashed];
            named.into_iter().find(|reason| reason.to_string() == text).unwrap_or(Reason::Other(text.into()))
        }
    };
    Outcome::Stop(reason, reply)
}

pub(super) fn encode(head: &Head<&Message<'_>>, body: &[u8]) -> Vec<u8> {
    let mut output = Vec::with_capacity(192 + body.len());
    serde_json::to_writer(&mut output, head).expect("a head has only texts and numbers");
    output.push(b'\n');
    output.extend_from_slice(body);
    output
}

/// Returns the head and the body.
pub(super) fn decode(input: &[u8]) -> Result<(Head<Message<'static>>, &[u8]), serde_json::Error> {
    let mut lines = input.splitn(2, |byte| *byte == b'\n');
    Ok((serde_json::from_slice(lines.next().unwrap_or_default())?, lines.next().unwrap_or_default()))
}

/// The kind and the bytes of a body.
pub(super) fn body(payload: Option<&Payload>) -> (Option<BodyKind>, &[u8]) {
    match payload {
        Some(Payload::Json(json)) => (Some(BodyKind::Json), json.get().as_bytes()),
        Some(Payload::Binary(bytes)) => (Some(BodyKind::Binary), bytes),
        None => (None, &[]),
    }
}

/// The reverse of [`body`]. It checks JSON even though another node has written it, because clients get it unchanged.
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

    fn head<M>(message: M) -> Head<M> {
        Head { to: vec![(7, 2)], all: false, split: false, body: None, message }
    }

    /// Nodes of other releases write and read exactly these lines.
    #[test]
    fn the_format_stays() {
        let (topic, event) = (|| "t".into(), || "e".into());
        for (message, json) in [
            (Message::Open, r#""open""#),
            (Message::Heartbeat, r#""heartbeat""#),
            (Message::Reset, r#""reset""#),
            (Message::Part, r#""part""#),
            (
                Message::Join { id: 1, topic: topic(), socket_id: None },
                r#"{"join":{"id":1,"topic":"t","socket_id":null}}"#,
            ),
            (Message::Call { id: 1, topic: topic(), member: Some(2) }, r#"{"call":{"id":1,"topic":"t","member":2}}"#),
            (Message::Leave { member: 2 }, r#"{"leave":{"member":2}}"#),
            (Message::Fetch { member: 2 }, r#"{"fetch":{"member":2}}"#),
            (
                Message::Entered { id: 1, generation: 9, bytes: Some(5) },
                r#"{"entered":{"id":1,"generation":9,"bytes":5}}"#,
            ),
            (
                Message::answer(1, Outcome::stop_with(Reason::Normal, Reply::status("ok"))).0,
                r#"{"answer":{"id":1,"status":"ok","stop":{"named":"normal"}}}"#,
            ),
            (Message::Miss { id: 1 }, r#"{"miss":{"id":1}}"#),
            (
                Message::Broadcast { topic: topic(), generation: 9, event: event(), except: None },
                r#"{"broadcast":{"topic":"t","generation":9,"event":"e","except":null}}"#,
            ),
            (
                Message::Push { topic: topic(), member: 2, event: event() },
                r#"{"push":{"topic":"t","member":2,"event":"e"}}"#,
            ),
            (Message::Ended { topic: topic(), generation: 9 }, r#"{"ended":{"topic":"t","generation":9}}"#),
        ] {
            let line = format!("{{\"to\":[[7,2]],\"message\":{json}}}\n");
            assert_eq!(String::from_utf8(encode(&head(&message), &[])).unwrap(), line);
            assert_eq!(decode(line.as_bytes()).unwrap().0, head(message));
        }
        let line = br#"{"to":[[7,2]],"all":true,"split":true,"body":"binary","message":"part","newer":1}"#;
        assert_eq!(
            decode(line).unwrap().0,
            Head { all: true, split: true, body: Some(BodyKind::Binary), ..head(Message::Part) }
        );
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
            let (Message::Answer { status, stop, .. }, body) = Message::answer(1, sent.clone()) else { unreachable!() };
            assert_eq!(format!("{:?}", outcome(status, stop, body)), format!("{sent:?}"));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn any_text_and_body_arrive_and_no_cut_head_is_read(text in "(.|\n)*", body: Vec<u8>, member: u64, cut: usize) {
            let message = Message::Push { topic: text.clone().into(), member, event: text.into() };
            let encoded = encode(&head(&message), &body);
            prop_assert_eq!(decode(&encoded).unwrap(), (head(message), &body[..]));
            prop_assert!(decode(&encoded[..cut % (encoded.len() - body.len() - 1)]).is_err());
        }
    }
}
