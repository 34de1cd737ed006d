//! Programs that keep their sinks in a shared map, and hold its lock while they send. Such a send must not suspend its
//! task, on any thread, unless the client is behind.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use axum::Router;
use axum::extract::ws::{CloseFrame, Message};
use axum::routing::any;
use futures_util::stream::SplitSink;
use futures_util::{SinkExt, StreamExt};
use tokio::task::{coop, yield_now};
use wingbeat_testkit::{PATIENCE, Peer, block_on};
use wingbeat_transport::hooks::set_max_inbox_commands;
use wingbeat_transport::{AxumSocket, CloseCode, Config, SendError, Server, SocketOptions, WebSocketUpgrade};

use crate::support::clock::{block_for, poll_once};
use crate::support::{TestServer, config, hold, in_turn, options};
use crate::websocket_loop::{next, sockets};

type Sink = SplitSink<AxumSocket, Message>;

/// The thread of the task that sends.
#[derive(Clone, Copy, Debug)]
enum Place {
    OwnWorker,
    /// Its own worker, whose inbox has a job that no send may overtake.
    BehindJob,
    /// Another runtime, while the worker is blocked as if it waited for the sender's lock.
    Elsewhere,
}

const PLACES: [Place; 3] = [Place::OwnWorker, Place::BehindJob, Place::Elsewhere];

fn connect(config: Config, options: SocketOptions, count: usize) -> (TestServer, Vec<Peer>, Vec<Sink>) {
    let (sender, opened) = channel();
    let handler = async move |upgrade: WebSocketUpgrade| {
        upgrade.with_options(options).on_upgrade_axum(async move |socket| drop(sender.send(socket.split().0)))
    };
    let server = TestServer::of(Server::new(config).start(Router::new().route("/", any(handler))).expect("a port"));
    let (peers, sinks) = (0..count).map(|_| (server.open("/"), next(&opened))).unzip();
    (server, peers, sinks)
}

/// Runs `task` in `place`, and returns its result.
fn run_in<T: Send + 'static>(place: Place, server: &TestServer, task: impl Future<Output = T> + Send + 'static) -> T {
    if let Place::Elsewhere = place {
        let _held = hold(server.workers());
        return block_on(task);
    }
    let (sender, results) = channel();
    let workers = server.workers().clone();
    let task = async move {
        if let Place::BehindJob = place {
            workers.run_everywhere(|_| {}).expect("a worker");
        }
        drop(sender.send(task.await));
    };
    in_turn(server, |_| drop(tokio::spawn(task)));
    next(&results)
}

/// The result of a send, or `None` if it has suspended.
fn try_send(sink: &mut Sink, message: Message) -> Option<bool> {
    poll_once(pin!(sink.send(message))).map(|sent| sent.is_ok())
}

#[test]
fn a_broadcast_of_any_frame_to_more_sinks_than_tokio_has_budget_never_suspends() {
    for place in PLACES {
        let (server, mut peers, mut sinks) = connect(config(), options(), 300);
        let close = Message::Close(Some(CloseFrame { code: 4000, reason: "".into() }));
        for (message, first_byte) in [
            (Message::text("news"), 0x81),
            (Message::binary(vec![7; 20_000]), 0x82),
            (Message::Ping("there?".into()), 0x89),
            (close, 0x88),
        ] {
            let broadcast = async move {
                let sent = sinks.iter_mut().map(|sink| try_send(sink, message.clone()));
                (sent.filter(|sent| *sent == Some(true)).count(), sinks)
            };
            let count;
            (count, sinks) = run_in(place, &server, broadcast);
            assert_eq!(count, 300, "{place:?}, {first_byte:x}");
            assert!(peers.iter_mut().all(|peer| peer.frame().0 == first_byte));
            in_turn(&server, |_| ());
        }
    }
}

#[test]
fn a_long_feed_never_suspends_in_a_send() {
    for place in PLACES {
        let (server, mut peers, mut sinks) = connect(config(), options(), 1);
        let feed = async move {
            for number in 0..400 {
                // As a channel with a backlog does, this yields only when the budget is used up.
                coop::consume_budget().await;
                if try_send(&mut sinks[0], number.to_string().into()) != Some(true) {
                    return (number, sinks);
                }
            }
            (400, sinks)
        };
        let (count, _sinks) = run_in(place, &server, feed);
        assert_eq!(count, 400, "{place:?}");
        (0..400).for_each(|number| assert_eq!(peers[0].recv_text(), number.to_string()));
    }
}

