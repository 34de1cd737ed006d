//! Compares what the twins have done for each client.

use std::time::Duration;

use crate::on_wingbeat::manual_drain;
use crate::plan::{
    Answer, CHANNEL, CROWD_MEMORY_BYTES, Elsewhere, End, GOODBYE_TIME, Leaving, Plan, Reading, SMALL, Shape, StreamKind,
};
use crate::run::{HORIZON, KILL_TIME, Outcome};
use crate::session::{GOODBYE_CODE, Output, Record, Session};
use crate::{PAGE, millis, seconds};

/// What axum's twin does less than this before a cut or a stop need not happen on Wingbeat.
const MARGIN: Duration = millis(200);

/// So many bytes that a client has written may still be on their way, and so have not arrived.
const IN_FLIGHT_BYTES: usize = 600_000;

/// Returns how Wingbeat's twin has done worse than axum's, in words.
pub(crate) fn find_faults(plan: &Plan, axum: &Outcome, ours: &Outcome) -> Vec<String> {
    let mut faults = Vec::new();
    for check in [
        Case::check_stored,
        Case::check_delivered,
        Case::check_kept,
        Case::check_limit,
        Case::check_close,
        Case::check_goodbye,
        Case::check_suspension,
        Case::check_drops,
    ] {
        let cases = axum.records.iter().zip(&ours.records).map(|(axum, ours)| Case { plan, axum, ours });
        let found: Vec<String> =
            cases.filter(|case| !case.exceeds_output_budget()).filter_map(|case| check(&case)).collect();
        match &found[..] {
            [] => {}
            [only] => faults.push(only.clone()),
            [first, others @ ..] => faults.push(format!("{first}; {} more clients have such a fault", others.len())),
        }
    }
    if std::env::var_os("TWINS_SEED").is_some() {
        println!("on axum: {:?}\non Wingbeat: {:?}", axum.records[0], ours.records[0]);
    }
    if drain_time(plan).is_some() && axum.stopped_at.is_some() && ours.stopped_at.is_none() {
        faults.push(format!("the program has not stopped within {KILL_TIME:?}"));
    }
    faults
}

/// When the drain begins at the latest.
fn drain_time(plan: &Plan) -> Option<Duration> {
    match plan.end {
        End::Signal(at) | End::OwnFuture(at) => Some(at),
        End::OwnShutdown(at) => Some(at + GOODBYE_TIME),
        End::Never | End::Return(_) => None,
    }
}

/// Returns `applies`. The manual must name this difference from axum.
fn is_excepted(row: &str, applies: bool) -> bool {
    let (_, differences) = PAGE.split_once("## What behaves differently").expect("the heading");
    let start = format!("| {row} |");
    let has_row = differences.lines().any(|line| line.trim_start_matches("/// ").starts_with(&start));
    assert!(has_row, "the manual lacks the row: {row}");
    applies
}

/// One client, on both twins.
struct Case<'a> {
    plan: &'a Plan,
    axum: &'a Record,
    ours: &'a Record,
}

