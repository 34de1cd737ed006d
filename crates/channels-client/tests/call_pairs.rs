//! Each call sees the effect of the calls before it, whether or not the socket's task has run between them. Each test
//! runs many times on both kinds of runtime, because the task chooses at random among events that are ready.

use std::future::ready;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Context, Poll};

use futures_util::FutureExt as _;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt as _, ReadBuf, duplex};
use tokio::runtime::Builder;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::sync::{oneshot, watch};
use tokio::time::timeout;
use wingbeat_channels_client::ChannelState::{Closed, Errored, Joined, Joining, Leaving};
use wingbeat_channels_client::{Channel, PushError, Socket, SocketState};
use wingbeat_testkit::PATIENCE;

use crate::support::{Client, Peer, Server, connect};

const ROUNDS: usize = 50;

fn on_both_runtimes(test: impl AsyncFn()) {
    repeat(&mut Builder::new_current_thread(), &test);
    repeat(Builder::new_multi_thread().worker_threads(2), &test);
}

fn repeat(builder: &mut Builder, test: &impl AsyncFn()) {
    let runtime = builder.enable_time().build().unwrap();
    for _ in 0..ROUNDS {
        runtime.block_on(async { timeout(PATIENCE, test()).await }).expect("the test hangs");
    }
}

async fn joined(socket: &Socket, client: &mut Client) -> Channel {
    let room = socket.channel("room:1", json!({}));
    let join = room.join();
    client.accept_join().await;
    join.await.unwrap();
    room
}

/// Sends these events, and returns when the socket has handled them.
async fn deliver(socket: &Socket, client: &mut Client, events: &[&str]) {
    let (handled, mut is_handled) = unbounded_channel();
    let callback = socket.on_message(move |message| {
        if message.event == "end" {
            handled.send(()).unwrap();
        }
    });
    for event in events.iter().chain(&["end"]) {
        client.send(json!([null, null, "room:1", event, {}])).await;
    }
    is_handled.recv().await.unwrap();
    socket.off(callback);
}

fn calls_of(room: &Channel, event: &str) -> UnboundedReceiver<()> {
    let (called, calls) = unbounded_channel();
    room.on(event, move |_| called.send(()).unwrap());
    calls
}

#[test]
fn opened_waits_for_the_connection_of_a_reconnect() {
    on_both_runtimes(async || {
        let (mut server, client, socket) = Server::with_client().await;
        assert!(socket.opened().await);
        let mut disconnect = Box::pin(socket.disconnect());
        assert_eq!((&mut disconnect).now_or_never(), None);
        assert_eq!(socket.state(), SocketState::Disconnected);
        assert_eq!(socket.opened().now_or_never(), Some(false));
        let (report, opens) = unbounded_channel();
        socket.on_open(move || _ = report.send(()));
        drop(client);
        disconnect.await;

        socket.reconnect();
        assert_eq!(socket.state(), SocketState::Connecting);
        assert_eq!(socket.opened().now_or_never(), None);
        let _client = server.accept().await;
        assert!(socket.opened().await);
        assert_eq!(opens.len(), 1, "a connection that is closing is not open");
        socket.reconnect();
        assert_eq!(socket.opened().now_or_never(), Some(true));
    });
}

#[test]
fn a_disconnect_and_a_reconnect_end_the_connection_and_its_joins() {
    on_both_runtimes(async || {
        let (mut server, mut client, socket) = Server::with_client().await;
        let room = joined(&socket, &mut client).await;
        socket.disconnect().now_or_never();
        socket.reconnect();
        assert_eq!((socket.state(), room.state()), (SocketState::Connecting, Errored));
        assert_eq!(socket.opened().now_or_never(), None);
        let join = room.join();
        let mut client = server.accept().await;
        client.accept_join().await;
        join.await.unwrap();
        assert_eq!((socket.state(), room.state()), (SocketState::Open, Joined));
    });
}

#[test]
fn no_channel_is_joined_after_a_disconnect_whose_connection_is_still_closing() {
    on_both_runtimes(async || {
        let (_server, mut client, socket) = Server::with_client().await;
        let room = joined(&socket, &mut client).await;
        socket.disconnect().now_or_never();
        assert_eq!(room.state(), Errored);
        assert!(matches!(room.join().await, Err(PushError::Disconnected)));
        assert_eq!(room.state(), Errored);
    });
}

