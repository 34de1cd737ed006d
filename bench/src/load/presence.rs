//! Many clients join one topic at the same time. Measures the time and CPU until each sees all others in its presences,
//! and counts messages. Meanwhile two clients in another topic measure how long a broadcast takes between them.
//!
//! The server must be the bottleneck, so the members parse only the keys of the presences, and equal payloads only
//! once.

use std::collections::HashMap;
use std::fmt;
use std::io::{self, Error, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use mio::{Events, Interest, Poll, Token};
use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;

use super::frame::{Opcode, client_frame, read_server_frame, server_frame_len, server_header_len};
use super::phoenix;
use super::target::Target;
use crate::process::{Usage, peak_bytes};

/// The topic of the reference app that tracks each member under the `user` of its join.
const TOPIC: &str = "presence:lobby";
/// The longest time without any message.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Once each member sees all others, the measurement ends when no message has arrived for this time.
const SILENCE: Duration = Duration::from_millis(500);
/// The size of the receive buffer.
const CHUNK_BYTES: usize = 2 << 20;
/// The topic of the two clients that measure the delay of broadcasts, and the pause between their broadcasts.
const OTHER_TOPIC: &str = "room:other";
const PAUSE: Duration = Duration::from_millis(10);
/// The size limit of the cache of parsed payloads. Beyond it, the cache is cleared.
const MAX_KNOWN_BYTES: usize = 64 << 20;

/// A measurement of presences.
#[derive(Clone, Debug)]
pub struct PresenceLoad {
    /// The path of the socket.
    pub path: String,
    /// The number of members, each with its own user and connection.
    pub members: usize,
}

/// The result of the measurement.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct PresenceResult {
    /// The members that joined and saw each other.
    pub members: usize,
    /// Seconds from the first join until the last member saw all others.
    pub seconds: f64,
    /// CPU time of the server in seconds, if its process is known.
    pub cpu_seconds: Option<f64>,
    /// The growth of the server's peak memory in bytes, if its process is known.
    pub grown_bytes: Option<u64>,
    /// The longest time in seconds that a client outside the topic has waited for a broadcast.
    pub longest_wait_seconds: f64,
    /// All messages that the members received: replies, states and diffs, including late ones.
    pub messages: u64,
    /// The size of these messages in bytes.
    pub bytes: u64,
}

impl fmt::Display for PresenceResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { members, seconds, cpu_seconds, grown_bytes, longest_wait_seconds, messages, bytes } = self;
        let mib = *bytes as f64 / 1_048_576.0;
        write!(f, "{members} members see each other after {seconds:.2} s; {messages} messages, {mib:.1} MiB")?;
        write!(f, "; another client waits up to {:.0} ms", longest_wait_seconds * 1000.0)?;
        if let Some((cpu_seconds, grown_bytes)) = cpu_seconds.zip(*grown_bytes) {
            write!(f, "; server: {cpu_seconds:.2} s CPU, {} MiB more memory", grown_bytes >> 20)?;
        }
        Ok(())
    }
}

/// A connection and its presences.
struct PresenceMember {
    stream: mio::net::TcpStream,
    /// The start of an incomplete message.
    received: Vec<u8>,
    view: SeenMembers,
}

impl PresenceLoad {
    /// Runs until each member sees all others, and then until no more messages arrive. The connections are opened
    /// before the measurement.
    pub fn run(&self, target: &Target) -> io::Result<PresenceResult> {
        let (streams, mut outsiders) = (target.open(&self.path, self.members)?, target.open(&self.path, 2)?);
        phoenix::join(&mut outsiders, |_| OTHER_TOPIC.into())?;
        let usage = || target.pid.map(|pid| Ok::<_, Error>((Usage::of(pid)?.ran, peak_bytes(pid)?))).transpose();
        let (before, (running, has_ended)) = (usage()?, channel());
        let waits = thread::spawn(move || longest_wait(outsiders, &has_ended));
        let converged = self.converge(streams);
        drop(running);
        let longest_wait = waits.join().map_err(|_| Error::other("the client outside the topic has panicked"))?;
        let ((run, time), usages) = (converged?, usage()?.zip(before));
        Ok(PresenceResult {
            members: self.members,
            seconds: time.as_secs_f64(),
            cpu_seconds: usages.map(|((now, _), (before, _))| now.saturating_sub(before).as_secs_f64()),
            grown_bytes: usages.map(|((_, now), (_, before))| now.saturating_sub(before)),
            longest_wait_seconds: longest_wait?.as_secs_f64(),
            messages: run.messages,
            bytes: run.bytes,
        })
    }