#[test]
fn an_endless_broadcast_lets_other_tasks_run_even_if_its_sends_fail() {
    for place in PLACES {
        for (count, is_closed) in [(1, false), (1, true), (200, false), (200, true)] {
            let (server, _peers, mut sinks) = connect(config(), options(), count);
            if is_closed {
                sinks.iter_mut().for_each(|sink| block_on(sink.close()).expect("open"));
            }
            let endless = async move {
                let has_run = Arc::new(AtomicBool::new(false));
                let flag = has_run.clone();
                tokio::spawn(async move { flag.store(true, Ordering::Relaxed) });
                let mut sends = 0;
                while !has_run.load(Ordering::Relaxed) && sends < 1000 {
                    assert_eq!(sinks[sends % count].send("news".into()).await.is_err(), is_closed);
                    sends += 1;
                }
                sends
            };
            let sends = run_in(place, &server, endless);
            assert!(sends <= 130 + count, "{place:?}: {sends} sends to {count} sinks");
        }
    }
}

#[test]
fn a_sender_elsewhere_waits_at_the_limits_of_the_output_and_loses_nothing() {
    for (max_bytes, max_messages, bytes, most) in
        [(1 << 20, 1024, 1000, 65), (1 << 20, 1024, 100_000, 0), (4000, 1024, 1000, 4), (1 << 20, 8, 1, 8)]
    {
        let options = options().with_max_output(max_bytes, max_messages);
        let (server, mut peers, mut sinks) = connect(config(), options, 1);
        let message = |number: usize| Message::binary(vec![number as u8; bytes]);
        let held = hold(server.workers());
        let taken = (0..1000).take_while(|number| try_send(&mut sinks[0], message(*number)).is_some()).count();
        assert!(taken <= most, "{taken} messages of {bytes} bytes");
        drop(held);

        // The client reads only once the sender waits for it.
        let mut count = taken + 1;
        while bytes > 1 && count * bytes < 64 << 20 {
            in_turn(&server, |_| ());
            if poll_once(pin!(sinks[0].flush())).is_none() {
                break;
            }
            while try_send(&mut sinks[0], message(count)).inspect(|is_ok| assert!(is_ok)).is_some() {
                count += 1;
            }
            count += 1;
        }
        assert!(count * bytes < 64 << 20, "the sender never waits for the client");
        (0..count).for_each(|number| assert_eq!(peers[0].recv_binary(), vec![number as u8; bytes]));
        block_on(sinks[0].flush()).expect("open");
        let _held = hold(server.workers());
        assert_eq!(try_send(&mut sinks[0], "small".into()), Some(true), "the client has caught up");
    }
}

#[test]
fn a_sender_elsewhere_never_waits_for_a_worker_that_stays_a_little_behind() {
    for behind in [1, 2, 5] {
        let (server, mut peers, mut sinks) = connect(config(), options(), 1);
        let workers = server.workers();
        let (stops, has_stopped) = channel();
        let mut holds = VecDeque::new();
        for number in 0..50 {
            // The worker stops before each message, until `behind` later ones are posted.
            let (stops, (release, released)) = (stops.clone(), channel::<()>());
            let job = move |_: &mut _| {
                let _ = stops.send(());
                let _ = released.recv();
            };
            workers.run(workers.ids().next().expect("one"), job).expect("a worker");
            holds.push_back(release);
            if number == 0 {
                next(&has_stopped);
            }
            let sent = try_send(&mut sinks[0], Message::binary(vec![number; 4000]));
            assert_eq!(sent, Some(true), "message {number}, {behind} behind");
            if holds.len() > behind {
                holds.pop_front();
                next(&has_stopped);
            }
        }
        drop(holds);
        (0..50).for_each(|number| assert_eq!(peers[0].recv_binary(), [number; 4000]));
    }
}

#[test]
fn a_task_does_not_yield_for_the_time_that_other_tasks_have_taken() {
    let (server, _peers, mut sinks) = connect(config(), options(), 4);
    let (sender, results) = channel();
    in_turn(&server, move |_| {
        for mut sink in sinks.drain(..) {
            let sender = sender.clone();
            tokio::spawn(async move {
                let sent = ["one", "two"].map(|text| try_send(&mut sink, text.into()));
                block_for(Duration::from_millis(30));
                drop(sender.send((sent, sink)));
            });
        }
    });
    for task in 0..4 {
        assert_eq!(next(&results).0, [Some(true); 2], "task {task}");
    }
}