#[test]
fn a_disconnect_that_waits_for_a_push_counts_for_later_calls() {
    on_both_runtimes(async || {
        let (_server, mut client, socket) = Server::with_client().await;
        let room = joined(&socket, &mut client).await;
        let joining = socket.channel("room:2", json!({}));
        joining.join();
        joining.push("say", json!({}));
        socket.disconnect().now_or_never();
        assert!(matches!(socket.ping().await, Err(PushError::Disconnected)));
        assert!(matches!(room.join().await, Err(PushError::Disconnected)));
        assert_eq!((room.state(), joining.state()), (Errored, Joining));
        client.accept_join().await;
        client.expect("say").await;
    });
}

#[test]
fn a_second_join_of_a_topic_fails_until_the_first_channel_is_dropped() {
    on_both_runtimes(async || {
        let (_server, mut client, socket) = Server::with_client().await;
        let first = joined(&socket, &mut client).await;
        let second = socket.channel("room:1", json!({}));
        let (sender, results) = std::sync::mpsc::channel();
        second.on_join(move |result| sender.send(result.is_err()).unwrap());
        let error = second.join().await.unwrap_err();
        assert!(matches!(error, PushError::AlreadyJoined(_)), "{error}");
        assert!(error.to_string().contains("clone that channel"), "{error}");
        assert_eq!(results.try_recv(), Ok(true));
        assert_eq!((first.state(), second.state()), (Joined, Closed));

        drop(second);
        let calls = calls_of(&first, "note");
        deliver(&socket, &mut client, &["note"]).await;
        assert_eq!(calls.len(), 1);

        drop(first);
        let third = socket.channel("room:1", json!({}));
        third.join();
        assert_eq!(client.recv().await[3], "phx_leave");
        assert_eq!(client.recv().await[3], "phx_join");
    });
}

#[test]
fn the_state_of_a_channel_follows_joins_and_leaves() {
    on_both_runtimes(async || {
        let (_server, mut client, socket) = Server::with_client().await;
        let older = joined(&socket, &mut client).await;
        older.join();
        assert_eq!(older.state(), Joined);

        let newer = socket.channel("room:1", json!({}));
        assert_eq!((older.state(), newer.state()), (Joined, Closed));
        older.leave();
        newer.join();
        assert_eq!((older.state(), newer.state()), (Leaving, Joining));
        older.join();
        assert_eq!((older.state(), newer.state()), (Leaving, Joining));
        newer.leave();
        assert_eq!(newer.state(), Leaving);
        assert!(matches!(newer.push("say", json!({})).await, Err(PushError::Closed)));

        let unjoined = socket.channel("room:2", json!({}));
        unjoined.leave();
        unjoined.join();
        assert_eq!(unjoined.state(), Closed);
    });
}

#[test]
fn a_result_comes_after_the_states_that_go_with_it() {
    on_both_runtimes(async || {
        let (_server, mut client, socket) = Server::with_client().await;
        let room = joined(&socket, &mut client).await;
        let push = room.push("say", json!({}));
        client.expect("say").await;
        drop(client);
        assert!(matches!(push.await, Err(PushError::Lost)));
        assert_eq!((socket.state(), room.state()), (SocketState::Connecting, Errored));
    });
}

#[test]
fn callbacks_see_the_states_that_they_report() {
    on_both_runtimes(async || {
        let (mut server, options) = Server::start();
        let socket = connect(options);
        let (report, mut states) = unbounded_channel();
        let (for_open, report_open, for_close) = (socket.clone(), report.clone(), socket.clone());
        socket.on_open(move || _ = report_open.send(for_open.state()));
        socket.on_close(move |_| _ = report.send(for_close.state()));
        let client = server.accept().await;
        assert!(socket.opened().await);
        assert_eq!(states.try_recv(), Ok(SocketState::Open));
        drop(client);
        assert_eq!(states.recv().await, Some(SocketState::Connecting));
    });
}

#[test]
fn a_callback_gets_the_next_message_and_none_after_off_or_leave() {
    on_both_runtimes(async || {
        let (_server, mut client, socket) = Server::with_client().await;
        let room = joined(&socket, &mut client).await;
        let (first, second) = (calls_of(&room, "first"), calls_of(&room, "second"));
        deliver(&socket, &mut client, &["first", "second"]).await;
        room.off_event("first");
        deliver(&socket, &mut client, &["first", "second"]).await;
        room.leave();
        deliver(&socket, &mut client, &["first", "second"]).await;
        assert_eq!((first.len(), second.len()), (1, 2));
    });
}

