//! The rules of the input budget. It has 16 MB, of which large messages may take 12.

use std::sync::Arc;
use std::time::Duration;

use MessageState::{Admitted, Complete, Refused, Waiting};

use super::ledger::{InputUsage, MAX_HOLD};
use super::*;

const KB: usize = 1000;
const MB: usize = 1000 * KB;
const SECOND: Duration = Duration::from_secs(1);

fn budget() -> Arc<InputBudget> {
    InputBudgets::new(&ServerMemory::new(64 * MB)).clients
}

/// A connection that sends one message.
struct Upload {
    charge: InputCharge,
    message: ArrivingMessage,
    /// `None` if the message comes in fragments.
    announced_bytes: Option<usize>,
    sent_bytes: usize,
}

impl Upload {
    fn begin(budget: &Arc<InputBudget>, announced_bytes: impl Into<Option<usize>>) -> Self {
        let charge = budget.add_holder(|| ());
        let message = ArrivingMessage::new(&charge, 1);
        let mut upload = Self { charge, message, announced_bytes: announced_bytes.into(), sent_bytes: 0 };
        upload.send(20 * KB);
        upload
    }

    fn send(&mut self, bytes: usize) -> MessageState {
        let read_bytes = self.sent_bytes + bytes.min(20 * KB);
        self.sent_bytes = self.announced_bytes.unwrap_or(usize::MAX).min(self.sent_bytes + bytes);
        self.message.handle_progress(MessageProgress {
            buffer_bytes: read_bytes.min(self.sent_bytes),
            announced_bytes: self.announced_bytes.unwrap_or(self.sent_bytes),
            max_bytes: self.announced_bytes.unwrap_or(10 * MB),
        })
    }

    fn state(&mut self) -> MessageState {
        self.send(0)
    }

    /// Sends at this rate for `time`, as far as the server reads.
    fn run(&mut self, time: Duration, bytes_per_second: usize, is_paused: bool) -> MessageState {
        for _ in 0..time.as_millis() / ArrivingMessage::CHECK_INTERVAL.as_millis() {
            if self.state() == Admitted {
                self.send(bytes_per_second / 2);
            }
            self.message.check(self.sent_bytes, is_paused, MAX_WAIT);
        }
        self.state()
    }

    /// Passes the message to a callback, which keeps the charge.
    fn deliver(mut self, bytes: usize) -> InputCharge {
        assert_eq!(self.message.complete(bytes, false), Complete);
        assert!(self.charge.set(bytes + 200));
        self.charge
    }
}

fn states<const N: usize>(uploads: &mut [Upload; N]) -> [MessageState; N] {
    uploads.each_mut().map(Upload::state)
}

#[test]
fn messages_that_fit_pass_one_that_waits_but_not_for_ever() {
    let budget = budget();
    let callback = Upload::begin(&budget, 7 * MB).deliver(7 * MB);
    let mut later = [11 * MB, 3 * MB, MB, 60 * KB].map(|bytes| Upload::begin(&budget, bytes));
    assert_eq!(states(&mut later), [Waiting, Admitted, Waiting, Admitted]);
    drop(callback);
    assert_eq!(later[0].state(), Admitted);
}

#[test]
fn a_message_that_is_larger_than_the_budget_gets_through_and_leaves_space_for_small_ones() {
    let budget = budget();
    let mut uploads = [30 * MB, 60 * KB, MB].map(|bytes| Upload::begin(&budget, bytes));
    assert_eq!(states(&mut uploads), [Admitted, Admitted, Waiting]);
}

#[test]
fn the_waiting_messages_are_limited_in_number_and_in_age() {
    let budget = budget();
    let mut uploads = [(); 130].map(|()| Upload::begin(&budget, 10 * MB));
    assert_eq!(states(&mut uploads)[127..], [Waiting, Waiting, Refused]);
    assert_eq!([9, 1].map(|seconds| uploads[2].run(seconds * SECOND, 0, false)), [Waiting, Refused]);
    assert_eq!([14, 1].map(|seconds| uploads[1].run(seconds * SECOND, 0, false)), [Waiting, Refused]);
}

#[test]
fn a_slow_sender_loses_its_reservation_only_while_others_wait() {
    let budget = budget();
    let [mut slow, mut steady, mut paused] = [(); 3].map(|()| Upload::begin(&budget, 3900 * KB));
    let mut small = Upload::begin(&budget, 60 * KB);
    assert_eq!(slow.run(60 * SECOND, KB, false), Admitted);
    let mut waiting = Upload::begin(&budget, MB);
    assert_eq!(steady.run(60 * SECOND, 16 * KB, false), Admitted);
    assert_eq!(paused.run(60 * SECOND, 0, true), Admitted);
    assert_eq!(small.run(60 * SECOND, 0, false), Admitted);
    assert_eq!(slow.run(5 * SECOND, 14 * KB, false), Refused);
    drop(slow);
    assert_eq!(waiting.state(), Admitted);
}

#[test]
fn a_begun_message_that_fits_is_not_refused_and_the_oldest_may_always_finish() {
    let budget = budget();
    let mut uploads = [(); 5].map(|()| Upload::begin(&budget, None));
    assert!(uploads.iter_mut().all(|upload| upload.send(1900 * KB) == Admitted));
    assert_eq!([uploads[4].send(3 * MB), uploads[4].run(15 * SECOND, 0, false)], [Waiting, Admitted]);
    assert!((0..7).all(|_| uploads[0].send(MB) == Admitted));
}