    /// Joins and receives. Also returns how long it took until each member saw all others.
    fn converge(&self, mut streams: Vec<TcpStream>) -> io::Result<(PresenceRun, Duration)> {
        let joins: Vec<_> = (0..self.members).map(join_frame).collect();
        let since = Instant::now();
        for (stream, join) in streams.iter_mut().zip(&joins) {
            stream.write_all(join)?;
        }
        let mut run = PresenceRun::of(streams)?;
        let mut finished = None;
        loop {
            if finished.is_none() && run.complete == self.members {
                finished = Some(since.elapsed());
            }
            let wait = if finished.is_some() { SILENCE } else { TIMEOUT };
            if !run.receive(wait)? {
                break;
            }
        }
        let time = finished.ok_or_else(|| run.unfinished())?;
        Ok((run, time))
    }
}

/// Returns the longest time that a broadcast takes to reach both clients. The first client broadcasts repeatedly, until
/// the sender of `has_ended` is dropped. The second client is needed because a server may answer the broadcasting
/// client at once, and delay all other output.
fn longest_wait(mut streams: Vec<TcpStream>, has_ended: &Receiver<()>) -> io::Result<Duration> {
    let shout = phoenix::push_frame(OTHER_TOPIC, "shout", &json!({}));
    // The timeout is generous, because a long wait should be reported as a result and not as an error.
    streams.iter().try_for_each(|stream| stream.set_read_timeout(Some(6 * TIMEOUT)))?;
    let mut longest = Duration::ZERO;
    while has_ended.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
        let sent_at = Instant::now();
        streams[0].write_all(&shout)?;
        streams.iter_mut().try_for_each(|stream| read_server_frame(stream).map(drop))?;
        longest = longest.max(sent_at.elapsed());
    }
    Ok(longest)
}

struct PresenceRun {
    poll: Poll,
    events: Events,
    members: Vec<PresenceMember>,
    chunk: Vec<u8>,
    payloads: Payloads,
    /// The number of members that see all others.
    complete: usize,
    messages: u64,
    bytes: u64,
}

impl PresenceRun {
    fn of(streams: Vec<TcpStream>) -> io::Result<Self> {
        let poll = Poll::new()?;
        let all = streams.len();
        let member = |(index, stream): (usize, TcpStream)| {
            stream.set_nonblocking(true)?;
            let mut stream = mio::net::TcpStream::from_std(stream);
            poll.registry().register(&mut stream, Token(index), Interest::READABLE)?;
            Ok(PresenceMember { stream, received: Vec::new(), view: SeenMembers::of(all) })
        };
        let members = streams.into_iter().enumerate().map(member).collect::<io::Result<_>>()?;
        let (events, chunk) = (Events::with_capacity(1024), vec![0; CHUNK_BYTES]);
        Ok(Self { poll, events, members, chunk, payloads: Payloads::default(), complete: 0, messages: 0, bytes: 0 })
    }

    /// Receives what arrives within `wait`. Returns whether anything arrived.
    fn receive(&mut self, wait: Duration) -> io::Result<bool> {
        self.poll.poll(&mut self.events, Some(wait))?;
        for event in self.events.iter().filter(|event| event.is_readable()) {
            let member = &mut self.members[event.token().0];
            let was_complete = member.view.is_complete();
            loop {
                match member.stream.read(&mut self.chunk) {
                    Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                    Ok(received) => {
                        self.bytes += received as u64;
                        self.messages += member.take_messages(&self.chunk[..received], &mut self.payloads)?;
                    }
                    Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                    Err(error) => return Err(error),
                }
            }
            self.complete += usize::from(!was_complete && member.view.is_complete());
        }
        Ok(!self.events.is_empty())
    }

