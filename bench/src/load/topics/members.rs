//! Topics with two members each, which push broadcasts in turn. Each broadcast carries its number, and each delivery is
//! parsed: it must arrive once, at a member of its topic, with this number.

use std::io::{self, Error, ErrorKind, Read, Write};
use std::net;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use serde_json::{Value, json};

use super::{TopicMeter, TopicReport};
use crate::load::channels::SOCKET_PATH;
use crate::load::frame::{server_frame_len, server_header_len};
use crate::load::phoenix::{Answer, ask, history_topic, join_frame_with, own_topic, push_frame};
use crate::load::report::histogram;
use crate::load::target::Target;

const MEMBERS_PER_TOPIC: usize = 2;
/// The most broadcasts in flight.
const WINDOW: usize = 100;
/// Fills a payload to about 64 bytes of JSON.
const PADDING: &str = "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx";
/// The longest wait for a delivery.
const TIMEOUT: Duration = Duration::from_secs(10);
const CHUNK_BYTES: usize = 4096;

/// The features of the topics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicKind {
    /// Neither history nor presence.
    Plain,
    /// The topics have a history, and members receive positions.
    History,
    /// Members are tracked. A broadcast is the `presence_diff` that follows an update of a member's status.
    Presence,
}

impl TopicKind {
    fn topic(self, number: usize) -> String {
        match self {
            Self::Plain => own_topic(number),
            Self::History => history_topic(number),
            Self::Presence => format!("presence:{number:06}"),
        }
    }

    fn join_frame(self, member: usize) -> Vec<u8> {
        let payload = match self {
            Self::Plain => json!({}),
            Self::History => json!({ "phx_history": {} }),
            Self::Presence => json!({ "user": member.to_string() }),
        };
        join_frame_with(&self.topic(member / MEMBERS_PER_TOPIC), &payload)
    }

    /// The event after the reply to a join that completes the join.
    fn first_event(self) -> Option<&'static str> {
        match self {
            Self::Plain => None,
            Self::History => Some("phx_history"),
            Self::Presence => Some("presence_state"),
        }
    }

    /// The frame that causes the broadcast with this number.
    fn push_frame(self, topic: &str, number: u64) -> Vec<u8> {
        match self {
            Self::Plain | Self::History => push_frame(topic, "shout", &json!({ "m": PADDING, "n": number })),
            Self::Presence => push_frame(topic, "status", &json!({ "status": number })),
        }
    }

    /// The number of the broadcast that `message` delivers.
    fn number(self, message: &Value) -> Option<u64> {
        let (has_position, event, payload) = (message[1].is_string(), &message[3], &message[4]);
        match self {
            Self::Plain | Self::History => {
                let is_complete = has_position == (self == Self::History) && payload["m"] == PADDING;
                payload["n"].as_u64().filter(|_| event == "shout" && is_complete)
            }
            Self::Presence => {
                let mut joins = payload["joins"].as_object().filter(|_| event == "presence_diff")?.values();
                joins.find_map(|presence| presence["metas"][0]["status"].as_u64())
            }
        }
    }

    /// Whether `message` may arrive between deliveries: the reply to an update, or the late diff of a join.
    fn is_ignored(self, message: &Value) -> bool {
        let (event, payload) = (&message[3], &message[4]);
        let is_reply = event == "phx_reply" && payload["status"] == "ok";
        self == Self::Presence && (is_reply || (event == "presence_diff" && payload["leaves"] == json!({})))
    }
}

/// The connections of all members. The same connections can be used for several measurements.
#[derive(Debug)]
pub struct SmallTopics {
    target: Target,
    kind: TopicKind,
    poll: Poll,
    /// All members. Those of one topic are next to each other in this list.
    members: Vec<TopicMember>,
    topics: Vec<Topic>,
    /// The number of the next broadcast.
    sent: u64,
    in_flight: usize,
    latency: Histogram<u64>,
}

#[derive(Debug)]
struct TopicMember {
    stream: TcpStream,
    /// The start of an incomplete frame.
    input: Vec<u8>,
    /// The number of the broadcast that has not arrived yet.
    awaited: Option<u64>,
}

#[derive(Debug)]
struct Topic {
    name: String,
    /// The planned time of the broadcast in flight. A topic has at most one.
    planned: Option<Instant>,
}

impl SmallTopics {
    /// Connects the members of this many topics. Each joins, and pushes one broadcast as a warm-up.
    pub fn join(target: &Target, kind: TopicKind, topics: usize) -> io::Result<Self> {
        let mut streams = target.open(SOCKET_PATH, topics * MEMBERS_PER_TOPIC)?;
        let check = |index, answer: Answer| answer.check_reply(&kind.topic(index / MEMBERS_PER_TOPIC), None);
        ask(&mut streams, |index| kind.join_frame(index), check)?;
        let poll = Poll::new()?;
        let member = |(index, mut stream): (usize, net::TcpStream)| {
            if let Some(event) = kind.first_event() {
                while Answer::receive(&mut stream)?.message().unwrap_or_default()[3] != event {}
            }
            stream.set_nonblocking(true)?;
            let mut stream = TcpStream::from_std(stream);
            poll.registry().register(&mut stream, Token(index), Interest::READABLE)?;
            Ok(TopicMember { stream, input: Vec::new(), awaited: None })
        };
        let members: Vec<_> = streams.into_iter().enumerate().map(member).collect::<io::Result<_>>()?;
        let topics = (0..topics).map(|number| Topic { name: kind.topic(number), planned: None }).collect();
        let warm_up = members.len() as u64;
        let mut joined =
            Self { target: *target, kind, poll, members, topics, sent: 0, in_flight: 0, latency: histogram() };
        joined.exchange(|number| (number < warm_up).then(Instant::now))?;
        Ok(joined)
    }

