//! A program sends, and ends right away. Its client gets every message whose send has returned.

use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::time::Duration;

use axum::Router;
use axum::routing::any;
use futures_util::SinkExt;
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::sync::{mpsc, oneshot};
use wingbeat_testkit::{Peer, Program};
use wingbeat_transport::{AxumSocket, Server, WebSocketUpgrade, WorkerId, Workers};
use wingbeat_websocket::Received;

use crate::support::config;
use crate::support::wrapping::Wrapping;

/// Makes the test act as the program. The value is how it ends.
const ENDING: &str = "TEST_ENDING";

const MESSAGES: usize = 100;

#[test]
fn the_client_gets_the_last_messages_however_the_program_ends() {
    if let Ok(ending) = std::env::var(ENDING) {
        return run_program(&ending);
    }
    for ending in [
        "exit",
        "exit on the worker",
        "exit on the worker, behind a job",
        "exit on another worker",
        "return",
        "return, with a stream of axum's",
        "return, with a stream of axum's and one thread",
    ] {
        let mut command = Command::new(std::env::current_exe().expect("this program"));
        command.args(["--exact", std::thread::current().name().expect("the name of the test"), "--nocapture"]);
        let mut program = Program::start(command.env(ENDING, ending).stdout(Stdio::piped()));
        let output = program.stdout.up_to(" is the address");
        let address = output.split_whitespace().find_map(|word| word.parse().ok()).expect("an address");
        let mut peer = Peer::open(address, "/");
        for number in 0..MESSAGES {
            let text = peer.try_recv();
            assert_eq!(text, Some(Received::Text(number.to_string().into())), "{ending}");
        }
        assert!(program.wait().success(), "{ending}");
    }
}

fn run_program(ending: &str) {
    let mut builder =
        if ending.contains("one thread") { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    builder.enable_all().build().expect("a runtime").block_on(async {
        let (mut socket, own, workers) = accept(ending.contains("stream of axum's")).await;
        let other = workers.ids().find(|worker| *worker != own).expect("two workers");

        // A task keeps the worker from the messages until the program is ending.
        let (blocks, is_blocked) = oneshot::channel();
        let (release, released) = channel();
        let exits_there = ending.starts_with("exit on the worker");
        let block = async move {
            blocks.send(()).expect("the program waits");
            released.recv().expect("the program sends");
            if exits_there {
                std::process::exit(0);
            }
            std::thread::sleep(Duration::from_millis(200));
        };
        workers.run(own, |_| drop(tokio::spawn(block))).expect("a worker");
        is_blocked.await.expect("the task runs");
        if ending.contains("behind a job") {
            workers.run(own, |_| {}).expect("a worker");
        }

        for number in 0..MESSAGES {
            socket.feed(number.to_string().into()).await.expect("open");
        }
        socket.flush().await.expect("open");
        std::mem::forget(socket);
        release.send(()).expect("the task waits");
        match ending {
            "exit" => std::process::exit(0),
            "exit on another worker" => workers.run(other, |_| std::process::exit(0)).expect("a worker"),
            _ => {}
        }
        if ending.starts_with("exit") {
            std::future::pending::<()>().await;
        }
    });
}

/// Serves until the first WebSocket is open. Returns it with its worker.
async fn accept(stays_with_axum: bool) -> (AxumSocket, WorkerId, Workers) {
    let (mounted, running) = Server::new(config().with_threads(2)).into_service().expect("workers");
    let workers = running.workers().clone();
    let (sender, mut opened) = mpsc::unbounded_channel();
    let handler = async move |upgrade: WebSocketUpgrade| {
        upgrade.on_upgrade_axum(async move |socket| {
            let thread = std::thread::current().name().map(str::to_owned);
            drop(sender.send((socket, thread)));
        })
    };
    let app = mounted.attach(Router::new().route("/", any(handler)));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
    println!("{} is the address", listener.local_addr().expect("bound"));
    if stays_with_axum {
        tokio::spawn(axum::serve(Wrapping(listener), app).into_future());
    } else {
        tokio::spawn(axum::serve(listener, app).into_future());
    }
    let (socket, thread) = opened.recv().await.expect("a client");
    let worker = workers.ids().find(|worker| thread == Some(format!("wingbeat-{}", worker.index())));
    (socket, worker.expect("callbacks run on a worker"), workers)
}