    fn unfinished(&self) -> Error {
        let fewest = self.members.iter().map(|member| member.view.count).min().unwrap_or(0);
        let all = self.members.len();
        let text = format!("{} of {all} see all, one only {fewest}, then nothing happened", self.complete);
        Error::new(ErrorKind::TimedOut, text)
    }
}

impl PresenceMember {
    /// Processes all messages that `input` completes, and returns how many there were.
    fn take_messages(&mut self, input: &[u8], payloads: &mut Payloads) -> io::Result<u64> {
        let mut received = std::mem::take(&mut self.received);
        let input = if received.is_empty() {
            input
        } else {
            received.extend_from_slice(input);
            &received
        };
        let (mut used, mut messages) = (0, 0);
        while let Some(len) = server_frame_len(&input[used..]) {
            let Some(frame) = input.get(used..used + len) else { break };
            self.view.apply(&frame[server_header_len(frame[1])..], payloads)?;
            used += len;
            messages += 1;
        }
        // Keeps the old buffer only while its message is incomplete. Otherwise each member would keep as much memory as
        // a whole presence list takes.
        self.received = if used == 0 && !received.is_empty() { received } else { input[used..].to_vec() };
        Ok(messages)
    }
}

/// The frame that joins the topic. Each member has a different `join_ref`, as real clients have after they reconnect.
fn join_frame(member: usize) -> Vec<u8> {
    let join_ref = (member + 1).to_string();
    let message = json!([join_ref, join_ref, TOPIC, "phx_join", { "user": format!("member-{member:04}") }]);
    client_frame(Opcode::Text, message.to_string().as_bytes())
}

/// A cache of recently parsed payloads, with the members that each adds to the presence list. The key is the payload's
/// length.
#[derive(Default)]
struct Payloads {
    known: HashMap<usize, (Vec<u8>, MemberNumbers)>,
    bytes: usize,
}

impl Payloads {
    fn members(
        &mut self,
        payload: &[u8],
        parse: impl FnOnce() -> io::Result<MemberNumbers>,
    ) -> io::Result<&MemberNumbers> {
        if self.known.get(&payload.len()).is_none_or(|(known, _)| known != payload) {
            if self.bytes > MAX_KNOWN_BYTES {
                *self = Self::default();
            }
            self.bytes += payload.len();
            self.known.insert(payload.len(), (payload.to_vec(), parse()?));
        }
        Ok(&self.known[&payload.len()].1)
    }
}

/// The presences that a member has seen, by number. Nobody leaves in this load.
struct SeenMembers {
    seen: Vec<bool>,
    count: usize,
}

impl SeenMembers {
    fn of(members: usize) -> Self {
        Self { seen: vec![false; members], count: 0 }
    }

    fn is_complete(&self) -> bool {
        self.count == self.seen.len()
    }

    fn apply(&mut self, message: &[u8], payloads: &mut Payloads) -> io::Result<()> {
        let text = || String::from_utf8_lossy(message);
        let unexpected = || Error::new(ErrorKind::InvalidData, format!("unexpected message: {:.200}", text()));
        let (head, payload) = message.split_at(message.iter().position(|byte| *byte == b'{').ok_or_else(unexpected)?);
        let payload = payload.strip_suffix(b"]").ok_or_else(unexpected)?;
        if head.ends_with(br#","presence_diff","#) {
            let parse = || match serde_json::from_slice::<Diff>(payload)? {
                Diff { joins, leaves } if leaves.0.is_empty() => Ok(joins),
                _ => Err(unexpected()),
            };
            self.add(payloads.members(payload, parse)?)
        } else if head.ends_with(br#","presence_state","#) {
            self.add(payloads.members(payload, || Ok(serde_json::from_slice(payload)?))?)
        } else if head.ends_with(br#","phx_reply","#) && text().contains(r#""status":"ok""#) {
            Ok(())
        } else {
            Err(unexpected())
        }
    }

