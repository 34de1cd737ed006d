//! Tests the session as a client whose server, network and clock are played by the test. The expected lines are its
//! actions in order: `> 1 2 room:1 say {}` is a message with join ref 1 and ref 2. Each row of
//! `conformance/protocols/rows/clients.tsv` needs a test with its id in the name, such as `cl_j5`.

mod history;
mod simulation;

use serde_json::json;
use wingbeat_phoenix::{ClientSerializer, IntoPayload, V2Json};

use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// A client's session, its clock, and a line for each action that the session has returned.
struct TestClient {
    session: ProtocolSession<&'static str>,
    now: Instant,
    actions: Vec<String>,
}

impl TestClient {
    fn with(policy: SessionPolicy, fallback: Option<Fallback>) -> Self {
        let mut client = Self {
            session: ProtocolSession::new(policy, 7, false, fallback),
            now: Instant::now(),
            actions: Vec::new(),
        };
        client.session.connect(client.now);
        client.record_actions();
        client
    }

    /// A client with an open connection, whose delays have no jitter.
    fn open() -> Self {
        let mut client = Self::with(policy(), None);
        client.open_connection();
        client.actions.clear();
        client
    }

    fn open_connection(&mut self) {
        self.session.handle_open(true, self.now);
        self.record_actions();
    }

    fn lose_connection(&mut self, code: CloseCode) {
        self.session.handle_closed(code, self.now);
        self.record_actions();
    }

    fn join(&mut self, channel: ChannelId, topic: &str) {
        self.session.add(channel, topic.into());
        self.session.join(channel, "join", 10 * SECOND, self.now);
        self.record_actions();
    }

    /// Joins successfully, and returns the join ref: the session's next ref.
    fn joined(&mut self, channel: ChannelId, topic: &str) -> u64 {
        self.join(channel, topic);
        let join_ref = self.session.join_ref(channel).unwrap();
        self.receive(&format!(
            r#"["{join_ref}","{join_ref}","{topic}","phx_reply",{{"response":{{}},"status":"ok"}}]"#
        ));
        self.actions.clear();
        join_ref
    }

    fn push(&mut self, channel: ChannelId, event: &str) {
        let payload = json!({ "n": 1 }).into_payload().unwrap();
        self.session.push(
            channel,
            PushMessage { event: event.into(), payload, timeout: 10 * SECOND },
            "push",
            self.now,
        );
        self.record_actions();
    }

    fn receive(&mut self, frame: &str) -> Option<ChannelId> {
        let mut scratch = Vec::new();
        let heard = self.session.handle_message(&V2Json.read_text(frame, &mut scratch).unwrap(), self.now);
        self.record_actions();
        heard
    }

    /// Advances the clock, one deadline at a time.
    fn advance_clock(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(deadline) = self.session.next_deadline().filter(|deadline| *deadline <= end) {
            self.now = self.now.max(deadline);
            self.session.handle_due(self.now);
            self.record_actions();
        }
        self.now = end;
    }

    fn record_actions(&mut self) {
        while let Some(action) = self.session.take_action() {
            let line = match action {
                SessionAction::Connect { by_long_poll } => {
                    self.session.handle_dialing(self.now);
                    if by_long_poll { "poll" } else { "connect" }.to_owned()
                }
                SessionAction::Close(code, reason) => format!("close {code} {reason}"),
                SessionAction::HangUp(code, reason) => format!("hang up {code} {reason}"),
                SessionAction::Release => "release".to_owned(),
                SessionAction::RequestCredentials(_) | SessionAction::RequestRenewal(_) => "credentials".to_owned(),
                SessionAction::Report(error) => error.to_string(),
                SessionAction::Send(OutgoingMessage { join_ref, message_ref, topic, event, payload }) => {
                    format!("> {} {message_ref} {topic} {event} {}", join_ref.unwrap_or(0), payload.as_json().unwrap())
                }
                SessionAction::RequestPayload { channel, join } => {
                    self.session.handle_join_payload(channel, join, Ok(Payload::empty()), self.now);
                    continue;
                }
                SessionAction::Answer(who, Ok(response)) => format!("{who}: {}", response.as_json().unwrap()),
                SessionAction::Answer(who, Err(error)) => format!("{who}: {error}"),
                SessionAction::Errored(channel, error) => format!("{channel} errored: {error}"),
                SessionAction::Closed(channel) => format!("{channel} closed"),
                SessionAction::HistoryMoved { channel, at, state: Some(state) } => {
                    format!("{channel} {state:?} at {at}")
                }
                SessionAction::HistoryMoved { channel, at, state: None } => format!("{channel} at {at}"),
                SessionAction::Joined(..) | SessionAction::Dismissed(..) | SessionAction::CancelCredentials => {
                    continue;
                }
            };
            self.actions.push(line);
        }
    }

