//! Tells Wingbeat's tasks on a worker from those of the application. Wingbeat's tasks end with the worker, also if its
//! runtime is kept for the application.

use std::cell::{Cell, RefCell};
use std::num::NonZeroU32;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use slab::Slab;

#[derive(Clone, Copy)]
enum TrackingPhase {
    /// The tasks of this thread end with its runtime.
    Off,
    /// Each `OwnTask` stores its waker at its first poll, so that `cancel_all` can reach it.
    Serving,
    /// As `Serving`, but the callback of each loop ends at its next poll.
    CancellingLoops,
    /// Each `OwnTask` ends at its next poll, without running its future.
    Cancelling,
}

thread_local! {
    static PHASE: Cell<TrackingPhase> = const { Cell::new(TrackingPhase::Off) };
    /// One waker for each unfinished [`OwnTask`] that this thread has polled.
    static WAKERS: RefCell<Slab<Waker>> = const { RefCell::new(Slab::new()) };
}

pin_project_lite::pin_project! {
    /// The future of a task that must end with the worker on which it runs. A task does not need this wrapper if a
    /// connection or the worker owns it, and aborts it when dropped.
    #[derive(Debug)]
    pub struct OwnTask<F> {
        #[pin]
        task: F,
        entry: Option<WakerEntry>,
        is_loop: bool,
    }
}

impl<F> OwnTask<F> {
    /// Wraps the callback of a loop. It ends at once if the application ends without a drain, as it does on axum.
    pub(crate) fn of_loop(task: F) -> Self {
        Self { task, entry: None, is_loop: true }
    }

    /// Wraps a task that lasts until its worker ends. Spawn the result on any runtime.
    pub fn new(task: F) -> Self {
        Self { task, entry: None, is_loop: false }
    }
}

impl<F: Future<Output = ()>> Future for OwnTask<F> {
    type Output = ();

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let this = self.project();
        match PHASE.get() {
            TrackingPhase::Cancelling => return Poll::Ready(()),
            TrackingPhase::CancellingLoops if *this.is_loop => return Poll::Ready(()),
            TrackingPhase::Serving | TrackingPhase::CancellingLoops => {
                this.entry.get_or_insert_with(|| WakerEntry::new(cx.waker()));
            }
            TrackingPhase::Off => {}
        }
        this.task.poll(cx)
    }
}

/// Removes a task's waker from `WAKERS` when dropped. It holds the key plus one, so that an `Option` of it needs no
/// extra space. A worker's runtime has one thread, so the task is dropped on the thread that has stored the waker.
#[derive(Debug)]
struct WakerEntry(NonZeroU32);

impl WakerEntry {
    fn new(waker: &Waker) -> Self {
        let key = WAKERS.with_borrow_mut(|wakers| wakers.insert(waker.clone()));
        Self(NonZeroU32::MIN.saturating_add(key as u32))
    }
}

impl Drop for WakerEntry {
    fn drop(&mut self) {
        WAKERS.with_borrow_mut(|wakers| wakers.remove(self.0.get() as usize - 1));
    }
}

/// Lets this thread remember each [`OwnTask`] from now on.
pub(crate) fn track() {
    PHASE.set(TrackingPhase::Serving);
}

/// Ends the callback of each loop on this thread, before it can run again.
pub(crate) fn cancel_loops() {
    PHASE.set(TrackingPhase::CancellingLoops);
    wake_all();
}

/// Drops each [`OwnTask`] of this thread, and the tasks that were aborted.
pub(crate) async fn cancel_all() {
    PHASE.set(TrackingPhase::Cancelling);
    wake_all();
    loop {
        run_ready_tasks().await;
        if WAKERS.with_borrow(Slab::is_empty) {
            break;
        }
    }
    // The destructors of these tasks may have started or aborted others.
    run_ready_tasks().await;
    PHASE.set(TrackingPhase::Off);
}

fn wake_all() {
    WAKERS.with_borrow(|wakers| {
        for (_, waker) in wakers {
            waker.wake_by_ref();
        }
    });
}

/// Waits until all tasks that are ready now have run. An empty task is enough for that, because a runtime with one
/// thread runs its tasks in the order in which they became ready.
async fn run_ready_tasks() {
    let _ = tokio::spawn(async {}).await;
}
