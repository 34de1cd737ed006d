//! Tests that a panic of the application ends only its channel, wherever it happens: in a callback, a destructor or a
//! serializer. The socket and its other channels continue. Each row of `conformance/protocols/rows/channels.tsv` needs
//! a test with its id in the name, such as `ch_r21`.

use std::time::Duration;

use wingbeat_channels::MountOptions;

use crate::support::clock::PRECISION;
use crate::support::stay::{StayServer, serve_stays};
use crate::support::{Client, client};

const OK: &str = r#"{"response":{},"status":"ok"}"#;
const CRASH: &str = r#"["1","1","stay:a","phx_error",{"reason":"channel_crash"}]"#;
const CRASHED_JOIN: &str = r#"["1","1","stay:a","phx_reply",{"response":{"reason":"join crashed"},"status":"error"}]"#;

/// A client whose channel `stay:a` panics. [`end`](Self::end) checks that its other channel still works, and that it
/// can join `stay:a` again.
struct Scene {
    server: StayServer,
    client: client::Client,
}

impl Scene {
    fn begin(options: MountOptions) -> Self {
        let server = serve_stays(options);
        let mut client = server.connect();
        client.join("0", "stay:bystander");
        Self { server, client }
    }

    #[track_caller]
    fn join(&mut self, behaviour: &str) {
        self.client.send(&format!(r#"["1","1","stay:a","phx_join",{behaviour}]"#));
    }

    #[track_caller]
    fn join_well(&mut self, behaviour: &str) {
        self.join(behaviour);
        self.client.expect(&[&format!(r#"["1","1","stay:a","phx_reply",{OK}]"#)]);
    }

    #[track_caller]
    fn end(mut self) {
        self.client.check(
            r#"["0","98","stay:bystander","count",{}]"#,
            &[r#"["0","98","stay:bystander","phx_reply",{"response":1,"status":"ok"}]"#],
        );
        self.client.join("99", "stay:a");
    }
}

#[test]
fn ch_r8_r21_panics_in_join() {
    for (behaviour, gate) in
        [(r#"{"panic":"join"}"#, 0), (r#"{"panic":"join","slow":true}"#, 1), (r#"{"panic":"join_reply"}"#, 0)]
    {
        let mut scene = Scene::begin(MountOptions::default());
        scene.join(behaviour);
        scene.server.open_gate(gate);
        scene.client.expect(&[CRASHED_JOIN]);
        scene.end();
    }
}

#[test]
fn ch_r8_a21_a_join_whose_reply_cannot_be_sent_has_crashed() {
    let server = serve_stays(MountOptions::default());
    let mut client = server.connect();
    // With a binary payload, names may have at most 255 bytes.
    let topic = format!("stay:{}", "a".repeat(300));
    client.check(
        &format!(r#"["1","1","{topic}","phx_join",{{"panic":"join_bytes"}}]"#),
        &[&format!(r#"["1","1","{topic}","phx_reply",{{"response":{{"reason":"join crashed"}},"status":"error"}}]"#)],
    );
    assert_eq!(server.logged(), format!("{topic} crashed"));
    let stats = server.endpoint.stats();
    assert_eq!((stats.joins, stats.joins_crashed, stats.channels), (0, 1, 0));
    client.join("2", &topic);
    assert_eq!(server.endpoint.stats().joins, 1);
}

#[test]
fn ch_a21_r21_panics_in_callbacks() {
    for (place, event) in [
        ("handle_in", r#""count",{}"#),
        ("handle_info", r#""inform",{}"#),
        ("handle_timeout", r#""timeout",0"#),
        ("reauth", r#""reauth",{"expires":1000}"#),
        ("push", r#""push",{}"#),
        ("reply", r#""reply",{}"#),
        ("broadcast", r#""broadcast",{}"#),
    ] {
        for slow in [false, true] {
            let mut scene = Scene::begin(MountOptions::default());
            scene.join_well(&format!(r#"{{"panic":"{place}","slow":{slow},"expires":3600000}}"#));
            scene.client.send(&format!(r#"["1","2","stay:a",{event}]"#));
            scene.server.open_gate(1);
            scene.server.running.clock().advance(PRECISION);
            scene.client.expect(&[CRASH]);
            // Row A21: `terminate` runs even if a callback has panicked.
            assert_eq!(scene.server.logged(), "stay:a crashed", "{place} {slow}");
            scene.end();
        }
    }
}

#[test]
fn ch_r21_panics_in_terminate_and_drop() {
    for (place, slow) in [("terminate", false), ("terminate", true), ("drop", false)] {
        let behaviour = format!(r#"{{"panic":"{place}","slow":{slow}}}"#);
        let leave: &[&str] =
            &[&format!(r#"["1","2","stay:a","phx_reply",{OK}]"#), r#"["1","1","stay:a","phx_close",{}]"#];
        let mut scene = Scene::begin(MountOptions::default());
        scene.join_well(&behaviour);
        scene.client.send(r#"["1","2","stay:a","phx_leave",{}]"#);
        scene.server.open_gate(1);
        scene.client.expect(leave);
        scene.end();

        // A join that replaces the channel waits until the old channel has ended.
        let mut scene = Scene::begin(MountOptions::default());
        scene.join_well(&behaviour);
        scene.client.send(r#"["2","2","stay:a","phx_join",{}]"#);
        scene.server.open_gate(1);
        scene
            .client
            .expect(&[&format!(r#"["2","2","stay:a","phx_reply",{OK}]"#), r#"["1","1","stay:a","phx_close",{}]"#]);

        // If the channel ends with an error anyway, the client gets that error, and none for the panic.
        let mut scene = Scene::begin(MountOptions::default());
        scene.join_well(&behaviour);
        scene.client.send(r#"["1","2","stay:a","stop_expired",{}]"#);
        scene.server.open_gate(1);
        scene.client.expect(&[r#"["1","1","stay:a","phx_error",{"reason":"token_expired"}]"#]);
        scene.end();
    }
}

#[test]
fn ch_r21_a_drop_that_panics_when_its_connection_ends() {
    let scene = Scene::begin(MountOptions::default());
    // Connect as many clients as there are workers, so that one of them shares a worker with the scene's own client.
    let mut others: Vec<Client> = (0..4).map(|_| scene.server.connect()).collect();
    for client in &mut others {
        client.send(r#"["1","1","stay:a","phx_join",{"panic":"drop"}]"#);
        client.expect(&[&format!(r#"["1","1","stay:a","phx_reply",{OK}]"#)]);
        client.join("2", "stay:b");
    }
    drop(others);
    // The panic of one channel does not stop the other from terminating.
    let mut logged: Vec<_> = (0..8).map(|_| scene.server.logged()).collect();
    logged.sort();
    assert_eq!(logged, [["stay:a closed"; 4], ["stay:b closed"; 4]].concat());
    scene.end();
}

#[test]
fn ch_r21_futures_that_panic_when_they_are_dropped() {
    // A join that takes too long.
    let mut scene = Scene::begin(MountOptions::default().with_join_timeout(Duration::from_millis(20)));
    scene.join(r#"{"panic":"join_future"}"#);
    scene.server.running.clock().advance(Duration::from_millis(20) + PRECISION);
    scene.client.expect(&[r#"["1","1","stay:a","phx_reply",{"response":{"reason":"join timeout"},"status":"error"}]"#]);
    scene.end();

    // A callback that takes longer than its grace period, and whose channel is replaced.
    let mut scene = Scene::begin(MountOptions::default().with_shutdown_grace(Duration::from_millis(20)));
    scene.join_well(r#"{"panic":"future"}"#);
    scene.client.check(r#"["1","2","stay:a","wait",{}]"#, &[]);
    scene.client.send(r#"["3","3","stay:a","phx_join",{}]"#);
    scene.server.running.clock().advance(Duration::from_millis(20) + PRECISION);
    scene.client.expect(&[&format!(r#"["3","3","stay:a","phx_reply",{OK}]"#), r#"["1","1","stay:a","phx_close",{}]"#]);

    // A callback that takes longer than its grace period, and whose client is kicked.
    let mut scene = Scene::begin(MountOptions::default().with_shutdown_grace(Duration::from_millis(20)));
    scene.join_well(r#"{"panic":"future"}"#);
    scene.client.check(r#"["1","2","stay:a","wait",{}]"#, &[]);
    scene.server.endpoint.kick("users:0", "stay:a").expect("the workers take it");
    scene.server.running.clock().advance(Duration::from_millis(20) + PRECISION);
    scene.client.expect(&[r#"["1","1","stay:a","phx_close",{}]"#]);
    scene.end();
}

#[test]
fn an_info_nobody_takes_may_panic_when_it_is_dropped() {
    let mut scene = Scene::begin(MountOptions::default());
    scene.join_well("{}");
    scene.client.send(r#"["1","2","stay:a","inform_end",{}]"#);
    scene.client.expect(&[r#"["1","1","stay:a","phx_close",{}]"#]);
    scene.end();
}

#[tokio::test(start_paused = true)]
async fn a_disconnect_is_counted_even_if_dropping_the_socket_panics() {
    use wingbeat_channels::testing::TestEndpoint;
    use wingbeat_channels::{Config, ConnectInfo, Endpoint, Params, Refusal, Routes, Socket};

    struct Fragile;

    impl Socket for Fragile {
        type State = ();

        fn channels(_: &mut Routes<Self>) {}

        async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
            Ok(Self)
        }
    }

    impl Drop for Fragile {
        fn drop(&mut self) {
            panic!("asked for");
        }
    }

    let endpoint = TestEndpoint::start(Endpoint::new(Config::new()).socket::<Fragile>("/socket"));
    endpoint.connect::<Fragile>(serde_json::json!({})).await.expect("a socket").close().await;
    endpoint.run(tokio::time::sleep(Duration::from_secs(30))).await;
    assert_eq!(endpoint.handle().stats().disconnects, 1);
}
