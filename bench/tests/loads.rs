//! Runs the loads without channels against the floor and our echo server. Each load compares answers byte by byte
//! before and after its measurement, so this tests the generator and both servers. Broadcasts at a fixed
//! rate run against the reference app.

use std::io::{Read, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

use wingbeat_bench::load::channels::{ChannelFanoutLoad, SHARED_TOPIC, SOCKET_PATH};
use wingbeat_bench::load::compression::{CompressionLoad, Route};
use wingbeat_bench::load::documents::Document;
use wingbeat_bench::load::echo::EchoLoad;
use wingbeat_bench::load::fanout::FanoutLoad;
use wingbeat_bench::load::flood::{Flood, FloodLoad};
use wingbeat_bench::load::idle::{IdleLoad, IdleTransport};
use wingbeat_bench::load::notifications::{Calls, Protocol, Users};
use wingbeat_bench::load::payload::Payload;
use wingbeat_bench::load::slow::SlowLoad;
use wingbeat_bench::load::storm::StormLoad;
use wingbeat_bench::load::target::Target;
use wingbeat_bench::load::tls::HandshakeLoad;
use wingbeat_bench::load::typed::{Dialect, TypedLoad};
use wingbeat_bench::load::windows::Pace;
use wingbeat_conformance::reference_app;
use wingbeat_testkit::Program;

const DURATION: Duration = Duration::from_millis(100);

fn start(program: &str, threads: usize) -> (Program, Target) {
    start_with(program, &["--threads", &threads.to_string()])
}

fn start_with(program: &str, arguments: &[&str]) -> (Program, Target) {
    let server = Program::listening(Command::new(program).args(["--listen", "127.0.0.1:0"]).args(arguments));
    let target = Target { address: server.address(), pid: Some(server.id()) };
    (server, target)
}

const SERVERS: [&str; 2] = [env!("CARGO_BIN_EXE_floor"), env!("CARGO_BIN_EXE_echo")];

#[test]
fn echoes_come_back_at_every_size_and_window() {
    for program in SERVERS {
        let (_server, target) = start(program, 1);
        for (size, connections, window, payload) in [
            (0, 1, 1, Payload::Binary),
            (20, 10, 16, Payload::Ascii),
            (20, 50, 256, Payload::Binary),
            (1024, 20, 16, Payload::Nonascii),
            (16_384, 10, 16, Payload::Binary),
            (70_000, 5, 3, Payload::Nonascii),
            (1 << 20, 4, 16, Payload::Binary),
        ] {
            let pace = Pace { window, duration: DURATION, rate: None };
            let load = EchoLoad { path: "/".into(), size, payload, connections, pace };
            let report = load.run(&target).unwrap_or_else(|error| panic!("{program}: {load:?}: {error}"));
            assert!(report.messages > 0, "{program}: {load:?}");
            assert_eq!(report.latency.is_some(), window == 1);
        }
    }
}

#[test]
fn the_messages_of_a_fixed_rate_are_sent_in_time() {
    let (_server, target) = start(SERVERS[0], 1);
    let pace = Pace { window: 1, duration: Duration::from_secs(3), rate: Some(1000.0) };
    let load = EchoLoad { path: "/".into(), size: 20, payload: Payload::Binary, connections: 10, pace };
    let report = load.run(&target).expect("the load runs");
    // The bounds are wide, because a stall of the machine can shift messages into or out of the measurement. Without
    // the fixed rate, there would be a hundred times as many messages.
    assert!((300.0..2000.0).contains(&report.rate), "{report}");
    assert!(report.latency.expect("window 1").p50 > 1.0, "{report}");
}

#[test]
fn what_is_published_reaches_the_subscribers_of_all_threads() {
    for program in SERVERS {
        for threads in [1, 2] {
            let (_server, target) = start(program, threads);
            for (size, window) in [(64, 1), (64, 16), (16_384, 16), (300_000, 4)] {
                let (subscribe_path, publish_path) = ("/sub".into(), "/pub".into());
                let (subscribers, payload, duration) = (20, Payload::Binary, DURATION);
                // Only the floor echoes a message that a subscriber sends on `/sub`.
                let sends_first = program == SERVERS[0];
                let load = FanoutLoad {
                    subscribe_path,
                    publish_path,
                    size,
                    payload,
                    subscribers,
                    sends_first,
                    window,
                    duration,
                };
                let report = load.run(&target).unwrap_or_else(|error| panic!("{program}: {load:?}: {error}"));
                assert_eq!(report.messages % (20 * window as u64), 0, "{program}: whole bursts only");
            }
        }
    }
}

#[test]
fn echoes_broadcasts_and_handshakes_run_over_tls() {
    let (_server, target) = start_with(SERVERS[1], &["--threads", "1", "--lane", "tls"]);
    for (size, connections, window) in [(20, 40, 16), (16_384, 5, 1), (1 << 20, 2, 8)] {
        let pace = Pace { window, duration: DURATION, rate: None };
        let load = EchoLoad { path: "/".into(), size, payload: Payload::Binary, connections, pace };
        load.run_over_tls(&target).unwrap_or_else(|error| panic!("{load:?}: {error}"));
    }
    let fanout = |size| FanoutLoad {
        subscribe_path: "/sub".into(),
        publish_path: "/pub".into(),
        size,
        payload: Payload::Json,
        subscribers: 20,
        sends_first: false,
        window: 16,
        duration: DURATION,
    };
    for is_compressed in [false, true] {
        let report = fanout(4096).run_over_tls(&target, is_compressed).expect("the load runs");
        assert_eq!(report.messages % (20 * 16), 0, "whole bursts only");
    }
    let error = fanout(64).run_over_tls(&target, true).expect_err("small messages are not compressed");
    assert!(error.to_string().starts_with("expected a compressed message"), "{error}");
    HandshakeLoad { path: "/".into(), duration: DURATION }.run(&target).expect("handshakes");
    assert!(HandshakeLoad { path: "/nowhere".into(), duration: DURATION }.run(&target).is_err());
}

#[test]
fn echoes_and_broadcasts_must_arrive_compressed() {
    let (_server, target) = start(SERVERS[1], 1);
    for (route, min_messages) in [(Route::Echo, 5), (Route::Broadcast, 1)] {
        let prepare = |size| CompressionLoad::prepare(&target, route, Document::Prose, size);
        let load = prepare(64 << 10).expect("the server answers");
        assert!(load.frame_bytes().all(|bytes| bytes < 32 << 10));
        let report = load.run(&target, 5, DURATION).expect("the load runs");
        assert!(report.messages >= min_messages, "{report}");
        let error = prepare(256).expect_err("small messages are not compressed");
        assert!(error.to_string().starts_with("expected a compressed message"), "{error}");
    }
}

#[test]
fn both_clients_get_their_echoes() {
    let (server, _) = start(SERVERS[1], 1);
    for client in ["wingbeat", "tungstenite"] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_client"));
        command.args([client, &server.address().to_string(), "json", "300000"]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(b"0\n0\n").unwrap();
        assert_eq!(child.wait_with_output().unwrap().stdout, b"1\n1\n", "{client}");
    }
}

#[test]
fn idle_connections_and_storms_run() {
    let (_server, target) = start(SERVERS[0], 1);
    let load = IdleLoad { path: "/".into(), from: 50, to: 100, is_echoed: true, lane: IdleTransport::Plain };
    let slope = load.run(&target).expect("a slope");
    assert!(slope.to_bytes > 100_000, "{slope:?}");
    let storm = StormLoad { path: "/".into(), connections: 200, in_flight: 50, is_checked: false };
    assert_eq!(storm.run(&target).expect("a storm").messages, 200);
    let checked = StormLoad { is_checked: true, ..storm };
    assert!(checked.run(&target).is_err(), "an echo is no reply");
}

#[test]
fn idle_connections_come_in_every_lane() {
    for (arguments, lane) in [
        (&["--lane", "loop"][..], IdleTransport::Plain),
        (&["--lane", "tls"], IdleTransport::Tls),
        (&["--lane", "axum"], IdleTransport::Plain),
        (&[], IdleTransport::Http2(10)),
        (&[], IdleTransport::Http2(1)),
    ] {
        let (_server, target) = start_with(SERVERS[1], arguments);
        let load = IdleLoad { path: "/".into(), from: 25, to: 50, is_echoed: true, lane };
        load.run(&target).unwrap_or_else(|error| panic!("{lane:?}: {error}"));
    }
}

#[test]
fn who_does_not_read_costs_what_is_allowed_and_misses_what_is_counted() {
    let (_server, target) = start(SERVERS[1], 1);
    let load = SlowLoad { healthy: 5, stuck: 20, size: 16_384, messages: 400, buffer_bytes: 64 << 10 };
    let slowed = load.run(&target).expect("the load runs");
    assert_eq!(slowed.sent, 20 * 402);
    assert!(slowed.delivered > 0 && slowed.dropped > 0, "{slowed:?}");
    assert_eq!(slowed.delivered + slowed.dropped, slowed.sent, "{slowed:?}");
    assert!(slowed.grown_bytes < 22 << 20, "{slowed:?}");
}

#[test]
fn floods_are_answered_and_leave_memory_as_it_is() {
    for (flood, path, most) in [
        (Flood::Pings, "/", 4 << 20),
        // If the server stops reading from a connection, it keeps the rest of its last read, up to 512 KiB, and the
        // Pongs of one write, up to 320 KiB. The actual sizes vary by chance. The limit allows both maximums for each
        // of the 10 connections, and once more for the worker's own buffers.
        (Flood::UnreadPings, "/", (10 + 1) * ((512 + 320) << 10)),
        (Flood::EmptyMessages, "/", 4 << 20),
        (Flood::TinyFragments, "/", 4 << 20),
        (Flood::EmptyFragments, "/", 4 << 20),
        // The server inflates up to the size limit of a message, in a buffer that grows by doubling. Inflating the
        // complete bomb would need 32 MiB.
        (Flood::Bombs(32 << 20), "/deflate", 20 << 20),
    ] {
        let (_server, target) = start(SERVERS[1], 1);
        let load = FloodLoad { flood, path: path.into(), connections: 10, duration: DURATION };
        let grown_bytes = load.run(&target).unwrap_or_else(|error| panic!("{flood:?}: {error}"));
        assert!(grown_bytes < most, "{flood:?}: memory grew by {grown_bytes} bytes");
    }
}

#[test]
fn each_broadcast_of_a_fixed_rate_is_counted_for_each_member() {
    let app = reference_app::start(([127, 0, 0, 1], 0).into(), Some(1)).expect("the app starts");
    let target = Target { address: app.local_addr(), pid: None };
    let (path, duration) = (SOCKET_PATH.into(), Duration::from_millis(250));
    let load = ChannelFanoutLoad { path, topic: SHARED_TOPIC, size: 64, members: 70, window: 1, duration };
    let report = load.run_at(400, &target).expect("all broadcasts arrive");
    assert_eq!(report.messages, 70 * 100, "{report}");
    assert!(report.seconds >= 0.25, "{report}");
}

#[test]
fn the_typed_application_answers_and_measures_each_push() {
    let (_server, target) = start(env!("CARGO_BIN_EXE_typed"), 1);
    let report = TypedLoad::new(Dialect::Phoenix, 4096).quiet(&target, 10, 1).expect("all answers are right");
    let (mut stream, mut metrics) = (target.connect(0).unwrap(), String::new());
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_string(&mut metrics).unwrap();
    let line = metrics.lines().find(|line| line.starts_with("wingbeat_channels_handle_in_duration_seconds_count"));
    let measured: u64 = line.expect(&metrics).rsplit(' ').next().unwrap().parse().unwrap();
    assert!(report.messages > 0 && measured > report.messages, "{measured} of {report}");
}

#[test]
fn the_floor_delivers_notifications_singly_and_in_batches() {
    let (_server, target) = start_with(SERVERS[0], &["--notifications"]);
    let mut users = Users::new(target, Protocol::Floor);
    users.connect(150).expect("all connect");
    for calls in [Calls::Single, Calls::Parallel, Calls::Batch, Calls::Curl, Calls::Requests] {
        assert_eq!(users.notify(calls, 400, Duration::MAX).expect("all arrive"), 400, "{calls:?}");
    }
    users.disconnect();
    let mut users = users.with_connections_each(3);
    users.connect(2).expect("new users connect");
    assert_eq!(users.notify(Calls::Single, 4, Duration::MAX).expect("each connection gets its copy"), 12);
}
