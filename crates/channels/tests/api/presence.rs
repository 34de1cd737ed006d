//! Tests the pages of `GET /api/presence`.

use wingbeat_channels::Topic;
use wingbeat_channels::presence::{Presence, Presences};

use super::*;

/// Adds a field to each presence: the number of keys that this call of `fetch` got.
struct Counting;

impl Presence for Counting {
    async fn fetch(&self, _: &Topic, presences: &mut Presences) {
        let count = presences.len();
        presences.add("fetched", |_| Some(count));
    }
}

/// The keys of each page.
fn pages(node: &Node, query: &str) -> Vec<Vec<String>> {
    let (mut pages, mut after) = (Vec::new(), Some(String::new()));
    while let Some(more) = after {
        let page = node.get(&format!("/api/presence?{query}{more}")).body;
        pages.push(page["presences"].as_object().expect("an object").keys().cloned().collect());
        after = page["next"].as_str().map(|next| format!("&after={next}"));
    }
    pages
}

#[test]
fn a_topic_may_have_any_characters_and_fetch_gets_only_the_page() {
    let node = Node::start(endpoint(config()).with_presence("*", Counting));
    let _tracked = ["c", "a", "b", "a"].map(|key| node.handle.track("a/b ?&+%é", key, json!({ "k": key })).unwrap());
    let query = "topic=a%2Fb+%3F%26%2B%25%C3%A9&limit=2";
    let page = node.get(&format!("/api/presence?{query}")).body;
    assert_eq!(page["count"], json!({ "keys": 3, "metas": 4 }));
    let a = &page["presences"]["a"];
    assert_eq!((&a["metas"][1]["k"], &a["fetched"]), (&json!("a"), &json!(2)));
    assert_eq!(pages(&node, query), [vec!["a", "b"], vec!["c"]]);
    let nobody = json!({ "count": { "keys": 0, "metas": 0 }, "presences": {}, "next": null });
    assert_eq!(node.get("/api/presence?topic=other").body, nobody);
}

#[test]
fn a_page_has_limits_in_keys_and_in_bytes() {
    let node = Node::start(endpoint(config()));
    for (topic, keys, bytes, expected) in [("many", 2_000, 0, [1_000, 1_000]), ("large", 300, 4_000, [260, 40])] {
        let meta = json!({ "pad": "x".repeat(bytes) });
        let _tracked: Vec<_> = (0..keys).map(|key| node.handle.track(topic, key, &meta).unwrap()).collect();
        let pages = pages(&node, &format!("topic={topic}"));
        assert_eq!(pages.len(), 2, "{topic}");
        assert!(pages.iter().zip(expected).all(|(page, expected)| page.len().abs_diff(expected) <= bytes / 1_000));
        assert!(pages.concat().len() == keys && pages.concat().is_sorted_by(|a, b| a < b), "{topic}");
    }
}

#[test]
fn a_wrong_parameter_is_named() {
    let node = Node::start(endpoint(config()));
    for (query, field) in [
        ("", "topic"),
        ("topic=", "topic"),
        ("topic[]=a", "topic"),
        ("topic=%FF", "query"),
        ("topic=a&limit=0", "limit"),
        ("topic=a&limit=1001", "limit"),
    ] {
        assert_eq!(outcome(&node.get(&format!("/api/presence?{query}"))), json!([400, "invalid", field]), "{query}");
    }
}

#[test]
fn without_the_broker_there_is_no_list() {
    let broker = Broker::default();
    let node = Node::start(endpoint(config()).with_adapter(broker.clone()));
    for (is_away, expected) in [(true, json!([503, "unavailable", null])), (false, ok())] {
        broker.change(|state| state.is_away = is_away);
        assert_eq!(outcome(&node.get("/api/presence?topic=a")), expected);
    }
}