#[test]
fn a_sender_with_a_small_output_limit_loses_nothing_if_a_job_comes_between_its_sends() {
    // The socket gets full at a different message of the round each time.
    for bytes in [900, 950, 1000, 1050, 1100, 1150] {
        let (server, sockets) = sockets(options().with_max_output(4000, 1024));
        let mut peer = server.open("/");
        let socket = next(&sockets);
        let workers = server.workers().clone();
        let fill = async move {
            for count in 1.. {
                if count % 6 == 4 {
                    workers.run_everywhere(|_| {}).expect("a worker");
                }
                let payload = vec![count as u8; bytes];
                let mut send = Box::pin(wingbeat_transport::WebSocket::send(
                    &socket,
                    wingbeat_transport::Message::Binary(&payload),
                ));
                // Only a send that waits for the client outlasts some turns of the worker.
                let mut sent = poll_once(send.as_mut());
                for _ in 0..4 {
                    if sent.is_none() || count % 6 == 0 {
                        yield_now().await;
                    }
                    sent = sent.or_else(|| poll_once(send.as_mut()));
                }
                drop(send);
                match sent {
                    Some(sent) => sent.expect("open"),
                    None => return (count, socket),
                }
            }
            unreachable!("the client does not read")
        };
        let (count, _socket) = run_in(Place::OwnWorker, &server, fill);
        assert!(count > 6, "{count} messages");
        (1..=count).for_each(|number| assert_eq!(peer.recv_binary(), vec![number as u8; bytes]));
    }
}

#[test]
fn senders_elsewhere_leave_half_of_the_inbox_to_others() {
    let mut small = config();
    set_max_inbox_commands(&mut small, 20);
    let (server, _peers, mut sinks) = connect(small, options(), 20);
    let _held = hold(server.workers());
    let taken = sinks.iter_mut().map_while(|sink| try_send(sink, "news".into())).count();
    assert!((1..=10).contains(&taken), "{taken} messages");
}

#[test]
fn a_send_elsewhere_fails_at_once_after_any_close() {
    for closer in ["socket", "handle", "sink", "worker", "client"] {
        let (server, sockets) = sockets(options());
        let mut peer = server.open("/").rude();
        let mut socket = next(&sockets);
        let id = socket.handle().id();
        match closer {
            "worker" => in_turn(&server, move |turn| turn.close(id, CloseCode::NORMAL, "")),
            "client" => {
                peer.close(1000, "");
                assert_eq!(block_on(socket.recv()), None);
            }
            _ => {}
        }
        let held = hold(server.workers());
        match closer {
            "socket" => wingbeat_transport::WebSocket::close(&socket, CloseCode::NORMAL, ""),
            "handle" => socket.handle().close(CloseCode::NORMAL, "").expect("a worker"),
            "sink" => assert_eq!(poll_once(pin!(SinkExt::close(&mut socket))), Some(Ok(()))),
            _ => {}
        }
        let sent = poll_once(pin!(SinkExt::send(&mut socket, "late".into())));
        assert_eq!(sent, Some(Err(SendError::Closed)), "{closer}");
        drop(held);
        peer.expect_close(1000);
    }
}

#[test]
fn messages_keep_their_order_when_the_sender_changes_its_thread_or_uses_the_handle() {
    let (server, sockets) = sockets(options());
    let mut peer = server.open("/");
    let socket = Arc::new(next(&sockets));
    for (round, place) in PLACES.into_iter().cycle().take(30).enumerate() {
        let socket = socket.clone();
        let texts = [0, 1, 2].map(|step| (3 * round + step).to_string());
        run_in(place, &server, async move {
            socket.as_ref().send(texts[0].as_str().into()).await.expect("open");
            socket.handle().send(texts[1].as_str().into()).expect("a worker");
            socket.as_ref().send(texts[2].as_str().into()).await.expect("open");
        });
    }
    (0..90).for_each(|number| assert_eq!(peer.recv_text(), number.to_string()));
}

#[test]
fn a_shutdown_right_after_a_send_elsewhere_comes_after_its_message() {
    let (server, mut peers, mut sinks) = connect(config(), options(), 1);
    let held = hold(server.workers());
    assert_eq!(try_send(&mut sinks[0], "last words".into()), Some(true));
    let _stopping = server.shutdown(CloseCode::GOING_AWAY, PATIENCE);
    drop(held);
    assert_eq!(peers[0].recv_text(), "last words");
    peers[0].expect_close(1001);
}