    fn add(&mut self, MemberNumbers(members): &MemberNumbers) -> io::Result<()> {
        for &member in members {
            let stranger = || Error::new(ErrorKind::InvalidData, format!("member {member} has not joined"));
            let seen = self.seen.get_mut(member).ok_or_else(stranger)?;
            self.count += usize::from(!*seen);
            *seen = true;
        }
        Ok(())
    }
}

#[derive(Deserialize)]
struct Diff {
    joins: MemberNumbers,
    leaves: MemberNumbers,
}

/// The keys of a presence object, as numbers of members.
struct MemberNumbers(Vec<usize>);

impl<'de> Deserialize<'de> for MemberNumbers {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Keys;
        impl<'de> Visitor<'de> for Keys {
            type Value = MemberNumbers;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("presences by member-NUMBER")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<MemberNumbers, A::Error> {
                let mut members = Vec::new();
                while let Some((key, IgnoredAny)) = map.next_entry::<&str, IgnoredAny>()? {
                    let number = key.strip_prefix("member-").and_then(|number| number.parse().ok());
                    members.push(number.ok_or_else(|| serde::de::Error::custom(format!("{key} is no member")))?);
                }
                Ok(MemberNumbers(members))
            }
        }
        deserializer.deserialize_map(Keys)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::frame::server_frame;

    fn said(event: &str, payload: &serde_json::Value) -> String {
        json!([null, null, TOPIC, event, payload]).to_string()
    }

    #[test]
    fn a_view_is_complete_when_all_were_seen_once() {
        let meta = json!({ "metas": [{ "status": "online", "phx_ref": "x" }] });
        let mut view = SeenMembers::of(3);
        let mut payloads = Payloads::default();
        let mut apply =
            |view: &mut SeenMembers, event, payload| view.apply(said(event, &payload).as_bytes(), &mut payloads);
        apply(&mut view, "presence_diff", json!({ "joins": { "member-0001": meta }, "leaves": {} })).unwrap();
        apply(&mut view, "presence_state", json!({ "member-0001": meta, "member-0000": meta })).unwrap();
        apply(&mut view, "phx_reply", json!({ "status": "ok", "response": {} })).unwrap();
        assert_eq!((view.count, view.is_complete()), (2, false));
        apply(&mut view, "presence_diff", json!({ "joins": { "member-0002": meta }, "leaves": {} })).unwrap();
        assert!(view.is_complete());
        for (event, payload) in [
            ("presence_diff", json!({ "joins": { "member-0003": meta }, "leaves": {} })),
            ("presence_diff", json!({ "joins": {}, "leaves": { "member-0002": meta } })),
            ("presence_state", json!({ "somebody": meta })),
            ("phx_reply", json!({ "status": "error", "response": {} })),
            ("shout", json!({})),
        ] {
            assert!(apply(&mut view, event, payload).is_err(), "{event}");
        }
    }

    #[test]
    fn messages_are_taken_whole_however_they_come() {
        let text = |member| {
            let joins = json!({ format!("member-{member:04}"): { "metas": [] } });
            said("presence_diff", &json!({ "joins": joins, "leaves": {} }))
        };
        let frames: Vec<_> = (0..300).flat_map(|member| server_frame(Opcode::Text, text(member).as_bytes())).collect();
        let (listener, mut messages) = (std::net::TcpListener::bind("127.0.0.1:0").unwrap(), 0);
        let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let mut run = PresenceRun::of(vec![stream]).unwrap();
        let member = &mut run.members[0];
        member.view = SeenMembers::of(300);
        for piece in frames.chunks(7) {
            messages += member.take_messages(piece, &mut run.payloads).unwrap();
        }
        assert_eq!((messages, member.view.count, member.received.len()), (300, 300, 0));
    }
}
