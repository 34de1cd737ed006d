//! Replies that await something first, for the benchmark of callbacks that await.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use wingbeat_channels::{Outcome, Payload};

type Question = (Payload, oneshot::Sender<Payload>);

thread_local! {
    /// The queue of the task that returns payloads to the channels of this worker. Each channel has at most one payload
    /// in the queue.
    static QUESTIONS: mpsc::UnboundedSender<Question> = spawn_answering();
}

pub(super) async fn after_yield(payload: Payload) -> Outcome {
    tokio::task::yield_now().await;
    Outcome::ok(payload)
}

/// Gets the payload back from another task, as from an actor or a cache.
pub(super) async fn after_task(payload: Payload) -> Outcome {
    let (sender, answer) = oneshot::channel();
    QUESTIONS.with(|questions| questions.send((payload, sender))).expect("the task lives as long as its worker");
    Outcome::ok(answer.await.expect("the task answers every question"))
}

/// Replies with the payload after `time`, like a callback that waits for a database query.
pub(super) async fn after_timer(payload: Payload, time: Duration) -> Outcome {
    // The timer is boxed so that it does not enlarge the future of `handle_in`, which is allocated for all other
    // events, too.
    Box::pin(tokio::time::sleep(time)).await;
    Outcome::ok(payload)
}

fn spawn_answering() -> mpsc::UnboundedSender<Question> {
    let (sender, mut questions) = mpsc::unbounded_channel::<Question>();
    tokio::spawn(async move {
        while let Some((payload, answer)) = questions.recv().await {
            // `send` fails if the callback that waits for the answer was cancelled.
            let _ = answer.send(payload);
        }
    });
    sender
}
