//! Tests which events a client gets when it reconnects with the id of its last event.

use serde_json::json;

use crate::reader::{Event, Parser, Reader};
use crate::site::Site;

fn resume(site: &Site, query: &str, id: &str) -> Reader {
    site.open_with(query, &format!("Last-Event-ID: {id}\r\n"))
}

/// The `state` in each of the next `N` events `phx_history`, one for each topic.
fn states<const N: usize>(mut reader: Reader) -> [String; N] {
    [(); N].map(|()| reader.until("phx_history").payload["state"].as_str().unwrap().to_owned())
}

fn numbers(events: impl IntoIterator<Item = Event>) -> Vec<u64> {
    events.into_iter().filter_map(|event| event.payload["n"].as_u64()).collect()
}

/// Broadcasts a marker to `log:a`, and returns the events that arrive before it.
fn catch_up(site: &Site, reader: &mut Reader) -> Vec<Event> {
    site.handle.local_broadcast("log:a", "end", json!({})).unwrap();
    std::iter::repeat_with(|| reader.next()).take_while(|event| event.event != "end").collect()
}

/// The state of a client's parser after each line of `bytes`, as if the stream had been cut there.
fn cuts(bytes: &[u8]) -> impl Iterator<Item = Parser> {
    (0..bytes.len()).filter(|at| bytes[*at] == b'\n').map(|at| {
        let mut parser = Parser::default();
        parser.feed(&bytes[..=at]);
        parser
    })
}

#[test]
fn a_cut_at_any_line_of_the_replays_loses_and_repeats_nothing() {
    const QUERY: &str = "topic=log:a&topic=log:b";
    let site = Site::start();
    let first = site.follow(QUERY).parser.last_id;
    (0..6).for_each(|n| site.say(["log:a", "log:b"][n as usize % 2], n));
    let mut reader = resume(&site, QUERY, &first);
    assert_eq!(numbers(catch_up(&site, &mut reader)), [0, 2, 4, 1, 3, 5]);
    for Parser { last_id, events, .. } in cuts(&reader.bytes) {
        let mut again = resume(&site, QUERY, if last_id.is_empty() { &first } else { &last_id });
        assert_eq!([numbers(events), numbers(catch_up(&site, &mut again))].concat(), [0, 2, 4, 1, 3, 5], "{last_id}");
    }
}

#[test]
fn a_new_client_that_has_only_the_first_reply_loses_nothing_in_any_topic() {
    const QUERY: &str = "topic=log:a&topic=log:b&last=1";
    let site = Site::start();
    (0..2).for_each(|n| site.say("log:b", n));
    let reply = site.open(QUERY).next();
    assert_eq!((&*reply.topic, &*reply.event), ("log:a", "phx_reply"));
    for (topic, n) in [("log:a", 2), ("log:a", 3), ("log:b", 4)] {
        site.say(topic, n);
    }
    assert_eq!(numbers(catch_up(&site, &mut resume(&site, QUERY, &reply.id))), [2, 3, 1, 4]);
}

#[test]
fn an_id_that_cannot_be_read_gives_a_gap_until_the_client_has_been_told() {
    const QUERY: &str = "topic=log:a&topic=log:b";
    let site = Site::start();
    let mut reader = resume(&site, QUERY, "17");
    catch_up(&site, &mut reader);
    for Parser { last_id, events, .. } in cuts(&reader.bytes).filter(|cut| !cut.events.is_empty()) {
        let is_told = |topic| events.iter().any(|it| it.topic == topic && it.payload["state"] == "gap");
        let expected = ["log:a", "log:b"].map(|topic| if is_told(topic) { "recovered" } else { "gap" });
        assert_eq!(states(resume(&site, QUERY, &last_id)), expected);
    }
}

#[test]
fn an_id_fits_other_topics_and_another_order() {
    let site = Site::start();
    let mut reader = site.follow("topic=log:a&topic=log:b&topic=news");
    site.say("log:b", 1);
    let id = reader.next().id;
    (2..5).for_each(|n| site.say(["log:a", "log:b", "log:c"][n as usize - 2], n));
    let query = "topic=log:c&topic=news&topic=log:b&topic=log:a";
    assert_eq!(states(resume(&site, query, &id)), ["new", "gap", "recovered", "recovered"]);
    assert_eq!(numbers(catch_up(&site, &mut resume(&site, query, &id))), [3, 2]);
}

#[test]
fn the_header_field_wins_over_the_parameter() {
    let site = Site::start();
    let id = site.follow("topic=log:a").parser.last_id;
    assert_eq!(states(site.open(&format!("topic=log:a&last_event_id={id}"))), ["recovered"]);
    assert_eq!(states(resume(&site, "topic=log:a&last_event_id=17", &id)), ["recovered"]);
    assert_eq!(states(resume(&site, &format!("topic=log:a&last_event_id={id}"), "17")), ["gap"]);
    assert_eq!(states(site.open("topic=log:a&last_event_id=")), ["new"]);
}

#[test]
fn the_parameter_of_the_polyfill_wins_over_the_one_in_its_first_url() {
    let site = Site::start();
    let id = site.follow("topic=log:a").parser.last_id;
    assert_eq!(states(site.open(&format!("topic=log:a&last_event_id=17&lastEventId={id}"))), ["recovered"]);
    assert_eq!(states(site.open(&format!("topic=log:a&last_event_id={id}&lastEventId="))), ["recovered"]);
    assert_eq!(states(resume(&site, "topic=log:a&lastEventId=17", &id)), ["recovered"]);
}

#[test]
fn a_long_replay_does_not_keep_the_next_topic_from_joining() {
    let site = Site::start();
    let id = site.follow("topic=log:a&topic=log:b").parser.last_id;
    for n in 0..200 {
        site.handle.broadcast("log:a", "said", json!({ "n": n, "pad": "x".repeat(3000) })).unwrap();
    }
    site.say("log:b", 200);
    let mut reader = resume(&site, "topic=log:a&topic=log:b", &id);
    let mut got = numbers((0..=200).map(|_| reader.until("said")));
    got.retain(|n| *n != 200);
    assert_eq!(got, Vec::from_iter(0..200));
}