    #[track_caller]
    fn expect(&mut self, lines: &[&str]) {
        assert_eq!(std::mem::take(&mut self.actions), lines);
    }
}

fn policy() -> SessionPolicy {
    SessionPolicy {
        catches_up: true,
        can_renew: false,
        timeout: 10 * SECOND,
        heartbeat_interval: 30 * SECOND,
        heartbeat_timeout: 30 * SECOND,
        reconnect: Delays::reconnect().with_jitter(0.0),
        rejoin: Delays::rejoin().with_jitter(0.0),
        max_buffered_pushes: 2,
        min_grace: Duration::ZERO,
    }
}

#[test]
fn cl_j1_reconnect_delays_grow_until_a_connection_lasts() {
    let mut client = TestClient::with(policy(), None);
    client.expect(&["connect"]);
    for delay in [250, 750, 1500, 3000, 6000, 6000] {
        client.lose_connection(CloseCode::ABNORMAL);
        client.advance_clock(Duration::from_millis(delay - 1));
        client.expect(&[]);
        client.advance_clock(Duration::from_millis(1));
        client.expect(&["connect"]);
    }
    client.open_connection();
    client.advance_clock(5 * SECOND);
    client.lose_connection(CloseCode::GOING_AWAY);
    client.advance_clock(Duration::from_millis(250));
    client.expect(&["connect"]);
}

#[test]
fn cl_j2_reconnects_after_every_close_that_it_did_not_request() {
    let own = CloseCode::new(3410).unwrap();
    for code in [CloseCode::NORMAL, CloseCode::GOING_AWAY, CloseCode::NO_STATUS, CloseCode::ABNORMAL, own] {
        let mut client = TestClient::open();
        client.joined(1, "room:1");
        client.lose_connection(code);
        client.advance_clock(Duration::from_millis(250));
        client.open_connection();
        client.expect(&["1 errored: the connection was closed", "connect", "> 2 2 room:1 phx_join {}"]);
        client.session.disconnect(CloseCode::NORMAL, String::new(), client.now);
        client.lose_connection(code);
        client.advance_clock(3600 * SECOND);
        client.expect(&["close 1000 ", "1 errored: the connection was closed"]);
    }
}

