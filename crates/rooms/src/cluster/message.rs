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

/// What a node tells another. An `id` connects a request with its answer; that of a join is the member's.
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

    /// The body is the snapshot.
    Entered {
        id: u64,
        generation: u64,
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
