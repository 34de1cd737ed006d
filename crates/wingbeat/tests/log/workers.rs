//! Tests that the log reports a stuck worker, with the name of the callback, while the worker is still stuck.

use std::sync::Mutex;

use wingbeat::prelude::*;
use wingbeat_testkit::{Peer, eventually};

use super::run_json;

static LOCK: Mutex<()> = Mutex::new(());

struct Guest;

impl Socket for Guest {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Locking>("*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

/// A channel whose `join` blocks on `LOCK`. For the topic `later`, it does so after an `await`.
struct Locking;

impl Channel for Locking {
    type Socket = Guest;
    type In = RawEvent;

    async fn join(topic: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        if topic.as_str() == "later" {
            tokio::task::yield_now().await;
        }
        drop(LOCK.lock());
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

#[test]
#[ignore = "the other tests start it"]
fn servers_that_deadlock() {
    wingbeat::log::init();
    let held = LOCK.lock().unwrap();
    let mut servers = ["now", "later"].map(|topic| {
        let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into())).socket::<Guest>("/socket");
        let (handle, running) = (endpoint.handle(), endpoint.start(not_found()).unwrap());
        let mut client = Peer::open(running.local_addr(), "/socket/websocket?vsn=2.0.0");
        assert!(handle.is_alive() && handle.is_ready());
        client.send_text(&format!(r#"["1","1","{topic}","phx_join",{{}}]"#));
        (handle, running, client)
    });
    for (handle, ..) in &servers {
        eventually("the worker is stuck", || !handle.is_alive());
        assert!(!handle.is_ready());
    }
    drop(held);
    for (handle, running, client) in &mut servers {
        assert!(client.recv_text().contains(r#""status":"ok""#));
        eventually("the worker goes on", || handle.is_alive() && handle.is_ready());
        eventually("it is counted", || running.stats().slow_turns.keys().any(|callback| callback.contains("Guest")));
    }
}

#[test]
fn a_deadlock_is_reported_while_it_lasts_in_real_time() {
    let lines = run_json("workers::servers_that_deadlock", None);
    for message in ["a worker is stuck", "a callback blocks its worker"] {
        for callback in ["handle_message of", "code after an await in a callback of"] {
            let says = |line: &serde_json::Value, key, text| line[key].as_str().is_some_and(|said| said.contains(text));
            let names = |line| says(line, "callback", callback) && says(line, "callback", "Guest");
            assert!(lines.iter().any(|line| says(line, "message", message) && names(line)), "{callback}: {lines:#?}");
        }
    }
}