#[test]
fn the_calls_of_a_callback_apply_to_the_rest_of_a_burst() {
    on_both_runtimes(async || {
        let (_server, mut client, socket) = Server::with_client().await;
        let room = joined(&socket, &mut client).await;
        let (called, mut calls) = unbounded_channel();
        let removed = Arc::new(OnceLock::new());
        let (handle, to_remove, report) = (room.clone(), removed.clone(), called.clone());
        room.on("swap", move |_| {
            handle.off(*to_remove.get().unwrap());
            let (leaving, report) = (handle.clone(), report.clone());
            handle.on("tick", move |_| {
                report.send("added").unwrap();
                leaving.leave();
            });
        });
        removed.set(room.on("swap", move |_| called.send("removed").unwrap())).unwrap();
        deliver(&socket, &mut client, &["swap", "tick", "tick"]).await;
        assert_eq!(calls.try_recv(), Ok("added"));
        assert!(calls.is_empty());
    });
}

#[test]
fn a_callback_removes_a_callback_of_the_socket_among_other_calls() {
    on_both_runtimes(async || {
        let (_server, mut client, socket) = Server::with_client().await;
        let room = joined(&socket, &mut client).await;
        let (called, calls) = unbounded_channel();
        let removed = socket.on_message(move |message| {
            if message.event == "swap" {
                called.send(()).unwrap();
            }
        });
        let (socket_handle, room_handle) = (socket.clone(), room.clone());
        room.on("swap", move |_| {
            room_handle.push("say", json!({}));
            room_handle.off_event("other");
            socket_handle.off(removed);
        });
        let kept = calls_of(&room, "swap");
        deliver(&socket, &mut client, &["swap"]).await;
        assert_eq!((calls.len(), kept.len()), (0, 1));
    });
}

/// The end of a stream, which first runs a function. It stands for another thread that makes a call and then ends the
/// connection, just after the socket's task has found no commands.
struct CallAtEnd(oneshot::Receiver<Box<dyn FnOnce() + Send>>);

impl AsyncRead for CallAtEnd {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if let Ok(call) = self.0.try_recv() {
            call();
        }
        Poll::Ready(Ok(()))
    }
}

#[test]
fn a_callback_that_is_set_just_before_the_connection_ends_is_called() {
    on_both_runtimes(async || {
        let (ours, theirs) = duplex(1 << 10);
        let (input, output) = tokio::io::split(ours);
        let (at_end, call) = oneshot::channel();
        let stream = Mutex::new(Some(tokio::io::join(input.chain(CallAtEnd(call)), output)));
        let (_server, options) = Server::start();
        let dial = move || ready(stream.lock().unwrap().take().ok_or_else(|| io::Error::other("no second stream")));
        let socket = connect(options.with_dialer(dial));
        let mut client = Client(Peer::accept(theirs).await);
        let room = joined(&socket, &mut client).await;

        let (called, mut calls) = unbounded_channel();
        let handle = room.clone();
        _ = at_end.send(Box::new(move || _ = handle.on_error(move |_| _ = called.send(()))));
        drop(client);
        assert_eq!(calls.recv().await, Some(()));
    });
}

#[test]
fn a_callback_that_is_set_just_before_an_attempt_fails_gets_its_error() {
    on_both_runtimes(async || {
        let (_server, options) = Server::start();
        let (report, mut reports) = unbounded_channel();
        let (connected, handle) = watch::channel(None::<Socket>);
        let socket = connect(options.with_params_from(move || {
            let (mut handle, report) = (handle.clone(), report.clone());
            async move {
                let socket = handle.wait_for(Option::is_some).await.unwrap().clone().unwrap();
                _ = report.send("attempt");
                socket.on_error(move |_| _ = report.send("error"));
                Err("no token")
            }
        }));
        connected.send_replace(Some(socket));
        assert_eq!([reports.recv().await, reports.recv().await], [Some("attempt"), Some("error")]);
    });
}

/// On another thread, the first attempt may fail before the callback is set.
#[test]
fn a_callback_that_is_set_before_the_task_runs_gets_the_first_error() {
    repeat(&mut Builder::new_current_thread(), &async || {
        let (_server, options) = Server::start();
        let socket = connect(options.with_params_from(|| ready(Err("no token"))));
        let (report, errors) = unbounded_channel();
        socket.on_error(move |_| _ = report.send(()));
        assert!(matches!(socket.ping().await, Err(PushError::Disconnected)));
        assert!(!errors.is_empty());
    });
}

#[test]
fn the_drop_of_the_last_handle_comes_after_all_calls() {
    on_both_runtimes(async || {
        let (_server, mut client, socket) = Server::with_client().await;
        assert!(socket.opened().await);
        let room = socket.channel("room:1", json!({}));
        room.join();
        room.push("say", json!({}));
        drop((room, socket));
        for event in ["phx_join", "say", "phx_leave"] {
            client.expect(event).await;
        }
    });
}
