//! Tests what a channel with history requests when it joins, and which positions it accepts. The requests are compared
//! as text, because the server reads them (`docs/protocol.md`).

use super::*;
use crate::history::HistoryOptions;

/// A channel with history that is about to be joined.
fn joining_with_history(options: HistoryOptions) -> TestClient {
    let mut client = TestClient::open();
    client.session.add(1, "room:1".into());
    client.session.set_history(1, Some(options));
    client.session.join(1, "join", 10 * SECOND, client.now);
    client.record_actions();
    client
}

/// A client with a joined channel that has got its starting position from the server.
fn joined_with_history() -> TestClient {
    let mut client = joining_with_history(HistoryOptions::default());
    client.receive(r#"["1","1","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.receive(r#"["1",null,"room:1","phx_history",{"state":"new","missed":0,"at":"@a.1","self":"me"}]"#);
    client.expect(&[r#"> 1 1 room:1 phx_join {"phx_history":{}}"#, "join: {}", "1 New { missed: 0 } at @a.1"]);
    client
}

/// Reconnects, and returns what the next join requests.
#[track_caller]
fn rejoin(client: &mut TestClient) -> String {
    client.lose_connection(CloseCode::GOING_AWAY);
    client.advance_clock(10 * SECOND);
    client.actions.clear();
    client.open_connection();
    let [join] = &std::mem::take(&mut client.actions)[..] else { panic!("one join") };
    join.split_once(" phx_join ").unwrap().1.to_owned()
}

#[test]
fn a_join_requests_what_the_application_wants() {
    let options = HistoryOptions::default();
    for (options, asked) in [
        (options.clone(), r#"{"phx_history":{}}"#),
        (options.clone().with_last(20), r#"{"phx_history":{"last":20}}"#),
        (options.with_since("@a.9"), r#"{"phx_history":{"at":"@a.9"}}"#),
    ] {
        joining_with_history(options).expect(&[&format!("> 1 1 room:1 phx_join {asked}")]);
    }
}

#[test]
fn a_topic_without_a_history_takes_no_position_of_other_topics() {
    let mut client = joined_with_history();
    client.receive(r#"["1",null,"room:1","phx_history",{"state":"gap","missed":0,"at":"none","kept":false}]"#);
    client.expect(&["1 Gap { missed: 0 } at none", "1 NotKept at none"]);
    client.session.handle_heartbeat_response(&Payload::Json(serde_json::from_str(r#"{"at":"@a.6"}"#).unwrap()));
    assert_eq!(rejoin(&mut client), r#"{"phx_history":{"at":"none","self":"me"}}"#);
}

#[test]
fn the_rest_of_the_join_payload_stays_unchanged() {
    let cursor = || HistoryCursor::new(HistoryOptions::default());
    for (payload, asked) in [
        (r"{}", r#"{"phx_history":{}}"#),
        (r"{ }", r#"{"phx_history":{} }"#),
        (r#"{"b":1.50,"a":{}}"#, r#"{"phx_history":{},"b":1.50,"a":{}}"#),
        (r"[1]", r"[1]"),
    ] {
        let payload = Payload::Json(serde_json::from_str(payload).unwrap());
        assert_eq!(cursor().begin(payload).as_json(), Some(asked));
    }
    assert!(cursor().begin(Payload::Binary(vec![1].into())).is_binary());
}

#[test]
fn a_rejoin_sends_the_newest_position() {
    for (frame, heard, at) in [
        (r#"[null,"@a.2","room:1","said",{}]"#, Some(1), "@a.2"),
        // Events without a position and events of another topic do not move the channel's position.
        (r#"[null,null,"room:1","presence_diff",{}]"#, Some(1), "@a.1"),
        (r#"[null,"@a.2","room:2","said",{}]"#, None, "@a.1"),
        // A binary message cannot carry a position, so the server sends the position in a `phx_history` after it.
        (r#"[null,null,"room:1","phx_history",{"at":"@a.3"}]"#, None, "@a.3"),
        (r#"[null,null,"room:1","phx_history",{"state":"gap","at":"@a.4"}]"#, None, "@a.4"),
        (r#"["0",null,"room:1","phx_history",{"state":"new","at":"@a.5"}]"#, None, "@a.1"),
    ] {
        let mut client = joined_with_history();
        assert_eq!(client.receive(frame), heard, "{frame}");
        assert_eq!(rejoin(&mut client), format!(r#"{{"phx_history":{{"at":"{at}","self":"me"}}}}"#), "{frame}");
    }
}

#[test]
fn a_heartbeat_moves_channels_that_know_their_position() {
    let mut client = joined_with_history();
    // A second channel is joined, but has not got its starting position from the server.
    client.session.add(2, "room:2".into());
    client.session.set_history(2, Some(HistoryOptions::default()));
    client.session.join(2, "join", 10 * SECOND, client.now);
    client.record_actions();
    client.receive(r#"["2","2","room:2","phx_reply",{"response":{},"status":"ok"}]"#);
    client.advance_clock(30 * SECOND);
    client.actions.clear();
    client.receive(r#"[null,"3","phoenix","phx_reply",{"response":{"at":"@a.7"},"status":"ok"}]"#);
    client.expect(&["1 at @a.7"]);
    // A server without history sends no position in its reply to a heartbeat.
    client.advance_clock(30 * SECOND);
    client.actions.clear();
    client.receive(r#"[null,"4","phoenix","phx_reply",{"response":{},"status":"ok"}]"#);
    client.expect(&[]);
    // While the channel rejoins, the reply to a heartbeat must not move its position. The join has to ask for the
    // messages after the old position.
    client.receive(r#"["1","1","room:1","phx_error",{}]"#);
    client.session.ping("ping");
    client.record_actions();
    client.actions.clear();
    client.receive(r#"[null,"5","phoenix","phx_reply",{"response":{"at":"@a.8"},"status":"ok"}]"#);
    client.advance_clock(SECOND);
    client.expect(&[r#"ping: {"at":"@a.8"}"#, r#"> 6 6 room:1 phx_join {"phx_history":{"at":"@a.7","self":"me"}}"#]);
}

#[test]
fn messages_of_an_earlier_join_are_dropped_because_they_arrive_again() {
    let mut client = joined_with_history();
    client.receive(r#"["1","1","room:1","phx_error",{}]"#);
    client.advance_clock(SECOND);
    assert_eq!(client.receive(r#"[null,"@a.2","room:1","said",{}]"#), None);
    client.receive(r#"["2","2","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.actions.clear();
    client.receive(r#"["2",null,"room:1","phx_history",{"state":"recovered","missed":1,"at":"@a.1","self":"me"}]"#);
    client.expect(&["1 Recovered { missed: 1 } at @a.1"]);
    assert_eq!(client.receive(r#"[null,"@a.2","room:1","said",{}]"#), Some(1));
}

#[test]
fn a_channel_without_options_sends_a_position_only_once_it_has_one() {
    let mut client = TestClient::open();
    client.joined(1, "room:1");
    assert_eq!(client.receive(r#"[null,"7","room:1","said",{}]"#), Some(1), "another server's ref is no position");
    client.session.handle_heartbeat_response(&Payload::Json(serde_json::from_str(r#"{"at":"@a.6"}"#).unwrap()));
    assert_eq!(rejoin(&mut client), "{}");

    // The first join gave no position, so the channel may have missed messages.
    client.receive(r#"["2","2","room:1","phx_reply",{"response":{},"status":"ok"}]"#);
    client.actions.clear();
    client.receive(r#"["2",null,"room:1","phx_history",{"state":"new","missed":0,"at":"@a.7","self":"me"}]"#);
    client.expect(&["1 Gap { missed: 0 } at @a.7"]);
    assert_eq!(client.receive(r#"[null,"@a.8","room:1","said",{}]"#), Some(1));
    assert_eq!(rejoin(&mut client), r#"{"phx_history":{"at":"@a.8","self":"me"}}"#);
}

#[test]
fn a_channel_without_history_ignores_positions() {
    let mut client = TestClient::open();
    client.joined(1, "room:1");
    client.session.set_history(1, None);
    assert_eq!(client.receive(r#"["1",null,"room:1","phx_history",{"state":"gap","at":"@a.1"}]"#), None);
    assert_eq!(client.receive(r#"[null,"@a.2","room:1","said",{}]"#), Some(1));
    client.expect(&[]);
    assert_eq!(rejoin(&mut client), "{}");
}
