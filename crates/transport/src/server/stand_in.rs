//! Saves a system call when a task wakes the event loop, as each call of the HTTP API does.
//!
//! The event loop is the main future of its runtime, which tokio polls after at most 61 tasks. As a task, the loop and
//! all its connections would wait behind every ready task. But before tokio polls its main future, it asks the kernel
//! for events, even if it has just done so. A task, the *stand-in*, therefore polls the loop instead if that delays
//! nothing: the runtime has few tasks, and its thread has slept since the stand-in last ran.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::mem::ManuallyDrop;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, ThreadId};

use futures_util::future::{MaybeDone, maybe_done};
use tokio::runtime::{Handle, RuntimeMetrics};

use crate::server::failure;

/// The most tasks that a runtime may have for the stand-in to be used. The loop then waits no longer than otherwise.
const MAX_TASKS: usize = 61;

type LoopFuture = MaybeDone<Pin<Box<dyn Future<Output = io::Result<()>>>>>;

thread_local! {
    /// The stand-in cannot own the loop, because a task must be `Send`. This value has no destructor, because
    /// `process::exit` would run that before the last writes, and even in the middle of a turn.
    static LOOP: RefCell<ManuallyDrop<LoopFuture>> = const { RefCell::new(ManuallyDrop::new(MaybeDone::Gone)) };
}

/// Wakes either the main future or the stand-in.
struct LoopWaker {
    main: Waker,
    stand_in: OnceLock<Waker>,
    thread: ThreadId,
    runtime: RuntimeMetrics,
    /// How often the thread had slept when the stand-in was last woken.
    sleeps: AtomicU64,
}

/// Runs `event_loop` to its end. This must be the main future of a runtime with one thread.
pub(super) async fn run(event_loop: impl Future<Output = io::Result<()>> + 'static) -> io::Result<()> {
    LOOP.set(ManuallyDrop::new(maybe_done(Box::pin(event_loop))));
    let wakers = Arc::new(LoopWaker {
        main: poll_fn(|cx| Poll::Ready(cx.waker().clone())).await,
        stand_in: OnceLock::new(),
        thread: thread::current().id(),
        runtime: Handle::current().metrics(),
        sleeps: AtomicU64::new(0),
    });
    let waker = Waker::from(wakers.clone());
    let stand_in = tokio::spawn(stand_in(wakers));
    poll_fn(|_| poll_loop(&waker)).await;
    stand_in.abort();
    LOOP.with_borrow_mut(|ended| Pin::new(&mut **ended).take_output()).expect("the loop has ended")
}

async fn stand_in(wakers: Arc<LoopWaker>) {
    let waker = Waker::from(wakers.clone());
    let poll = |cx: &mut Context<'_>| {
        wakers.stand_in.get_or_init(|| cx.waker().clone());
        let mut polled = Poll::Pending;
        // tokio would catch a panic of the loop, and end only this task.
        failure::run_or_exit(|| {
            polled = poll_loop(&waker);
            Ok(())
        });
        polled
    };
    poll_fn(poll).await;
    wakers.main.wake_by_ref();
}

fn poll_loop(waker: &Waker) -> Poll<()> {
    LOOP.with_borrow_mut(|event_loop| Pin::new(&mut **event_loop).poll(&mut Context::from_waker(waker)))
}

impl LoopWaker {
    /// Returns the waker of the stand-in if that may run now.
    fn take_stand_in(&self) -> Option<&Waker> {
        let is_own_task = tokio::task::try_id().is_some() && thread::current().id() == self.thread;
        if !is_own_task || self.runtime.num_alive_tasks() > MAX_TASKS {
            return None;
        }
        // Without this rule, a task and the loop could wake each other many times before tokio looks at the sockets.
        let sleeps = self.runtime.worker_park_count(0);
        let has_slept = self.sleeps.swap(sleeps, Ordering::Relaxed) != sleeps;
        if has_slept { self.stand_in.get() } else { None }
    }
}

impl Wake for LoopWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.take_stand_in().unwrap_or(&self.main).wake_by_ref();
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use tokio::sync::mpsc;

    use super::*;

    /// Runs a loop that a task wakes three times without a pause. Returns for each time whether the stand-in has polled.
    async fn polls_by_stand_in() -> Vec<bool> {
        let (ask, mut asked) = mpsc::unbounded_channel();
        let (answer, mut answered) = mpsc::unbounded_channel();
        let task = tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(1)).await;
            let mut polls = Vec::new();
            for _ in 0..3 {
                ask.send(()).unwrap();
                polls.push(answered.recv().await.unwrap());
            }
            // The loop ends while the stand-in polls it.
            tokio::time::sleep(Duration::from_secs(1)).await;
            polls
        });
        let event_loop = async move {
            while asked.recv().await.is_some() {
                answer.send(tokio::task::try_id().is_some()).unwrap();
            }
            Err(io::Error::other("the end"))
        };
        assert_eq!(run(event_loop).await.unwrap_err().to_string(), "the end");
        task.await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn the_stand_in_runs_once_after_each_sleep() {
        assert_eq!(polls_by_stand_in().await, [true, false, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_loop_never_waits_behind_many_tasks() {
        (0..MAX_TASKS).for_each(|_| drop(tokio::spawn(pending::<()>())));
        assert_eq!(polls_by_stand_in().await, [false; 3]);
    }
}