#[test]
fn cl_j3_rejoin_delays_grow_until_a_join_lasts() {
    let mut client = TestClient::open();
    client.join(1, "room:1");
    client.expect(&["> 1 1 room:1 phx_join {}"]);
    for (join, delay) in [(1, 1), (2, 2), (3, 5), (4, 10), (5, 10)] {
        client.receive(&format!(
            r#"["{join}","{join}","room:1","phx_reply",{{"response":{{"reason":"no"}},"status":"error"}}]"#
        ));
        // Ignore the actions for the refusal. They differ between the rounds, because only the first refusal answers
        // the call of `join`.
        client.actions.clear();
        client.advance_clock(delay * SECOND - Duration::from_millis(1));
        client.expect(&[]);
        client.advance_clock(Duration::from_millis(1));
        client.expect(&[&format!("> {0} {0} room:1 phx_join {{}}", join + 1)]);
    }
    client.receive(r#"["6","6","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.advance_clock(5 * SECOND);
    client.expect(&["> 0 7 phoenix heartbeat {}"]);
    client.receive(r#"["6","6","room:1","phx_error",{"reason":"channel_crash"}]"#);
    client.expect(&[r#"1 errored: the channel ended on the server: {"reason":"channel_crash"}"#]);
    client.advance_clock(SECOND);
    client.expect(&["> 8 8 room:1 phx_join {}"]);
}

#[test]
fn cl_j4_all_channels_rejoin_at_once_when_the_connection_opens() {
    let mut client = TestClient::open();
    client.joined(1, "room:1");
    client.joined(2, "room:2");
    client.lose_connection(CloseCode::GOING_AWAY);
    client.advance_clock(Duration::from_millis(250));
    client.actions.clear();
    client.open_connection();
    client.expect(&["> 3 3 room:1 phx_join {}", "> 4 4 room:2 phx_join {}"]);
}

#[test]
fn a_join_made_offline_is_sent_once() {
    let mut client = TestClient::with(policy(), None);
    client.join(1, "room:1");
    client.expect(&["connect"]);
    client.open_connection();
    client.expect(&["> 1 1 room:1 phx_join {}"]);
}

#[test]
fn cl_j5_the_client_disconnects_if_a_heartbeat_gets_no_reply() {
    let mut client = TestClient::open();
    client.joined(1, "room:1");
    client.advance_clock(30 * SECOND);
    client.expect(&["> 0 2 phoenix heartbeat {}"]);
    client.advance_clock(29 * SECOND);
    client.receive(r#"[null,"2","phoenix","phx_reply",{"response":{},"status":"ok"}]"#);
    client.advance_clock(30 * SECOND);
    client.expect(&["> 0 3 phoenix heartbeat {}"]);
    // Any message shows that the server is alive, but only until the next heartbeat is overdue.
    client.session.note_heard(client.now);
    client.advance_clock(30 * SECOND);
    client.expect(&["> 0 4 phoenix heartbeat {}"]);
    client.advance_clock(30 * SECOND);
    client.expect(&["hang up 1000 heartbeat timeout", "1 errored: the server did not answer a heartbeat"]);
    client.advance_clock(Duration::from_millis(250));
    client.expect(&["connect"]);
}

#[test]
fn cl_j6_a_push_without_an_answer_times_out() {
    let mut client = TestClient::open();
    client.joined(1, "room:1");
    client.push(1, "say");
    client.expect(&[r#"> 1 2 room:1 say {"n":1}"#]);
    client.advance_clock(10 * SECOND);
    client.expect(&["> 0 3 phoenix heartbeat {}", "push: the server did not answer in time"]);
    client.receive(r#"["1","2","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.expect(&[]);
}

#[test]
fn cl_j7_pushes_wait_for_the_join_up_to_a_limit() {
    let mut client = TestClient::open();
    client.push(1, "say");
    client.session.add(1, "room:1".into());
    client.push(1, "say");
    client.expect(&["push: the channel is closed", "push: the channel was not joined: call join before push"]);
    client.join(1, "room:1");
    for event in ["a", "b", "c"] {
        client.push(1, event);
    }
    client.expect(&["> 1 1 room:1 phx_join {}", "push: the send buffer is full"]);
    client.receive(r#"["1","1","room:1","phx_reply",{"response":{"a":1},"status":"ok"}]"#);
    client.expect(&[r#"> 1 2 room:1 a {"n":1}"#, r#"> 1 3 room:1 b {"n":1}"#, r#"join: {"a":1}"#]);
}

#[test]
fn cl_j8_pushes_that_have_timed_out_are_not_sent() {
    let mut client = TestClient::open();
    client.join(1, "room:1");
    client.push(1, "late");
    client.advance_clock(9 * SECOND);
    client.push(1, "soon");
    client.actions.clear();
    // The join times out at the same moment: the client leaves, and joins again a second later.
    client.advance_clock(SECOND);
    client.expect(&[
        "> 1 4 room:1 phx_leave {}",
        "> 0 5 phoenix heartbeat {}",
        "join: the server did not answer in time",
        "push: the server did not answer in time",
    ]);
    client.receive(r#"["1","1","room:1","phx_close",{}]"#);
    client.advance_clock(SECOND);
    client.expect(&["> 6 6 room:1 phx_join {}"]);
    client.receive(r#"["1","1","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.expect(&[]);
    client.receive(r#"["6","6","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.expect(&[r#"> 6 3 room:1 soon {"n":1}"#]);
}

#[test]
fn cl_j10_messages_of_an_earlier_join_are_dropped() {
    let mut client = TestClient::open();
    client.joined(1, "room:1");
    client.receive(r#"["1","1","room:1","phx_error",{}]"#);
    client.advance_clock(SECOND);
    client.receive(r#"["2","2","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.actions.clear();
    for (frame, heard) in [
        (r#"["1",null,"room:1","new",{}]"#, None),
        (r#"["2",null,"room:1","new",{}]"#, Some(1)),
        (r#"[null,null,"room:1","new",{}]"#, Some(1)),
        (r#"[null,null,"room:2","new",{}]"#, None),
        (r#"["x",null,"room:1","new",{}]"#, None),
        (r#"["1","1","room:1","phx_close",{}]"#, None),
        (r#"["1","1","room:1","phx_error",{}]"#, None),
    ] {
        assert_eq!(client.receive(frame), heard, "{frame}");
    }
    client.expect(&[]);
    client.receive(r#"["2","2","room:1","phx_close",{}]"#);
    client.expect(&["1 closed"]);
}

#[test]
fn cl_j11_a_topic_can_be_joined_again_right_after_a_leave() {
    let mut client = TestClient::open();
    client.joined(1, "room:1");
    client.session.leave(1, None, 10 * SECOND, client.now);
    client.join(2, "room:1");
    client.expect(&["> 1 2 room:1 phx_leave {}", "> 3 3 room:1 phx_join {}"]);
    assert_eq!(client.receive(r#"[null,null,"room:1","new",{}]"#), Some(2));
    client.receive(r#"["1","2","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.receive(r#"["1","1","room:1","phx_close",{}]"#);
    client.receive(r#"["3","3","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.expect(&["1 closed", "join: {}"]);
}

/// Version 1 has no join refs: the message that ends a channel carries the join ref as its ref.
#[test]
fn cl_j11_in_version_1_a_late_close_of_the_first_does_not_end_the_second() {
    let mut client = TestClient::open();
    client.joined(1, "room:1");
    client.session.leave(1, None, 10 * SECOND, client.now);
    client.join(2, "room:1");
    client.receive(r#"[null,"3","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.receive(r#"[null,"1","room:1","phx_close",{}]"#);
    client.actions.clear();
    client.push(2, "say");
    client.expect(&[r#"> 3 4 room:1 say {"n":1}"#]);
}

#[test]
fn leaving_waits_for_the_server_and_ends_waiting_calls() {
    let mut client = TestClient::open();
    client.joined(1, "room:1");
    client.push(1, "say");
    client.session.leave(1, Some("leave"), 10 * SECOND, client.now);
    client.push(1, "more");
    client.expect(&[r#"> 1 2 room:1 say {"n":1}"#, "> 1 3 room:1 phx_leave {}", "push: the channel is closed"]);
    assert_eq!(client.receive(r#"["1",null,"room:1","new",{}]"#), None);
    client.receive(r#"["1","3","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.expect(&["push: the channel is closed", "1 closed", "leave: {}"]);
    assert_eq!(client.session.timers.len(), 1, "only the heartbeat is left");
}

/// Applications write `Duration::MAX` for "never".
#[test]
fn the_longest_durations_never_end() {
    let never = || Delays::new([Duration::MAX]);
    let policy = SessionPolicy { heartbeat_timeout: Duration::MAX, reconnect: never(), rejoin: never(), ..policy() };
    let mut client = TestClient::with(policy, Some(Fallback::new(Duration::MAX)));
    client.open_connection();
    client.session.add(1, "room:1".into());
    client.session.join(1, "join", Duration::MAX, client.now);
    client.record_actions();
    let message = PushMessage { event: "say".into(), payload: Payload::empty(), timeout: Duration::MAX };
    client.session.push(1, message, "push", client.now);
    client.advance_clock(3600 * SECOND);
    client.expect(&["connect", "> 0 1 phoenix heartbeat {}", "> 2 2 room:1 phx_join {}", "> 0 4 phoenix heartbeat {}"]);
    client.receive(r#"["2","2","room:1","phx_reply",{"response":{},"status":"error"}]"#);
    client.joined(2, "room:2");
    client.session.leave(2, Some("leave"), Duration::MAX, client.now);
    client.lose_connection(CloseCode::ABNORMAL);
    client.actions.clear();
    client.advance_clock(3600 * SECOND);
    client.expect(&[]);
    // On Windows, an `Instant` can represent some of these times, so a deadline may exist, but only in the far future.
    assert!(client.session.next_deadline().is_none_or(|deadline| deadline - client.now > Duration::MAX / 4));
}

#[test]
fn a_heartbeat_interval_of_the_longest_duration_sends_none() {
    let mut client = TestClient::with(SessionPolicy { heartbeat_interval: Duration::MAX, ..policy() }, None);
    client.open_connection();
    client.expect(&["connect"]);
    assert_eq!(client.session.next_deadline(), None);
}

#[test]
fn messages_on_a_lost_connection_fail_at_once() {
    let mut client = TestClient::open();
    client.joined(1, "room:1");
    client.push(1, "say");
    client.session.ping("ping");
    client.record_actions();
    client.actions.clear();
    client.lose_connection(CloseCode::ABNORMAL);
    client.push(1, "later");
    client.expect(&[
        "push: the connection or the channel was lost before an answer came",
        "1 errored: the connection was closed",
        "ping: the connection or the channel was lost before an answer came",
    ]);
    client.advance_clock(SECOND);
    client.open_connection();
    client.receive(r#"["5","5","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.expect(&["connect", "> 5 5 room:1 phx_join {}", r#"> 5 4 room:1 later {"n":1}"#]);
}

#[test]
fn disconnecting_waits_for_the_connection_and_can_be_undone() {
    let mut client = TestClient::open();
    client.session.disconnect(CloseCode::NORMAL, "bye".into(), client.now);
    client.record_actions();
    client.expect(&["close 1000 bye"]);
    assert!(!client.session.is_idle());
    client.advance_clock(60 * SECOND);
    assert!(!client.session.is_idle(), "the connection knows best when it is over");
    client.lose_connection(CloseCode::NORMAL);
    client.expect(&[]);
    assert!(client.session.is_idle());
    client.session.connect(client.now);
    client.open_connection();
    client.session.disconnect(CloseCode::NORMAL, String::new(), client.now);
    client.session.connect(client.now);
    client.record_actions();
    client.expect(&["connect", "close 1000 ", "release", "connect"]);
    client.advance_clock(SECOND);
    client.expect(&[]);
}

#[test]
fn disconnecting_during_a_trial_does_not_cause_a_fallback() {
    let mut client = TestClient::with(policy(), Some(Fallback::new(SECOND)));
    client.open_connection();
    client.session.disconnect(CloseCode::NORMAL, String::new(), client.now);
    client.session.connect(client.now);
    client.record_actions();
    client.expect(&["connect", "> 0 1 phoenix heartbeat {}", "close 1000 ", "release", "connect"]);
}

#[test]
fn a_websocket_that_has_worked_is_used_again_after_an_outage() {
    let mut client = TestClient::with(policy(), Some(Fallback::new(2 * SECOND)));
    // The last outage ends on a network that blocks WebSockets.
    for (failed_polls, is_blocked) in [(0, false), (1, false), (0, false), (2, true)] {
        assert!(!client.session.retry_websocket(client.now));
        client.open_connection();
        let heartbeat = client.session.refs;
        client.receive(&format!(r#"[null,"{heartbeat}","phoenix","phx_reply",{{"response":{{}},"status":"ok"}}]"#));
        client.actions.clear();
        for _ in 0..=failed_polls {
            client.lose_connection(CloseCode::ABNORMAL);
            client.session.handle_reconnect(client.now);
            client.record_actions();
            client.lose_connection(CloseCode::ABNORMAL);
            client.expect(&["connect", "poll"]);
        }
        assert!(client.session.retry_websocket(client.now));
        client.record_actions();
        client.expect(&["connect"]);
        if is_blocked {
            client.lose_connection(CloseCode::ABNORMAL);
            client.expect(&["poll"]);
            assert!(!client.session.retry_websocket(client.now));
        }
    }
}

#[test]
fn a_second_join_of_a_topic_fails_in_each_state_of_the_first_and_sends_nothing() {
    let states: [fn(&mut TestClient); 3] = [
        |client| client.join(1, "room:1"),
        |client| _ = client.joined(1, "room:1"),
        |client| {
            client.joined(1, "room:1");
            client.receive(r#"["1","1","room:1","phx_error",{}]"#);
        },
    ];
    for reach_state in states {
        let mut client = TestClient::open();
        reach_state(&mut client);
        let state = client.session.channels[&1].state;
        client.actions.clear();
        client.join(2, "room:1");
        let error = PushError::AlreadyJoined("room:1".into());
        assert!(client.actions.contains(&format!("join: {error}")), "{:?}", client.actions);
        assert!(!client.actions.iter().any(|action| action.starts_with('>')), "{:?}", client.actions);
        assert_eq!(client.session.channels[&1].state, state);
        assert_eq!(client.session.topics.get("room:1"), Some(&1));
    }
}

#[test]
fn a_topic_can_be_joined_again_after_the_server_has_closed_its_channel() {
    let mut client = TestClient::open();
    client.joined(1, "room:1");
    client.receive(r#"["1","1","room:1","phx_close",{}]"#);
    client.actions.clear();
    client.join(2, "room:1");
    client.expect(&["> 2 2 room:1 phx_join {}"]);
}

#[test]
fn cl_j18_long_poll_replaces_a_blocked_websocket_and_is_remembered() {
    let fallback = || Some(Fallback::new(2 * SECOND));
    let mut client = TestClient::with(policy(), fallback());
    // The WebSocket opens, but no message gets through.
    client.advance_clock(SECOND);
    client.open_connection();
    client.expect(&["connect", "> 0 1 phoenix heartbeat {}"]);
    client.advance_clock(2 * SECOND);
    client.expect(&["hang up 1001 ", "poll"]);
    client.open_connection();
    // The next attempt uses long poll, without trying a WebSocket.
    client.lose_connection(CloseCode::ABNORMAL);
    client.advance_clock(SECOND);
    client.expect(&["poll"]);

    let mut next = TestClient::with(policy(), fallback());
    next.lose_connection(CloseCode::ABNORMAL);
    next.expect(&["connect", "poll"]);
    // If long poll fails too, a blocked WebSocket was not the cause, so the client tries a WebSocket again.
    next.lose_connection(CloseCode::ABNORMAL);
    next.advance_clock(SECOND);
    next.expect(&["connect"]);
    next.open_connection();
    next.receive(r#"[null,"1","phoenix","phx_reply",{"response":{},"status":"ok"}]"#);
    next.advance_clock(20 * SECOND);
    next.expect(&["> 0 1 phoenix heartbeat {}"]);
    // A WebSocket that has worked once is tried again after any loss.
    next.lose_connection(CloseCode::ABNORMAL);
    next.advance_clock(Duration::from_millis(250));
    next.expect(&["connect"]);
}