impl Case<'_> {
    fn check_stored(&self) -> Option<String> {
        let expected = self.expected_messages();
        let stored = self.ours.stored.len();
        // A half that sends may fail meanwhile, and cancel the half that stores.
        if stored >= expected || self.is_slow_last(stored as u32) {
            return None;
        }
        if self.is_too_slow_for_close() || self.is_silent() {
            let is_reported = !self.plan.is_observed || self.ours.limit.is_some();
            return (!is_reported)
                .then(|| format!("{stored} of {expected} messages are stored, and no limit is named"));
        }
        Some(format!("{stored} messages are stored instead of {expected} ({})", self.describe_end()))
    }

    fn check_delivered(&self) -> Option<String> {
        // Two tasks share the sink, in any order. A slow reader never gets what comes after a few large echoes.
        let Plan { callback, clients, .. } = self.plan;
        let has_two_senders = callback.shape == Shape::SharedSinks && callback.events > 0;
        if has_two_senders && clients.reading == Reading::Slow && self.echoes_much() {
            return None;
        }
        let is_delivered = |output: &Output| self.ours.delivered.iter().any(|(ours, _)| ours == output);
        let in_time = self.axum.delivered.iter().filter(|(_, at)| *at <= self.delivery_deadline());
        let expected = in_time.map(|(output, _)| *output).filter(|output| self.must_deliver(*output));
        let missing: Vec<_> = expected.filter(|output| !is_delivered(output)).collect();
        let first = missing.first()?;
        Some(format!("{} messages are not delivered, first {first:?} ({})", missing.len(), self.describe_end()))
    }

    /// A client that reads must not see an end that neither it nor the program has caused.
    fn check_kept(&self) -> Option<String> {
        let (at, _) = self.ours.end?;
        let has_cause = |cause: Option<Duration>| cause.is_some_and(|cause| cause <= at);
        let stop = if let End::Return(at) = self.plan.end { Some(at) } else { drain_time(self.plan) };
        let has_left = has_cause(self.ours.left_at) && self.ours.end.is_some_and(|(_, code)| code != 1013);
        let is_kept = self.axum.end.is_none_or(|(axum_at, _)| axum_at > at + seconds(1));
        let is_fault = is_kept && at <= HORIZON && !has_left && !has_cause(stop) && !has_cause(self.ours.closed_at);
        is_fault.then(|| format!("the client is not kept ({})", self.describe_end()))
    }

    /// If a loop has left messages unread that had arrived before the drain, `Closed` must name a limit.
    fn check_limit(&self) -> Option<String> {
        let Plan { callback, clients, is_observed, .. } = self.plan;
        let before = drain_time(self.plan)? - MARGIN;
        let receives = !matches!(callback.shape, Shape::Feed | Shape::FirstMessage) && callback.start < before;
        let stays = clients.leaving == Leaving::Silence && self.plan.goodbye_time().is_none();
        let is_tried = *is_observed && receives && stays && clients.message_bytes == SMALL;
        let arrived = self.ours.written.iter().filter(|at| **at <= before).count();
        // The loop has taken one more message than it has stored.
        let unread = arrived.saturating_sub(self.ours.stored.len() + 1);
        (is_tried && unread > 0 && self.ours.limit.is_none())
            .then(|| format!("{unread} messages are unread, and no limit is named"))
    }

    /// axum's feeds never answer a Close. Wingbeat's do so soon, unless they look like a callback that starts late.
    fn check_close(&self) -> Option<String> {
        let Plan { callback, clients, end, .. } = self.plan;
        let is_tried = callback.shape == Shape::Feed && clients.reading == Reading::Fast && *end == End::Never;
        let is_reached = clients.leaving == Leaving::Close && clients.messages < 16 && clients.message_bytes == SMALL;
        let left_at = self.ours.left_at.filter(|_| is_tried && is_reached)?;
        let has_sent_for_a_second = |(_, at): &&(Output, Duration)| *at >= self.ours.delivered[0].1 + seconds(1);
        let feed_since = match clients.messages {
            0 => Duration::ZERO,
            _ => self.ours.delivered.iter().find(has_sent_for_a_second).map_or(left_at + seconds(60), |(_, at)| *at),
        };
        let due = feed_since.max(left_at + seconds(1)) + seconds(1);
        let is_late = self.ours.end.is_none_or(|(at, _)| at > due);
        is_late.then(|| format!("the feed has not answered the Close by {due:?} ({})", self.describe_end()))
    }

    /// A client that gets the program's own close code on axum must get it on Wingbeat.
    fn check_goodbye(&self) -> Option<String> {
        let is_expected = self.must_deliver(Output::Goodbye)
            && self.axum.end.is_some_and(|(at, code)| code == GOODBYE_CODE && at <= self.delivery_deadline());
        let has_come = self.ours.end.is_some_and(|(_, code)| code == GOODBYE_CODE);
        (is_expected && !has_come).then(|| format!("the program's Close is lost ({})", self.describe_end()))
    }

    /// A program whose sends never suspend on axum may hold any lock across them.
    fn check_suspension(&self) -> Option<String> {
        let Plan { callback, clients, .. } = self.plan;
        let at = self.ours.suspended_at.filter(|at| *at <= self.deadline())?;
        let event_bytes = clients.count * callback.events as usize * callback.event_bytes;
        let bursts = callback.event_interval.is_zero() && event_bytes > 64 << 10;
        let posts_much = callback.elsewhere != Elsewhere::Nothing && (self.echoes_much() || bursts);
        let is_fault = self.axum.suspended_at.is_none()
            && self.buffered_by_axum() == 0
            && !is_excepted("you send from outside the connection's thread", posts_much);
        is_fault.then(|| format!("a send has suspended at {at:?}"))
    }

    fn check_drops(&self) -> Option<String> {
        let undropped = self.ours.undropped;
        (undropped > self.axum.undropped).then(|| format!("{undropped} destructors have not run"))
    }

    /// Until when Wingbeat must keep up with axum.
    fn deadline(&self) -> Duration {
        match self.plan.end {
            End::Never => HORIZON,
            End::Signal(at) | End::OwnFuture(at) | End::OwnShutdown(at) => at + manual_drain().within() / 2 - MARGIN,
            End::Return(at) => at - MARGIN,
        }
    }

    fn delivery_deadline(&self) -> Duration {
        match self.plan.clients.leaving {
            Leaving::HangUp | Leaving::Reset => self.deadline().min(self.plan.clients.leave_at.saturating_sub(MARGIN)),
            Leaving::Close | Leaving::Silence => self.deadline(),
        }
    }

    /// How many messages Wingbeat must store.
    fn expected_messages(&self) -> usize {
        let count_until = |times: &[Duration], until| times.iter().filter(|at| **at <= until).count();
        let until = self.plan.goodbye_time().map_or(self.deadline(), |at| self.deadline().min(at - MARGIN));
        let stored = count_until(&self.axum.stored, until).saturating_sub(self.buffered_by_axum());
        let Some(drain_at) = drain_time(self.plan) else { return stored };
        let before = drain_at - MARGIN;
        let first_recv = self.plan.callback.start;
        if is_excepted(
            "the server shuts down before your first `recv`",
            first_recv > before || self.ours.written.first().is_none_or(|at| *at > before),
        ) {
            return 0;
        }
        let in_flight = if self.plan.clients.message_bytes == SMALL { 0 } else { IN_FLIGHT_BYTES };
        let arrived =
            count_until(&self.ours.written, before).saturating_sub(in_flight / self.plan.clients.message_bytes);
        stored.min(arrived.max(count_until(&self.axum.stored, before)))
    }

    fn must_deliver(&self, output: Output) -> bool {
        match output {
            Output::Greeting => true,
            Output::Answer(number) => {
                (number as usize) + self.answers_in_channel() < self.expected_messages()
                    && !self.is_too_slow_for_close()
                    && !self.is_slow_last(number)
            }
            Output::Event(number) => {
                let due = Session::event_time(self.plan, number);
                self.plan.goodbye_time().is_none_or(|goodbye| due + MARGIN <= goodbye) && self.is_before_end(due)
            }
            Output::Goodbye => self.axum.closed_at.is_some_and(|at| self.is_before_end(at)),
        }
    }

    /// Whether a message that the callback sends by itself at `due` comes before the client leaves, or a drain begins.
    fn is_before_end(&self, due: Duration) -> bool {
        let ends = [self.ours.left_at, self.axum.left_at, drain_time(self.plan)];
        let is_after_end = ends.into_iter().flatten().any(|end| due + MARGIN > end);
        !is_excepted("you send after the client's Close without reading", is_after_end)
    }

    fn echoes_much(&self) -> bool {
        self.plan.callback.answer == Answer::Echo && self.plan.clients.message_bytes > SMALL
    }

    /// How many echoes axum's twin may be ahead, only because its sends have not had to wait for the client yet.
    fn buffered_by_axum(&self) -> usize {
        let Plan { clients, stream, .. } = self.plan;
        let is_behind = self.echoes_much() && clients.reading != Reading::Fast && *stream == StreamKind::Http2;
        if is_excepted("a client stops reading", is_behind) { 4 } else { 0 }
    }

    /// How many answers may still be on their way from one half to the other when a drain closes the connection.
    fn answers_in_channel(&self) -> usize {
        let is_split = matches!(self.plan.callback.shape, Shape::SpawnedSender | Shape::SpawnedReceiver | Shape::Join);
        if is_excepted("the server shuts down", is_split && drain_time(self.plan).is_some()) { CHANNEL + 1 } else { 0 }
    }

    fn exceeds_output_budget(&self) -> bool {
        let Plan { callback, clients, is_observed, .. } = self.plan;
        let can_exceed =
            callback.answer == Answer::Echo && clients.count * clients.message_bytes > CROWD_MEMORY_BYTES / 4;
        let is_cut = self.ours.end.is_some_and(|(_, code)| code == 1006) || clients.reading != Reading::Fast;
        let has_exceeded = if *is_observed { self.ours.limit == Some("output_budget") } else { is_cut };
        is_excepted("many clients download large messages at once", can_exceed && has_exceeded)
    }

    fn is_too_slow_for_close(&self) -> bool {
        let takes_minute =
            (0..self.plan.clients.messages).any(|number| self.plan.callback.work_for(number) > seconds(60));
        is_excepted(
            "you spend over a minute on a message that precedes the client's Close",
            takes_minute && self.ours.left_at.is_some(),
        )
    }

    /// Whether sends may fail before this message is answered, because the loop looks like a feed while it works on it.
    fn is_slow_last(&self, number: u32) -> bool {
        let Plan { callback, .. } = self.plan;
        let end_at = [self.ours.left_at, drain_time(self.plan)].into_iter().flatten().min();
        let Some(end_at) = end_at else { return false };
        let is_last = self.ours.written.get(number as usize + 1).is_none_or(|next| *next + MARGIN > end_at);
        let previous = number.checked_sub(1);
        let taken_at = previous.and_then(|previous| self.ours.stored.get(previous as usize));
        let shown_time = taken_at.map_or(Duration::ZERO, |at| at.saturating_sub(end_at));
        let pace = previous.map_or(Duration::ZERO, |previous| callback.work_for(previous).min(shown_time));
        let is_slow = callback.work_for(number) + MARGIN > seconds(1) + 2 * pace;
        is_excepted("you are slow to handle the last message before a Close or a drain", is_last && is_slow)
    }

    fn is_silent(&self) -> bool {
        is_excepted(
            "a client is silent",
            self.plan.clients.reading == Reading::Never && self.ours.limit == Some("idle_timeout"),
        )
    }

    fn describe_end(&self) -> String {
        let end = match self.ours.end {
            Some((at, code)) => format!("the client has seen {code} at {at:?}"),
            None => "the client has seen no end".to_owned(),
        };
        format!("{end}; limit: {}", self.ours.limit.unwrap_or("none known"))
    }
}
