//! Tests that questions without an answer leave no memory behind. This file is a program of its own, because it
//! replaces the allocator. The testing kit runs the server in the test's thread, for which the allocator counts.

#[path = "asking/app.rs"]
#[allow(dead_code, reason = "these tests use only a part")]
mod app;
#[path = "../../websocket/tests/counting/mod.rs"]
mod counting;

use std::sync::Arc;
use std::task::{self, Poll, Waker};
use std::time::Duration;

use serde_json::json;
use wingbeat_channels::hooks::memory_client;
use wingbeat_channels::testing::{TestEndpoint, TestSocket};
use wingbeat_channels::{AskError, Config, MountOptions, RateLimits, Reply};

use app::{App, User};

/// The number of questions in one round, which is the most that a client may have open.
const AT_ONCE: usize = 64;
const QUESTIONS: usize = 100_000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    LosesClient,
    TimesOut,
    Dropped,
}

async fn join(endpoint: &TestEndpoint) -> (TestSocket, wingbeat_channels::testing::TestChannel) {
    let socket = endpoint.connect::<User>(json!({})).await.unwrap();
    let (_, channel) = socket.join("doc:1", json!({})).await.unwrap();
    (socket, channel)
}

async fn settle(endpoint: &TestEndpoint) {
    endpoint.run(tokio::time::sleep(Duration::from_millis(1))).await;
}

/// Asks the client of the latest join, which is `socket`, and lets the questions end with `fate`.
async fn ask_in_vain(app: &Arc<App>, socket: &TestSocket, fate: Fate) {
    let (endpoint, handle) = (socket.endpoint(), app.handle());
    let asking = [(); AT_ONCE].map(|()| tokio::spawn(handle.ask::<bool>("q", ()).into_future()));
    settle(&endpoint).await;
    for _ in 0..AT_ONCE {
        let received = memory_client(socket).poll_recv(&mut task::Context::from_waker(Waker::noop()));
        assert!(matches!(received, Poll::Ready(Some(_))), "each question is sent");
    }
    match fate {
        Fate::LosesClient => socket.close().await,
        Fate::TimesOut => {}
        Fate::Dropped => asking.iter().for_each(tokio::task::JoinHandle::abort),
    }
    for task in asking {
        match (fate, task.await) {
            (Fate::LosesClient, Ok(Err(AskError::Ended))) | (Fate::TimesOut, Ok(Err(AskError::TimedOut(_)))) => {}
            (_, result) => assert!(fate == Fate::Dropped && result.is_err(), "{fate:?}: {result:?}"),
        }
    }
    // The worker keeps the timer entry of a closed connection until the entry is due, so let that time pass.
    endpoint.run(tokio::time::sleep(Duration::from_secs(60))).await;
}

#[test]
fn questions_that_time_out_are_dropped_or_lose_their_client_leave_the_heap_as_it_was_under_load() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    let _runtime = runtime.enter();
    let options = MountOptions::new().with_timeout(None).with_rate_limits(RateLimits::none());
    let (endpoint, app) = App::endpoint(Config::new(), options);
    let endpoint = TestEndpoint::start(endpoint);
    for fate in [Fate::LosesClient, Fate::TimesOut, Fate::Dropped] {
        let (socket, channel) = runtime.block_on(join(&endpoint));
        let run = async |rounds| {
            for _ in 0..rounds {
                let other = if fate == Fate::LosesClient { Some(join(&endpoint).await.0) } else { None };
                ask_in_vain(&app, other.as_ref().unwrap_or(&socket), fate).await;
            }
        };
        // Ten rounds before the measurement let the worker's queues grow to their final size. An answered question then
        // frees anything that the unanswered ones may have left. So the measurement also notices entries that remain
        // from its own last round.
        let handle = app.handle();
        runtime.block_on(async {
            run(10).await;
            let asking = tokio::spawn(handle.ask::<bool>("q", ()).into_future());
            channel.answer("q", Reply::ok(true)).await;
            assert!(asking.await.unwrap().unwrap());
        });
        let ((), grown, _) = counting::measure(|| runtime.block_on(run(QUESTIONS.div_ceil(3 * AT_ONCE))));
        assert!(grown as isize <= 0, "{fate:?}: the heap has grown by {grown} bytes");
    }
}
