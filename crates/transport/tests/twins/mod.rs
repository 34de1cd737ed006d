//! The same programs run on axum's WebSockets and on `AxumSocket`. Client and application must see the same, except for
//! the differences that the manual lists.

mod app;
mod differences;
mod on_axum;
mod on_wingbeat;

use std::io::ErrorKind;
use std::time::Duration;

use axum::Router;
use wingbeat_testkit::{Background, Peer, eventually, upgrade};
use wingbeat_transport::Drain;
use wingbeat_websocket::Received;

use self::app::{App, FLOOD};
use crate::support::TestServer;

/// The guide lists the common differences from axum, and the API docs list the rest.
const PAGE: &str = concat!(
    include_str!("../../../../docs/guide/coming-from-axum.md"),
    include_str!("../../src/recv_loop/axum_socket.rs")
);

#[test]
fn the_client_closes() {
    compare(
        |run| {
            run.peer().close(4001, "bye");
            if run.program == "feed" {
                run.let_pass(Duration::from_secs(2));
                run.command("return");
            }
        },
        |program, seen| {
            if matches!(program, "terminal" | "feed") {
                seen.allow_code("the client closes and you don't read to the end", 4001);
                seen.reason = "bye".to_owned();
            }
        },
    );
}

#[test]
fn the_application_closes() {
    compare(|run| run.command("close"), |_, _| {});
}

#[test]
fn the_connection_is_cut() {
    for cut in [Peer::reset, drop] {
        let scenario = |run: &mut Run| {
            cut(run.peer.take().expect("a client"));
            // Only a send shows the feed that its client is gone.
            eventually("the program ends", || {
                if run.program == "feed" && run.app.events.is_empty() {
                    run.command("news");
                }
                *run.app.end.lock()
            });
        };
        compare(scenario, |_, _| {});
    }
}

#[test]
fn the_client_reads_slowly() {
    let scenario = |run: &mut Run| {
        run.command("flood");
        run.peer().peek_frame();
        run.let_pass(Duration::from_secs(15));
        run.app.log("the client begins to read");
        for _ in 0..FLOOD {
            run.receive();
        }
        run.command("close");
    };
    compare(scenario, |_, _| {});
}

/// Many loops end at the first message that is no text, so they must not see the Pong to a Ping of the server.
#[test]
fn the_client_is_idle() {
    let scenario = |run: &mut Run| {
        run.let_pass(Duration::from_secs(45));
        if run.workers.is_some() {
            expect_row("a client is silent");
            assert!(matches!(run.peer().recv(), Received::Ping(_)));
        }
        run.command("close");
    };
    compare(scenario, |_, _| {});
}

#[test]
fn the_application_returns_early() {
    compare(|run| run.command("return"), |_, seen| seen.allow_code("you drop the socket without a Close", 1011));
}

#[test]
fn the_application_panics() {
    compare(|run| run.command("panic"), |_, seen| seen.allow_code("the callback panics", 1011));
}

#[test]
fn the_server_shuts_down() {
    let scenario = |run: &mut Run| {
        if let Some(mut workers) = run.workers.take() {
            let drain = Drain::default().with_within(Duration::from_secs(3600));
            let drained = workers.drain(drain);
            run.receive();
            workers.clock().finish(drained);
        }
        // axum's graceful shutdown ignores WebSockets. They end with the runtime.
        run.runtime = None;
    };
    compare(scenario, |program, seen| {
        seen.allow_code("the server shuts down", 1012);
        assert_eq!(seen.callback, "cancelled");
        if program != "feed" {
            seen.application.push("an error".to_owned());
            seen.callback = "failed";
        }
    });
}