    /// Measures `rate` broadcasts per second, or as many as possible. The report counts deliveries; its latency is the
    /// time from the planned start of a broadcast to its last delivery.
    pub fn broadcast(&mut self, rate: Option<f64>, duration: Duration) -> io::Result<TopicReport> {
        self.latency.clear();
        let meter = TopicMeter::start(&self.target)?;
        let (first, start) = (self.sent, Instant::now());
        self.exchange(|number| {
            let at_rate = |rate| start + Duration::from_secs_f64((number - first) as f64 / rate);
            Some(rate.map_or_else(Instant::now, at_rate))
                .filter(|&planned| number == first || planned < start + duration)
        })?;
        meter.stop((self.sent - first) * MEMBERS_PER_TOPIC as u64, &self.latency)
    }

    /// Pushes each broadcast at the time that `plan` gives for its number. Returns when the plan has ended and all
    /// broadcasts are delivered.
    fn exchange(&mut self, plan: impl Fn(u64) -> Option<Instant>) -> io::Result<()> {
        let mut events = Events::with_capacity(WINDOW * MEMBERS_PER_TOPIC);
        loop {
            let is_free = self.in_flight < WINDOW && self.topics[self.next_topic()].planned.is_none();
            let timeout = match plan(self.sent) {
                None if self.in_flight == 0 => return Ok(()),
                Some(planned) if is_free && planned <= Instant::now() => {
                    self.push(planned)?;
                    continue;
                }
                // Timeouts of `poll` have steps of a millisecond, which is too coarse for the plan.
                Some(_) if is_free => Duration::ZERO,
                _ => TIMEOUT,
            };
            match self.poll.poll(&mut events, Some(timeout)) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                polled => polled?,
            }
            if events.is_empty() && timeout == TIMEOUT {
                return Err(Error::other(format!("{} broadcasts did not reach all members", self.in_flight)));
            }
            for event in &events {
                self.receive(event.token().0)?;
            }
        }
    }

    fn next_topic(&self) -> usize {
        self.sent as usize % self.topics.len()
    }

    fn push(&mut self, planned: Instant) -> io::Result<()> {
        let (index, sender) = (self.next_topic(), self.sent as usize / self.topics.len() % MEMBERS_PER_TOPIC);
        let members = &mut self.members[index * MEMBERS_PER_TOPIC..][..MEMBERS_PER_TOPIC];
        // The write cannot block: the server has read the previous push of this connection.
        members[sender].stream.write_all(&self.kind.push_frame(&self.topics[index].name, self.sent))?;
        members.iter_mut().for_each(|member| member.awaited = Some(self.sent));
        self.topics[index].planned = Some(planned);
        self.sent += 1;
        self.in_flight += 1;
        Ok(())
    }

    fn receive(&mut self, member: usize) -> io::Result<()> {
        let index = member / MEMBERS_PER_TOPIC;
        let topic = &mut self.topics[index];
        self.members[member].receive(self.kind, &topic.name)?;
        let members = &self.members[index * MEMBERS_PER_TOPIC..][..MEMBERS_PER_TOPIC];
        if let Some(planned) = topic.planned.take_if(|_| members.iter().all(|member| member.awaited.is_none())) {
            self.latency.saturating_record(planned.elapsed().as_nanos() as u64);
            self.in_flight -= 1;
        }
        Ok(())
    }
}

impl TopicMember {
    /// Reads and checks the messages that have arrived.
    fn receive(&mut self, kind: TopicKind, topic: &str) -> io::Result<()> {
        self.read()?;
        while let Some(len) = server_frame_len(&self.input).filter(|&len| len <= self.input.len()) {
            let text = &self.input[server_header_len(self.input[1])..len];
            let message: Value = serde_json::from_slice(text).unwrap_or_default();
            let is_expected = match kind.number(&message) {
                Some(number) => self.awaited.take_if(|awaited| *awaited == number).is_some(),
                None => kind.is_ignored(&message),
            };
            if !is_expected || message[2] != topic {
                let awaited = self.awaited.map_or("nothing".into(), |number| format!("broadcast {number}"));
                let text = String::from_utf8_lossy(text);
                return Err(Error::new(ErrorKind::InvalidData, format!("expected {awaited} on {topic}, got {text}")));
            }
            self.input.drain(..len);
        }
        Ok(())
    }

    fn read(&mut self) -> io::Result<()> {
        let mut chunk = [0; CHUNK_BYTES];
        loop {
            let len = match self.stream.read(&mut chunk) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
                read => read?,
            };
            self.input.extend_from_slice(&chunk[..len]);
            if len < CHUNK_BYTES {
                return Ok(());
            }
        }
    }
}
