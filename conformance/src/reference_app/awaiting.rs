//! Replies that await something first, for the benchmark of callbacks that await.

use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use wingbeat_channels::{Outcome, Payload};

type Question = (Payload, oneshot::Sender<Payload>);

thread_local! {
    /// The queue of this worker's answering task. Each channel has at most one question in it.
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

/// Waits, as for a query to a database.
pub(super) async fn after_timer(payload: Payload, time: Duration) -> Outcome {
    // The box keeps the timer out of the future of `handle_in`, which all other events allocate, too.
    Box::pin(tokio::time::sleep(time)).await;
    Outcome::ok(payload)
}

fn spawn_answering() -> mpsc::UnboundedSender<Question> {
    let (sender, mut questions) = mpsc::unbounded_channel::<Question>();
    tokio::spawn(async move {
        while let Some((payload, answer)) = questions.recv().await {
            // This fails if the callback was cancelled.
            let _ = answer.send(payload);
        }
    });
    sender
}
