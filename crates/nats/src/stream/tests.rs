//! Tests of the rules for the settings of the stream, without a server.

use async_nats::jetstream::stream::{DiscardPolicy, RetentionPolicy};
use wingbeat_engine::Cluster;

use super::*;

fn stream(hours: u64, replicas: usize) -> LogStream {
    let limits = LogLimits::new(Duration::from_secs(hours * 3_600), 4_000);
    LogStream::new(&Subjects::new(&Cluster::parse("shop").unwrap()), limits, replicas)
}

#[test]
fn the_description_keeps_its_text() {
    let description = stream(1, 1).wanted().description.unwrap();
    assert_eq!(description, "Wingbeat has set max_age to 3600000 ms and max_bytes to 5000");
}

#[test]
fn a_stream_without_a_description_is_adopted_only_with_the_same_limits() {
    let node = stream(1, 1);
    let [same, other] = [1, 2].map(|hours| Config { description: None, ..stream(hours, 1).wanted() });
    assert_eq!(node.updated(&same, 0), node.wanted());
    assert_eq!(node.updated(&other, 0), other);
}

#[test]
fn a_node_lowers_the_limits_only_when_it_knows_those_of_the_others() {
    let (node, [short, long]) = (stream(2, 1), [1, 3].map(|hours| stream(hours, 1).wanted()));
    node.set_limits(None);
    assert_eq!([node.updated(&short, 0), node.updated(&long, 0)], [node.wanted(), long.clone()]);
    node.set_limits(Some(LogLimits::new(short.max_age, 4_000)));
    assert_eq!((node.updated(&long, 0), node.is_outdated()), (short, true));
}

#[test]
fn each_setting_that_falls_short_is_named() {
    let node = stream(1, 3);
    let wanted = || Config { duplicate_window: DEDUPLICATION_PERIOD, ..node.wanted() };
    for (config, expected) in [
        (wanted(), ""),
        (Config { max_age: Duration::ZERO, max_bytes: -1, num_replicas: 5, ..wanted() }, ""),
        (Config { max_age: DEDUPLICATION_PERIOD, ..wanted() }, "expected a max_age of 3600s or more, it has 120s"),
        (Config { max_messages: 7, ..wanted() }, "expected no max_msgs, it has 7"),
        (Config { num_replicas: 1, ..wanted() }, "expected 3 replicas, it has 1"),
        (
            Config { duplicate_window: Duration::from_secs(1), ..wanted() },
            "expected a duplicate_window of 120s or more, it has 1s",
        ),
        (Config { discard: DiscardPolicy::New, ..wanted() }, "expected discard old, it has new"),
        (Config { retention: RetentionPolicy::Interest, ..wanted() }, "expected retention by limits, it has Interest"),
    ] {
        let mut problems = Vec::new();
        node.add_shortcomings(&config, &mut problems);
        assert_eq!(problems.concat(), expected);
    }
}
