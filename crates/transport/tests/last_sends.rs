//! A program sends, and ends right away. Its client gets every message whose send has returned.

use std::net::{SocketAddr, TcpStream};
use std::process::{Command, Stdio};
use std::sync::mpsc::channel;
use std::time::Duration;

use axum::Router;
use axum::routing::any;
use futures_util::SinkExt;
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::sync::{mpsc, oneshot};
use wingbeat_testkit::{Identity, PATIENCE, Peer, Program};
use wingbeat_transport::listen::{Listener, raise_open_files_limit};
use wingbeat_transport::workers::{WorkerId, Workers};
use wingbeat_transport::{AxumSocket, Server, WebSocketUpgrade};
use wingbeat_websocket::Received;

use crate::support::wire::{open, tls_config};
use crate::support::wrapping::Wrapping;
use crate::support::{config, hold};

/// Makes the test act as the program. The value is how it ends.
const ENDING: &str = "TEST_ENDING";

/// The certificate and the key of a program with TLS.
const IDENTITY: [&str; 2] = ["TEST_CERTIFICATE", "TEST_KEY"];

const MESSAGES: usize = 100;

/// More than tokio's budget lets a task write to in one go.
const CLIENTS: usize = 150;

/// Runs the current test again, as the program. Returns it with its address.
fn start(ending: &str, variables: &[(&str, &str)]) -> (Program, SocketAddr) {
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command.args(["--exact", std::thread::current().name().expect("the name of the test"), "--nocapture"]);
    command.env(ENDING, ending).envs(variables.iter().copied());
    let mut program = Program::start(command.stdout(Stdio::piped()));
    let output = program.stdout.up_to(" is the address");
    let address = output.split_whitespace().find_map(|word| word.parse().ok()).expect("an address");
    (program, address)
}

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
        let (mut program, address) = start(ending, &[]);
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
    println!("{} is the address", serve(app, stays_with_axum).await);
    let (socket, thread) = opened.recv().await.expect("a client");
    let worker = workers.ids().find(|worker| thread == Some(format!("wingbeat-{}", worker.index())));
    (socket, worker.expect("callbacks run on a worker"), workers)
}

#[test]
fn a_last_broadcast_reaches_every_client_over_any_stream() {
    let _ = raise_open_files_limit();
    if let Ok(ending) = std::env::var(ENDING) {
        return Builder::new_multi_thread().enable_all().build().expect("a runtime").block_on(broadcast(ending));
    }
    let identity = Identity::localhost();
    let variables = [(IDENTITY[0], &*identity.certificate), (IDENTITY[1], &*identity.key)];
    let mut losses = Vec::new();
    for stream in ["TCP", "TLS", "a stream of axum's"] {
        for places in ["send and exit on the worker", "exit on the worker", "exit"] {
            let ending = format!("{places}, with {stream}");
            let (mut program, address) = start(&ending, &variables);
            let connect = |_| {
                let socket = TcpStream::connect(address).expect("the program listens");
                socket.set_read_timeout(Some(PATIENCE)).expect("a timeout");
                socket.set_nodelay(true).expect("an option");
                if stream == "TLS" { open(identity.encrypt(socket), "/", "") } else { open(socket, "/", "") }
            };
            let mut peers: Vec<_> = (0..CLIENTS).map(connect).collect();
            let goodbye = Some(Received::Text("goodbye".into()));
            let received = peers.iter_mut().map(|peer| peer.recv_or_error().ok().flatten());
            let lost = received.filter(|message| *message != goodbye).count();
            if lost > 0 {
                losses.push((lost, ending.clone()));
            }
            assert!(program.wait().success(), "{ending}");
        }
    }
    assert_eq!(losses, []);
}

/// Waits for all clients, says goodbye to each, and exits.
async fn broadcast(ending: String) {
    let (sender, mut opened) = mpsc::unbounded_channel();
    let handler =
        async move |upgrade: WebSocketUpgrade| upgrade.on_upgrade_axum(async move |socket| drop(sender.send(socket)));
    let app = Router::new().route("/", any(handler));
    let (running, address) = if ending.contains("TLS") {
        let [certificate, key] = IDENTITY.map(|name| std::env::var(name).expect("the test sets it"));
        let listener = Listener::tcp(config().listen).with_tls(tls_config(&Identity { certificate, key }));
        let running = Server::new(config().with_listener(listener)).start(app).expect("a loopback port");
        let address = running.local_addr();
        (running, address)
    } else {
        let (mounted, running) = Server::new(config()).into_service().expect("workers");
        (running, serve(mounted.attach(app), ending.contains("stream of axum's")).await)
    };
    println!("{address} is the address");
    let mut sockets = Vec::new();
    while sockets.len() < CLIENTS {
        sockets.push(opened.recv().await.expect("a client"));
    }

    let say_goodbye = async move {
        for socket in &mut sockets {
            socket.send("goodbye".into()).await.expect("open");
        }
        std::mem::forget(sockets);
    };
    let workers = running.workers();
    let worker = workers.ids().next().expect("one");
    if ending.starts_with("send and exit on the worker") {
        let task = async move {
            say_goodbye.await;
            std::process::exit(0);
        };
        workers.run(worker, |_| drop(tokio::spawn(task))).expect("a worker");
    } else if ending.starts_with("exit on the worker") {
        let (blocks, is_blocked) = oneshot::channel();
        let (release, released) = channel();
        let task = async move {
            blocks.send(()).expect("the program waits");
            released.recv().expect("the program sends");
            std::process::exit(0);
        };
        workers.run(worker, |_| drop(tokio::spawn(task))).expect("a worker");
        is_blocked.await.expect("the task runs");
        say_goodbye.await;
        release.send(()).expect("the task waits");
    } else {
        let held = hold(workers);
        say_goodbye.await;
        drop(held);
        std::process::exit(0);
    }
    std::future::pending::<()>().await;
}

/// Lets axum serve `app`, and returns its address.
async fn serve(app: Router, stays_with_axum: bool) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a loopback port");
    let address = listener.local_addr().expect("bound");
    if stays_with_axum {
        tokio::spawn(axum::serve(Wrapping(listener), app).into_future());
    } else {
        tokio::spawn(axum::serve(listener, app).into_future());
    }
    address
}