#[test]
fn nobody_waits_below_half_of_the_budget_and_at_ten_times_the_budget_all_who_retry_finish() {
    for seed in 0..20 {
        let mut random = fastrand::Rng::with_seed(seed);
        let budget = budget();
        // The smaller loads come last, to show that an overload leaves no trace.
        for total_bytes in [160 * MB, 11 * MB, 7900 * KB] {
            let max_bytes = random.usize(500 * KB..7 * MB);
            let fragmented_share = [0.0, 0.5, 1.0][random.usize(..3)];
            let sizes = (0..total_bytes / max_bytes).map(|_| random.usize(20 * KB..max_bytes - 20 * KB));
            let sizes: Vec<_> = sizes.flat_map(|bytes| [bytes, max_bytes - bytes]).collect();
            let sender = |bytes| (bytes, random.f64() >= fragmented_share, (25 * KB) << random.u32(..6), None);
            let mut senders: Vec<(usize, bool, usize, _)> = sizes.into_iter().map(sender).collect();
            // The senders get twice the time that they would need if the budget were always full.
            let byte_seconds: usize = senders.iter().map(|(bytes, _, rate, _)| bytes / rate * bytes).sum();
            let mut lost_bytes = 0;
            for _half_second in 0..4 * (byte_seconds / (12 * MB) + max_bytes / (25 * KB)) {
                senders.retain_mut(|(bytes, is_announced, rate, attempt)| {
                    let upload = attempt.get_or_insert_with(|| Upload::begin(&budget, is_announced.then_some(*bytes)));
                    let state = upload.run(SECOND / 2, (*rate).min(2 * (*bytes - upload.sent_bytes)), false);
                    assert!(state == Admitted || total_bytes > 8 * MB, "seed {seed}: {state:?}");
                    assert!(state != Refused || total_bytes > 11 * MB, "seed {seed}");
                    let used = budget.ledger.lock().sum;
                    assert!(state != Waiting || used.bytes >= 8 * MB || used.bytes + *bytes > 12 * MB, "seed {seed}");
                    assert!(used.bytes - used.leaving_bytes <= total_bytes.min(16 * MB + max_bytes), "seed {seed}");
                    let is_done = state == Admitted && upload.sent_bytes == *bytes;
                    lost_bytes += attempt.take_if(|_| state == Refused).map_or(0, |lost| lost.sent_bytes / MB * MB);
                    !is_done
                });
            }
            assert!(senders.is_empty() && lost_bytes <= total_bytes / 2, "seed {seed}: {lost_bytes} bytes in vain");
        }
        let ledger = budget.ledger.lock();
        assert_eq!((ledger.sum, ledger.accounts.len()), (InputUsage::default(), 0));
    }
}

#[test]
fn an_overflow_refuses_waiting_messages_and_then_ends_the_longest_queue_but_no_admitted_message() {
    let budget = budget();
    let photo = Upload::begin(&budget, 10 * MB).deliver(10 * MB);
    let mut waiting = Upload::begin(&budget, 10 * MB);
    let mut queues = [(); 2].map(|()| budget.add_holder(|| ()));
    assert!(queues[0].set(4 * MB) && queues[1].set(1990 * KB));
    assert_eq!((waiting.state(), queues[0].is_ended()), (Refused, false));
    assert!(queues[1].set(3 * MB));
    assert!(queues[0].is_ended() && !photo.is_ended());
}

#[test]
fn the_last_clients_wait_until_the_input_has_shrunk() {
    let memory = ServerMemory::new(64 * MB);
    let upload = Upload::begin(&InputBudgets::new(&memory).clients, 12 * MB);
    memory.keep(25 * MB);
    assert!(!memory.has_space_for(Newcomer::Client));
    drop(upload);
    assert!(memory.has_space_for(Newcomer::Client));
}

#[test]
fn only_large_holders_of_a_short_budget_are_above_their_share() {
    let budget = budget();
    let [mut large, mut small] = [(); 2].map(|()| budget.add_holder(|| ()));
    assert!(large.set(7 * MB) && small.set(MB) && !large.is_above_share());
    assert!(small.set(2 * MB) && large.is_above_share() && !small.is_above_share());
    assert!(large.set(13 * MB) && small.is_above_share(), "the last eighth is for nobody's queue");
}

#[tokio::test(start_paused = true)]
async fn a_callback_that_finishes_nothing_for_a_minute_makes_way() {
    let budget = budget();
    let callbacks = [5 * MB, 6 * MB].map(|bytes| Upload::begin(&budget, bytes).deliver(bytes));
    let mut waiting = Upload::begin(&budget, 4 * MB);
    for (time, expected) in [(MAX_HOLD - SECOND, [false, false]), (SECOND, [false, true])] {
        tokio::time::advance(time).await;
        waiting.run(SECOND, 0, false);
        assert_eq!(callbacks.each_ref().map(InputCharge::is_ended), expected);
    }
}

#[test]
fn a_backlog_that_overflows_the_budget_ends_one_stream_and_no_waiting_message() {
    let budget = budget();
    let mut uploads = [(); 3].map(|()| Upload::begin(&budget, 10 * MB));
    let backlogs = [4 * MB, 3 * MB].map(|bytes| {
        let mut backlog = InputBacklog::default();
        backlog.push(&vec![0; bytes]);
        backlog.charge(0, || budget.add_holder(|| ()));
        backlog
    });
    assert_eq!(backlogs.each_ref().map(InputBacklog::is_refused), [true, false]);
    assert_eq!(states(&mut uploads), [Admitted, Waiting, Waiting]);
}
