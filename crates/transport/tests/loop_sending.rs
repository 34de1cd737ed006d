//! A loop sends without waiting for its worker, but keeps the order, the errors and a fair share of the thread.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use futures_util::{SinkExt, StreamExt};
use wingbeat_testkit::upgrade;
use wingbeat_transport::in_memory::MemoryLimits;
use wingbeat_transport::{CloseCode, Message, MessageKind, OwnedMessage, SendError, Server, WebSocket};
use wingbeat_websocket::handshake::{HeadLimits, parse_head};

use crate::duplex::block;
use crate::support::clock::{block_for, poll_once};
use crate::support::{config, options};
use crate::websocket_loop::{next, serve_with};

/// Runs a loop to its end, and returns the texts that its client gets. The server has no watchdog, whose jobs would
/// make a send wait on a busy machine.
async fn texts_of<F: Future<Output = ()> + Send + 'static>(serve: fn(WebSocket) -> F) -> Vec<String> {
    let (worker, running) = Server::new(config()).socket("/", options(), serve).into_local().expect("a worker");
    let read = async {
        let request = upgrade("/", "localhost", "");
        let (request, _) = parse_head(request.as_bytes(), HeadLimits::DEFAULT).expect("HTTP").expect("a whole head");
        let (_, client) = running.connect(request.into_parts().0, None, MemoryLimits::default()).await.expect("open");
        let mut texts = Vec::new();
        while let Some(message) = client.recv().await {
            texts.extend(message.as_text().map(str::to_owned));
        }
        assert_eq!(client.closed().map(|frame| frame.code()), Some(CloseCode::NORMAL), "the loop has not panicked");
        texts
    };
    tokio::select! {
        texts = read => texts,
        result = worker => panic!("the worker has ended: {result:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_send_is_ready_at_once() {
    let texts = texts_of(|socket| async move {
        for text in ["one", "two"] {
            assert_eq!(poll_once(pin!(socket.send(Message::Text(text)))), Some(Ok(())));
        }
    });
    assert_eq!(texts.await, ["one", "two"]);
}

#[test]
fn a_send_fails_after_a_close_by_the_handle() {
    let (sender, results) = channel();
    let server = serve_with(options(), move |socket| {
        let sender = sender.clone();
        async move {
            socket.handle().close(CloseCode::POLICY, "").expect("a worker");
            sender.send(socket.send("late".into()).await).expect("the test waits");
        }
    });
    server.open("/").expect_close(1008);
    assert_eq!(next(&results), Err(SendError::Closed));
}

#[test]
fn a_send_overtakes_no_command_job_or_unfinished_message() {
    let server = serve_with(options(), async |socket: WebSocket| {
        let handle = socket.handle();
        handle.send("0".into()).expect("a worker");
        socket.send("1".into()).await.expect("open");
        handle.send_many(["2".into()]).expect("a worker");
        handle.reply("3".into()).expect("a worker");
        assert_eq!(poll_once(pin!(socket.send("4".into()))), cfg!(unix).then_some(Ok(())));
        socket.send("5".into()).await.expect("open");
        let mut stream = socket.stream(MessageKind::Text);
        stream.send("6").await.expect("open");
        let (sent, finished) = tokio::join!(socket.send("7".into()), stream.finish(""));
        sent.and(finished).expect("open");
    });
    let mut peer = server.open("/");
    (0..8).for_each(|number| assert_eq!(peer.recv_text(), number.to_string()));
    peer.expect_close(1000);
}

/// The clock stands still, so no timer causes the turn that writes.
#[test]
fn what_a_spawned_task_sends_is_written() {
    let server = serve_with(options(), async |socket: WebSocket| {
        let (sink, stream) = socket.split();
        tokio::spawn(stream.map(Ok).forward(sink));
    });
    let mut peer = server.open("/");
    for bytes in [1, 100_000, 1, 3 << 20] {
        peer.send_binary(&vec![7; bytes]);
        assert_eq!(peer.recv_binary().len(), bytes);
    }
}

#[test]
fn a_loop_that_only_sends_lets_other_tasks_run() {
    for (bytes, uses_sink, most) in [(1, false, 200), (1, true, 200), (100_000, false, 20), (100_000, true, 20)] {
        let (sender, counts) = channel();
        let server = serve_with(options(), move |mut socket| {
            let sender = sender.clone();
            async move {
                let has_run = Arc::new(AtomicBool::new(false));
                let flag = has_run.clone();
                tokio::spawn(async move { flag.store(true, Ordering::Relaxed) });
                let mut count = 0;
                while !has_run.load(Ordering::Relaxed) {
                    let message = OwnedMessage::binary(vec![7; bytes]);
                    let sent = match uses_sink {
                        true => SinkExt::send(&mut socket, message).await,
                        false => WebSocket::send(&socket, message.as_message()).await,
                    };
                    sent.expect("open");
                    count += 1;
                }
                sender.send(count).expect("the test waits");
            }
        });
        let mut peer = server.open("/");
        while peer.try_recv().is_some() {}
        let count = next(&counts);
        assert!(count <= most, "{count} messages of {bytes} bytes");
    }
}

#[test]
fn an_endless_sender_leaves_budget_for_the_other_futures_of_its_task() {
    for uses_sink in [false, true] {
        let (sender, results) = channel();
        let server = serve_with(options(), move |mut socket| {
            let sender = sender.clone();
            async move {
                let endless = async {
                    for _ in 0..200 {
                        let sent = match uses_sink {
                            true => SinkExt::send(&mut socket, "part".into()).await,
                            false => WebSocket::send(&socket, "part".into()).await,
                        };
                        sent.expect("open");
                    }
                };
                let has_starved = tokio::select! {
                    biased;
                    () = endless => true,
                    () = tokio::task::coop::consume_budget() => false,
                };
                sender.send(has_starved).expect("the test waits");
            }
        });
        let _peer = server.open("/");
        assert!(!next(&results), "with the sink: {uses_sink}");
    }
}

#[test]
fn a_loop_that_computes_between_its_sends_does_not_hold_them_back() {
    let (sender, blocks) = channel();
    let server = serve_with(options(), move |socket| {
        let sender = sender.clone();
        async move {
            socket.send("first".into()).await.expect("open");
            block_for(Duration::from_millis(30));
            assert_eq!(poll_once(pin!(socket.send("second".into()))), Some(Ok(())));
            block(&sender);
        }
    });
    let mut peer = server.open("/");
    let _blocked = next(&blocks);
    assert_eq!(peer.recv_text(), "first");
}

#[tokio::test(start_paused = true)]
async fn a_loop_that_computes_between_its_sends_soon_lets_the_worker_run() {
    let texts = texts_of(|socket| async move {
        while poll_once(pin!(socket.send("step".into()))).is_some() {
            block_for(Duration::from_millis(20));
        }
    });
    let count = texts.await.len();
    assert!((2..=5).contains(&count), "{count} sends");
}
