//! Simulates a client, a server with history, and a network that loses messages. In each schedule, the client must
//! receive each message once and in order, or a gap must be reported. A seed determines the whole schedule, and a
//! failure prints it.

use serde_json::{Value, json};

use super::*;
use crate::history::HistoryOptions;

const RUNS: u64 = 1_000;
const STEPS: u32 = 300;

/// What the application has received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReceivedItem {
    Message(u64),
    /// A gap: the messages up to this number are lost.
    Gap(u64),
}

struct World {
    session: ProtocolSession<()>,
    now: Instant,
    random: SeededRandom,
    /// Whether the session has asked for a connection, which `run_actions` then opens.
    is_up: bool,
    /// The ref of the join that the server knows, if any.
    member: Option<u64>,
    /// The number of messages that were broadcast so far. Each message has its number as its position.
    latest: u64,
    /// The server's history no longer has the messages up to this number.
    dropped: u64,
    to_server: VecDeque<OutgoingMessage>,
    to_client: VecDeque<String>,
    received: Vec<ReceivedItem>,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut session = ProtocolSession::new(policy(), seed, false, None);
        let now = Instant::now();
        session.connect(now);
        session.add(1, "t".into());
        session.set_history(1, Some(HistoryOptions::default()));
        session.join(1, (), 10 * SECOND, now);
        let (to_server, to_client) = (VecDeque::new(), VecDeque::new());
        let random = SeededRandom::new(seed);
        Self {
            session,
            now,
            random,
            is_up: false,
            member: None,
            latest: 0,
            dropped: 0,
            to_server,
            to_client,
            received: Vec::new(),
        }
    }

    fn below(&mut self, end: u32) -> u32 {
        (self.random.fraction() * f64::from(end)) as u32
    }

    /// Performs one random step.
    fn step(&mut self) {
        match self.below(100) {
            0..30 => self.broadcast(),
            30..60 => self.deliver_to_client(),
            60..85 => self.deliver_to_server(),
            85..90 => self.advance_clock(Duration::from_millis(500)),
            90..93 => self.advance_clock(12 * SECOND),
            93..96 => self.cut_connection(),
            96..98 => self.crash_channel(),
            98 => self.dropped = self.latest,
            _ => self.session.ping(()),
        }
        self.run_actions();
    }

    fn run_actions(&mut self) {
        while let Some(action) = self.session.take_action() {
            match action {
                SessionAction::Connect { .. } => self.is_up = true,
                SessionAction::HangUp(..) | SessionAction::Close(..) | SessionAction::Release => self.lose_all(),
                SessionAction::Send(sent) => self.to_server.push_back(sent),
                SessionAction::RequestPayload { channel, join } => {
                    self.session.handle_join_payload(channel, join, Ok(Payload::empty()), self.now);
                }
                SessionAction::HistoryMoved { at, state: Some(HistoryState::Gap { .. }), .. } => {
                    self.received.push(ReceivedItem::Gap(at.parse().unwrap()));
                }
                _ => {}
            }
        }
        if std::mem::take(&mut self.is_up) {
            self.session.handle_open(true, self.now);
            self.run_actions();
        }
    }

    fn broadcast(&mut self) {
        self.latest += 1;
        if self.member.is_some() {
            self.send_message(self.latest);
        }
    }

    fn send_message(&mut self, n: u64) {
        self.to_client.push_back(json!([null, n.to_string(), "t", "said", { "n": n }]).to_string());
    }

    fn deliver_to_client(&mut self) {
        let Some(frame) = self.to_client.pop_front() else { return };
        let mut scratch = Vec::new();
        let incoming = V2Json.read_text(&frame, &mut scratch).unwrap();
        if self.session.handle_message(&incoming, self.now).is_some() {
            let message: Value = incoming.payload.parse().unwrap();
            self.received.push(ReceivedItem::Message(message["n"].as_u64().unwrap()));
        }
    }

    fn deliver_to_server(&mut self) {
        let Some(OutgoingMessage { message_ref, event, payload, topic, .. }) = self.to_server.pop_front() else {
            return;
        };
        let response = if *topic == *events::PHOENIX { json!({ "at": self.latest.to_string() }) } else { json!({}) };
        let reply = json!([message_ref.to_string(), message_ref.to_string(), &*topic, "phx_reply",
            { "status": "ok", "response": response }]);
        self.to_client.push_back(reply.to_string());
        match &*event {
            events::LEAVE => self.member = None,
            events::JOIN => self.handle_join(message_ref, &payload.parse().unwrap()),
            _ => {}
        }
    }

    fn handle_join(&mut self, join_ref: u64, payload: &Value) {
        self.member = Some(join_ref);
        let since = payload["phx_history"]["at"].as_str().map(|at| at.parse::<u64>().unwrap());
        let (state, at) = match since {
            None => ("new", self.latest),
            Some(at) if at < self.dropped => ("gap", self.latest),
            Some(at) => ("recovered", at),
        };
        let history = json!({ "state": state, "missed": self.latest - at, "at": at.to_string(), "self": "me" });
        self.to_client.push_back(json!([join_ref.to_string(), null, "t", "phx_history", history]).to_string());
        (at + 1..=self.latest).for_each(|n| self.send_message(n));
    }

    fn advance_clock(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(deadline) = self.session.next_deadline().filter(|deadline| *deadline <= end) {
            self.now = deadline;
            self.session.handle_due(deadline);
            self.run_actions();
        }
        self.now = end;
    }

    fn cut_connection(&mut self) {
        if self.session.state() == SocketState::Open {
            self.lose_all();
            self.session.handle_closed(CloseCode::ABNORMAL, self.now);
        }
    }

    fn lose_all(&mut self) {
        self.to_client.clear();
        self.to_server.clear();
        self.member = None;
    }

    fn crash_channel(&mut self) {
        if let Some(join_ref) = self.member.take() {
            self.to_client.push_back(json!([join_ref.to_string(), null, "t", "phx_error", {}]).to_string());
        }
    }

    /// Lets the network work until the client has received everything.
    fn settle(&mut self) {
        for _ in 0..100 {
            self.advance_clock(SECOND);
            while !(self.to_client.is_empty() && self.to_server.is_empty()) {
                self.deliver_to_server();
                self.deliver_to_client();
                self.run_actions();
            }
        }
        self.broadcast();
        self.deliver_to_client();
    }
}

#[test]
fn each_message_arrives_once_and_in_order_or_a_gap_is_reported() {
    let (mut messages, mut gaps) = (0, 0);
    for seed in 0..RUNS {
        let mut world = World::new(seed);
        (0..STEPS).for_each(|_| world.step());
        world.settle();
        assert_eq!(
            world.received.last(),
            Some(&ReceivedItem::Message(world.latest)),
            "seed {seed}: {:?}",
            world.received
        );
        for pair in world.received.windows(2) {
            let follows = match *pair {
                [ReceivedItem::Message(n) | ReceivedItem::Gap(n), ReceivedItem::Message(next)] => next == n + 1,
                [ReceivedItem::Message(n) | ReceivedItem::Gap(n), ReceivedItem::Gap(next)] => next > n,
                _ => false,
            };
            assert!(follows, "seed {seed}: {pair:?} in {:?}", world.received);
        }
        messages += world.received.len();
        gaps += world.received.iter().filter(|received| matches!(received, ReceivedItem::Gap(_))).count();
    }
    assert!(
        messages > 20 * RUNS as usize && gaps > 50,
        "{messages} messages and {gaps} gaps are too few to show anything"
    );
}