/// Runs each program on both servers. `allow` turns what was seen with axum into what Wingbeat must show.
fn compare(scenario: impl Fn(&mut Run), allow: fn(&str, &mut Seen)) {
    for program in ["chat", "terminal", "feed", "tunnel", "pongs"] {
        let [mut expected, seen] = [on_axum::set_up, on_wingbeat::set_up].map(|set_up| {
            let mut run = Run::start(program, set_up);
            run.greet();
            scenario(&mut run);
            run.finish()
        });
        allow(program, &mut expected);
        assert_eq!(seen, expected, "{program}");
    }
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Seen {
    client: Vec<String>,
    /// The close code that a browser would report.
    code: Option<u16>,
    reason: String,
    application: Vec<String>,
    callback: &'static str,
}

impl Seen {
    /// axum cuts the connection, but Wingbeat sends a Close with `code`, as this `row` of the manual says.
    fn allow_code(&mut self, row: &str, code: u16) {
        expect_row(row);
        assert_eq!(self.code.replace(code), Some(1006), "{row}");
    }
}

fn expect_row(row: &str) {
    let (_, differences) = PAGE.split_once("## What behaves differently").expect("the heading");
    let start = format!("| {row} |");
    let has_row = differences.lines().any(|line| line.trim_start_matches("/// ").starts_with(&start));
    assert!(has_row, "the manual lacks the row: {row}");
}

/// One program on one server, with one client.
struct Run {
    program: &'static str,
    app: App,
    peer: Option<Peer>,
    seen: Seen,
    workers: Option<TestServer>,
    runtime: Option<Background>,
}

impl Run {
    fn start(program: &'static str, set_up: fn(App) -> (Router, Option<TestServer>)) -> Self {
        let app = App::new();
        let (router, workers) = set_up(app.clone());
        let (addr, runtime) =
            Background::listen(|listener| async { axum::serve(listener, router).await.expect("it serves") });
        let mut peer = Peer::connect(addr);
        let response = peer.ask(&upgrade(&format!("/{program}"), addr, "Sec-WebSocket-Protocol: v2, v1\r\n"));
        assert_eq!(response.status, 101);
        assert_eq!(response.all("sec-websocket-protocol"), ["v2"]);
        Self { program, app, peer: Some(peer), seen: Seen::default(), workers, runtime: Some(runtime) }
    }

    /// Exchanges some messages. Nothing is under way afterwards.
    fn greet(&mut self) {
        if self.program == "pongs" {
            for _ping in 0..3 {
                self.receive();
            }
        }
        if self.program == "feed" {
            eventually("the feed subscribes", || self.app.events.receiver_count() > 0);
        } else {
            self.peer().send_binary(b"bytes");
            self.peer().ping(b"there?");
            self.receive();
        }
        self.command("hello");
        self.receive();
    }

    fn peer(&mut self) -> &mut Peer {
        self.peer.as_mut().expect("an open connection")
    }

    fn command(&mut self, command: &str) {
        if self.program == "feed" {
            let _ = self.app.events.send(command.to_owned());
        } else {
            self.peer().send_text(command);
        }
    }

    /// axum's WebSockets have no timers, so only Wingbeat needs the time.
    fn let_pass(&self, time: Duration) {
        if let Some(workers) = &self.workers {
            workers.clock().advance(time);
        }
    }

    /// Records the next frame. The client leaves after the last one.
    fn receive(&mut self) {
        match self.peer().recv_or_error() {
            Ok(Some(Received::Close(Some(frame)))) => {
                self.seen.code = Some(frame.code().value());
                self.seen.reason = frame.reason().to_owned();
            }
            Ok(Some(Received::Close(None))) => self.seen.code = Some(1005),
            Ok(Some(Received::Binary(bytes))) => self.seen.client.push(format!("{} x {}", bytes.len(), bytes[0])),
            Ok(Some(other)) => self.seen.client.push(format!("{other:?}")),
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                panic!("{} hangs after {:?}", self.program, self.seen)
            }
            Ok(None) | Err(_) => self.seen.code = Some(1006),
        }
        if self.seen.code.is_some() {
            self.peer = None;
        }
    }

    fn finish(mut self) -> Seen {
        while self.peer.is_some() {
            self.receive();
        }
        let callback = eventually("the callback ends", || *self.app.end.lock());
        let application = self.app.lines.lock().clone();
        Seen { application, callback, ..self.seen }
    }
}
