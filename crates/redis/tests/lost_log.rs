//! Tests a log that Redis loses while the connections stay, and appends that are late, repeated or out of memory.

use std::time::Duration;

use redis::Value;
use wingbeat_channels::pubsub::{Adapter as _, AdapterError, LogBounds, LogLimits, NewEntry};
use wingbeat_engine::testing::Server;
use wingbeat_redis::Redis;
use wingbeat_testkit::eventually_async;

use crate::node::{Node, run};

/// An item of Redis' slow log, with the words of the command.
type Logged = (Value, Value, Value, Vec<Vec<u8>>, Value, Value);

#[tokio::test]
async fn a_read_fails_once_rather_than_continue_with_another_log() {
    for loss in ["FLUSHALL", "DEL wingbeat:{default}:log:state"] {
        let Some(server) = Server::redis("") else { return };
        let node = Node::start(Redis::connect(server.url()));
        let log = node.log();
        node.append(1).await;
        node.append(2).await;
        assert_eq!(log.read(0).await.expect("entries").len(), 2);
        run::<()>(&server, loss).expect("it is allowed");
        for id in 3..6 {
            log.append(id, "of another size".into()).await.expect("space");
        }
        assert!(log.read(2).await.is_err(), "{loss}");
        assert_eq!(log.read(0).await.expect("entries").len(), 3);
    }
}

#[tokio::test]
async fn an_append_expires_before_redis_forgets_its_earlier_attempts() {
    let Some(server) = Server::redis("slowlog-log-slower-than 0") else { return };
    let node = Node::start(Redis::connect(server.url()));
    node.append(1).await;
    let logged: Vec<Logged> = run(&server, "SLOWLOG GET 100").expect("a log");
    let words = logged.into_iter().map(|item| item.3).find(|words| words[0] == b"EVALSHA").expect("an append");
    let mut words: Vec<_> = words.iter().map(|word| String::from_utf8_lossy(word)).collect();
    let deadline: u64 = words[7].parse().expect("a time");
    let (seconds, _): (u64, u64) = run(&server, "TIME").expect("the time");
    // Redis remembers an entry's id for 120 s, and a node retries an append for 45 s. So the deadline must be less than
    // 75 s away.
    assert!(deadline / 1_000 < seconds + 120 - 45, "{deadline} at {seconds}");

    run::<()>(&server, &format!("DEL {}", words[6])).expect("Redis forgets the id");
    let mut connection = redis::Client::open(server.url()).and_then(|client| client.get_connection()).expect("open");
    for (deadline, expected) in [(1_000 * seconds - 1, 1), (deadline, 2)] {
        words[7] = deadline.to_string().into();
        let mut append = redis::cmd("EVAL");
        append
            .arg(include_str!("../src/append.lua"))
            .arg(words[2..].iter().map(|word| word.as_bytes()).collect::<Vec<_>>());
        append.exec(&mut connection).expect("the script runs");
        assert_eq!(node.last_offset().await, expected);
    }
}

#[tokio::test]
async fn an_append_sends_the_script_only_if_redis_lacks_it_or_forbids_its_hash() {
    let Some(server) = Server::redis("") else { return };
    let node = Node::start(Redis::connect(server.url()));
    let log = node.log();
    for (id, change, scripts) in [(0, "PING", 1), (10, "SCRIPT FLUSH", 2), (20, "ACL SETUSER default -evalsha", 7)] {
        run::<()>(&server, change).expect("it is allowed");
        for id in id..id + 5 {
            log.append(id, "entry".into()).await.expect("space");
        }
        let calls: String = run(&server, "INFO commandstats").expect("statistics");
        assert!(calls.contains(&format!("cmdstat_eval:calls={scripts},")), "{change}: {calls}");
    }
    assert_eq!(node.last_offset().await, 15);
}

#[tokio::test]
async fn an_append_says_whether_its_id_is_new() {
    let Some(server) = Server::redis("") else { return };
    for (id, is_new) in [(1, true), (1, false), (2, true)] {
        let node = Node::start(Redis::connect(server.url()));
        let entries = vec![NewEntry::new(id, "entry".into())];
        assert_eq!(node.log().append_many(entries).await.expect("an answer"), [is_new]);
    }
}

#[tokio::test]
async fn a_full_redis_drops_expired_entries_and_no_others() {
    let Some(server) = Server::redis("maxmemory-policy noeviction") else { return };
    let node = Node::start(Redis::connect(server.url()));
    let [keeps, expires] = [Duration::from_hours(1), Duration::from_millis(1)]
        .map(|max_age| node.adapter.log(LogLimits::new(max_age, 64 << 20)).expect("it has a log"));
    for id in 1..=80 {
        keeps.append(id, vec![0; 100 << 10].into()).await.expect("space");
    }
    run::<()>(&server, "CONFIG SET maxmemory 6mb").expect("it is allowed");
    let error = keeps.append(81, "entry".into()).await.expect_err("Redis is full").to_string();
    assert!(error.contains("maxmemory"), "{error}");
    assert_eq!(run::<u64>(&server, "XLEN wingbeat:{default}:log:entries").expect("a length"), 80);
    eventually_async("Redis has space", async || expires.append(81, "entry".into()).await.ok()).await;
    assert_eq!(node.last_offset().await, 81);
}

#[tokio::test]
async fn a_full_redis_reads_and_trims_and_accepts_only_what_frees_space() {
    let Some(server) = Server::redis("") else { return };
    let node = Node::start(Redis::connect(server.url()));
    let log = node.log();
    node.append(1).await;
    assert_eq!(log.capacity().await.expect("an answer").broker_bytes, None);
    run::<()>(&server, "CONFIG SET maxmemory 1000").expect("it is allowed");
    assert_eq!(log.capacity().await.expect("an answer").broker_bytes, Some(1_000));
    let mut entries = [2, 3].map(|id| NewEntry::new(id, "entry".into()));
    assert!(matches!(log.append_many(entries.to_vec()).await, Err(AdapterError::BrokerFull(_))));
    entries[0].frees_space = true;
    for is_new in [true, false] {
        assert_eq!(log.append_many(entries.to_vec()).await.expect("an answer"), [is_new]);
    }
    log.trim(2).await.expect("an answer");
    assert_eq!(log.bounds().await.expect("an answer"), LogBounds { first: 2, last: 2 });
    assert_eq!(log.read(1).await.expect("entries").len(), 1);
    run::<()>(&server, "ACL SETUSER default -info").expect("it is allowed");
    assert_eq!(log.capacity().await.expect("an answer").broker_bytes, None);
}

#[tokio::test]
async fn redis_forgets_only_the_private_ids_that_needed_one_attempt() {
    let Some(server) = Server::redis("") else { return };
    let node = Node::start(Redis::connect(server.url()));
    let log = node.log();
    let append = |id, has_private_id| {
        let mut entry = NewEntry::new(id, "entry".into());
        entry.has_private_id = has_private_id;
        log.append_many(vec![entry])
    };
    append(1, true).await.expect("space");
    run::<()>(&server, "CONFIG SET maxmemory 1").expect("it is allowed");
    append(2, true).await.expect_err("Redis is full");
    run::<()>(&server, "CONFIG SET maxmemory 0").expect("it is allowed");
    for (id, has_private_id) in [(3, false), (2, true), (4, true), (5, false)] {
        append(id, has_private_id).await.expect("space");
    }
    let is_known = |id: &u64| run(&server, &format!("EXISTS wingbeat:{{default}}:log:id:{id}")).expect("an answer");
    assert_eq!(Vec::from_iter((1..=5).filter(is_known)), [2, 3, 5]);
}
