//! Tests calls and infos from other tasks to a channel, and timeouts, which run if the channel gets nothing for a time.
//! Each row of `conformance/protocols/rows/channels.tsv` needs a test with its id in the name, such as `ch_a18`.

use std::time::Duration;

use wingbeat_channels::{CallError, MountOptions};

use crate::support::clock::PRECISION;
use crate::support::stay::{Count, serve_stays};

const OK: &str = r#"{"response":{},"status":"ok"}"#;

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime").block_on(future)
}

#[test]
fn ch_a18_a_call_is_answered() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.join("1", "stay:a");
    let handle = server.joined();
    assert_eq!(block_on(handle.call(Count)), Ok(0));
    client
        .check(r#"["1","2","stay:a","count",{}]"#, &[r#"["1","2","stay:a","phx_reply",{"response":1,"status":"ok"}]"#]);
    assert_eq!(block_on(handle.call(Count)), Ok(1));
    // An info reaches the channel like a call, but gets no answer. Phoenix calls this a cast.
    client.check(r#"["1","3","stay:a","inform",{"n":1}]"#, &[r#"["1",null,"stay:a","informed",{"n":1}]"#]);
}

#[test]
fn ch_a18_a_call_waits_for_a_callback_and_for_its_limit() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.join("1", "stay:a");
    let handle = server.joined();
    client.check(r#"["1","2","stay:a","slow",{}]"#, &[]);
    let limit = Duration::from_millis(20);
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
    assert_eq!(runtime.block_on(handle.call_within(limit, Count)), Err(CallError::TimedOut(limit)));
    let calling = std::thread::spawn(move || block_on(handle.call(Count)));
    server.open_gate(1);
    assert_eq!(calling.join().expect("no panic"), Ok(0));
    client.expect(&[&format!(r#"["1","2","stay:a","phx_reply",{OK}]"#)]);
}

#[test]
fn ch_a18_a_call_does_not_wait_for_a_channel_that_has_ended() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.join("1", "stay:a");
    let handle = server.joined();
    // The channel does not handle this type of call, and drops it.
    assert_eq!(block_on(handle.call(|caller: wingbeat_channels::Caller<u8>| caller)), Err(CallError::Unanswered));
    // The next call arrives while the channel is about to end.
    client.check(r#"["1","2","stay:a","slow",{}]"#, &[]);
    let asked = handle.clone();
    let calling = std::thread::spawn(move || block_on(asked.call_within(Duration::from_secs(60), Count)));
    client.send(r#"["1","3","stay:a","phx_leave",{}]"#);
    server.open_gate(1);
    client.expect(&[
        &format!(r#"["1","2","stay:a","phx_reply",{OK}]"#),
        &format!(r#"["1","3","stay:a","phx_reply",{OK}]"#),
        r#"["1","1","stay:a","phx_close",{}]"#,
    ]);
    // The channel may handle the call before or after the leave, but the call always ends.
    assert!(matches!(calling.join().expect("no panic"), Ok(0) | Err(CallError::Unanswered)));
    // The channel has ended.
    assert_eq!(block_on(handle.call_within(Duration::from_secs(60), Count)), Err(CallError::Unanswered));
    // A call also fails after the connection has ended, and after the server has stopped.
    client.join("4", "stay:a");
    let handle = server.joined();
    drop(client);
    assert_eq!(server.logged(), "stay:a left");
    assert_eq!(server.logged(), "stay:a closed");
    assert_eq!(block_on(handle.call_within(Duration::from_secs(60), Count)), Err(CallError::Unanswered));
    drop(server);
    assert!(block_on(handle.call_within(Duration::from_secs(60), Count)).is_err());
}

#[test]
fn ch_a19_silence_calls_handle_timeout_once() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.join("1", "stay:a");
    client.send(r#"["1","2","stay:a","timeout",1]"#);
    server.running.clock().advance(Duration::from_millis(1) + PRECISION);
    client.expect(&[r#"["1",null,"stay:a","timeout",{}]"#]);
    client.join("3", "stay:b");
    client.send(r#"["3","4","stay:b","timeout",40]"#);
    server.running.clock().advance(Duration::from_millis(40) + PRECISION);
    // The timeout of `stay:a` runs only once: a second run would arrive before the timeout of `stay:b`.
    client.expect(&[r#"["3",null,"stay:b","timeout",{}]"#]);
    // `join` can set a timeout, too. It always runs after the reply.
    client.send(r#"["5","5","stay:c","phx_join",{"timeout":0}]"#);
    server.running.clock().advance(PRECISION);
    client.expect(&[&format!(r#"["5","5","stay:c","phx_reply",{OK}]"#), r#"["5",null,"stay:c","timeout",{}]"#]);
}

#[test]
fn ch_a19_any_message_cancels_a_timeout() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.join("1", "stay:event");
    client.join("2", "stay:info");
    client.join("3", "stay:other");
    client.send_all(&[
        r#"["1","4","stay:event","timeout",20]"#,
        r#"["1","5","stay:event","count",{}]"#,
        r#"["2","6","stay:info","inform",{"timeout":20}]"#,
        r#"["3","7","stay:other","timeout",150]"#,
    ]);
    server.running.clock().advance(Duration::from_millis(150) + PRECISION);
    client.expect(&[
        r#"["1","5","stay:event","phx_reply",{"response":1,"status":"ok"}]"#,
        r#"["2",null,"stay:info","informed",{"timeout":20}]"#,
        // The timeouts of 20 ms were cancelled by later messages. Otherwise they would arrive before this timeout.
        r#"["3",null,"stay:other","timeout",{}]"#,
    ]);
    client.expect_silence();
}

#[test]
fn ch_a19_a_timeout_waits_for_a_callback_and_for_earlier_messages() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    client.join("1", "stay:a");
    client.join("2", "stay:b");
    client.join("3", "stay:c");
    client.check(r#"["1","4","stay:a","slow_timeout",0]"#, &[]);
    client.send_all(&[r#"["2","5","stay:b","slow_timeout",1]"#, r#"["2","6","stay:b","count",{}]"#]);
    // When the timeout of `stay:c` runs, the timeouts of `stay:a` and `stay:b` are overdue.
    client.send(r#"["3","7","stay:c","timeout",60]"#);
    server.running.clock().advance(Duration::from_millis(60) + PRECISION);
    client.expect(&[r#"["3",null,"stay:c","timeout",{}]"#]);
    server.open_gate(1);
    client.expect(&[&format!(r#"["1","4","stay:a","phx_reply",{OK}]"#), r#"["1",null,"stay:a","timeout",{}]"#]);
    server.open_gate(1);
    client.expect(&[
        &format!(r#"["2","5","stay:b","phx_reply",{OK}]"#),
        r#"["2","6","stay:b","phx_reply",{"response":1,"status":"ok"}]"#,
    ]);
    client.expect_silence();
}
