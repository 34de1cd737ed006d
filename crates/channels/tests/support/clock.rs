//! A stopped clock for a server with real threads and sockets. No timeout expires while the test acts, however slow the
//! machine is, and the test does not wait for the timeouts that it wants.

use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::yield_now;
use wingbeat_channels::Running;

/// The clock moves in steps, because a worker takes a jump for a pause of the process, and extends its timeouts.
const STEP: Duration = Duration::from_millis(10);

/// A timeout is over this long after its duration: workers round deadlines up.
pub(crate) const ROUNDING: Duration = Duration::from_millis(50);

/// How far to advance, and a sender that the worker drops when it is done.
type Order = (Duration, Sender<()>);

/// The clocks of a server's workers. They run again when this is dropped.
pub(crate) struct Clock(Vec<UnboundedSender<Order>>);

impl Clock {
    /// Workers publish their statistics on a timer, so [`Running::stats`] changes only if the clock advances.
    pub(crate) fn stop(running: &Running) -> Self {
        let stop = |worker| {
            let (sender, orders) = unbounded_channel();
            let job = move |_: &mut _| {
                tokio::time::pause();
                // A paused clock jumps to the next timer whenever the runtime is idle, unless a blocking task runs.
                let (hold, held) = channel();
                tokio::task::spawn_blocking(move || held.recv());
                tokio::spawn(follow(orders, hold));
            };
            running.workers().run(worker, job).expect("the worker takes it");
            sender
        };
        let clock = Self(running.workers().ids().map(stop).collect());
        clock.advance(Duration::ZERO);
        clock
    }

    /// Lets `time` pass for one worker after the other, and returns when they have run their timers or have ended.
    pub(crate) fn advance(&self, time: Duration) {
        for worker in &self.0 {
            let (done, is_done) = channel();
            drop(worker.send((time, done)));
            let _ = is_done.recv();
        }
    }
}

async fn follow(mut orders: UnboundedReceiver<Order>, _hold: Sender<()>) {
    while let Some((mut time, _done)) = orders.recv().await {
        settle().await;
        while !time.is_zero() {
            let step = time.min(STEP);
            tokio::time::advance(step).await;
            time -= step;
        }
        settle().await;
    }
    tokio::time::resume();
}

/// Lets the tasks that are ready run, and those that they wake.
async fn settle() {
    for _ in 0..20 {
        yield_now().await;
    }
}
