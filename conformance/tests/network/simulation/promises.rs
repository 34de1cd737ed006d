//! One test for each promise. An assertion with [`UNREACHED`] checks that the scenario has put the promise to the test.

use std::ops::RangeInclusive;
use std::time::Duration;

use fastrand::Rng;
use wingbeat_client::{CloseCode, EndCause};
use wingbeat_testkit::link::Condition;
use wingbeat_transport::{Cause, Drain};

use super::scenario::{Outcome, Scenario, Transport};
use super::styles::Style::{self, Callbacks, Loop, Sender, Split};
use super::{millis, seconds, simulate};

const ALL: &[Style] = &[Callbacks, Loop, Sender, Split];
const RECEIVERS: &[Style] = &[Callbacks, Loop, Split];
const ANSWERERS: &[Style] = &[Callbacks, Loop];

const UNREACHED: &str = "the scenario has not reached its case";

/// How many messages wait in the queue of a server's loop.
const QUEUE: usize = 16;

/// 40 messages of this size fill all buffers on the way to the client.
const LARGE: usize = 16 << 10;

// What a peer has sent before its Close arrives.

#[test]
fn a_drain_delivers_what_the_client_has_sent() {
    simulate(RECEIVERS, ALL, |scenario, random| {
        let drain_at = millis(random.u64(600..1_500));
        scenario.client.send(random.u32(60..120), backlog_size(random)).every(millis(random.u64(..3) * 10));
        scenario.server.work = millis(random.u64(80..160));
        scenario.drain_at = Some(drain_at);
        let outcome = scenario.run();
        // A loop that still takes earlier input after half of the drain can no longer answer it, and is told so.
        let is_cut_short = outcome.server.received_after(drain_at + Drain::default().within() / 2) > 0;
        if is_cut_short && outcome.server.end().limit().is_some() {
            assert_eq!(outcome.server.end().limit(), Some("shutdown_timeout"));
            assert_all_arrived(&outcome, CloseCode::SERVICE_RESTART);
        } else {
            assert_nothing_lost(&outcome, CloseCode::SERVICE_RESTART);
        }
        assert!(outcome.server.received_after(drain_at - millis(1)) > QUEUE, "{UNREACHED}");
    });
}

#[test]
fn a_loop_that_is_too_slow_for_a_drain_learns_that_it_misses_a_tail() {
    simulate(&[Loop, Split], &[Callbacks, Sender], |scenario, random| {
        scenario.client.send(200, random.usize(4..200));
        scenario.server.work = millis(random.u64(200..400));
        scenario.drain_at = Some(seconds(1));
        let Outcome { server, client, .. } = &scenario.run();
        assert!(server.received.len() < client.sent.len(), "{UNREACHED}");
        assert!(server.received_after(seconds(22)) > 0, "the loop gets three quarters of the drain");
        assert_eq!(server.end().limit(), Some("shutdown_timeout"));
    });
}

#[test]
fn the_server_receives_after_its_own_close() {
    simulate(ALL, ALL, |scenario, random| {
        let code = any_code(scenario.server.style, random);
        scenario.client.send(random.u32(50..80), backlog_size(random));
        scenario.server.work = millis(random.u64(30..50));
        scenario.server.close_at(millis(random.u64(100..500)), code);
        let outcome = scenario.run();
        assert_nothing_lost(&outcome, code);
        assert!(outcome.server.received_after(outcome.server.closed_at() - millis(1)) > QUEUE, "{UNREACHED}");
    });
}

#[test]
fn an_expelled_client_cannot_go_on() {
    simulate(RECEIVERS, &[Callbacks, Sender], |scenario, random| {
        scenario.client.send(60, size(random)).every(millis(400));
        scenario.link = Condition::Deaf;
        scenario.server.close_at(millis(random.u64(..3_000)), any_code(scenario.server.style, random));
        scenario.has_pings = false;
        scenario.until = seconds(200);
        let Outcome { server, .. } = &scenario.run();
        assert_time(*server.received.last().expect("messages"), server.closed_at(), 4..=6);
        assert!(server.end().limit().is_some(), "the application learns that a tail is missing");
    });
}

#[test]
fn a_failed_write_of_the_server_discards_no_input() {
    simulate(ANSWERERS, ALL, |scenario, random| {
        scenario.client.send(random.u32(50..100), random.usize(4..300));
        scenario.server.answer(size(random));
        scenario.server.work = millis(random.u64(100..900));
        scenario.link = Condition::Reset;
        scenario.link_at = millis(random.u64(600..2_000));
        scenario.until = seconds(100);
        let Outcome { server, .. } = &scenario.run();
        assert_eq!(server.received.len(), scenario.client.count as usize);
        assert!(server.sent.len() < server.received.len(), "{UNREACHED}");
    });
}

#[test]
fn a_failed_write_of_the_client_discards_no_input() {
    simulate(&[Callbacks, Sender], &[Loop], |scenario, random| {
        scenario.server.send(random.u32(50..100), random.usize(4..300)).every(millis(10));
        scenario.server.close_at(seconds(1), CloseCode::POLICY);
        scenario.client.answer(size(random));
        scenario.client.first_work = seconds(random.u64(30..50));
        scenario.client.work = millis(100);
        let Outcome { server, client, .. } = &scenario.run();
        assert_eq!(client.received.len(), scenario.server.count as usize);
        assert!(server.ended_at() < client.received[1] && client.sent.len() < client.received.len(), "{UNREACHED}");
    });
}

// A loop can answer the messages before a Close.

#[test]
fn the_server_answers_the_messages_before_a_close() {
    simulate(ANSWERERS, ALL, |scenario, random| {
        scenario.client.send(random.u32(1..50), size(random)).then_close();
        scenario.server.answer(size(random));
        scenario.server.work = millis(random.u64(..4) * 300);
        let outcome = scenario.run();
        assert_eq!(outcome.client.received.len(), scenario.client.count as usize);
        assert_nothing_lost(&outcome, CloseCode::NORMAL);
    });
}

#[test]
fn the_client_answers_the_messages_before_a_close() {
    simulate(ALL, ANSWERERS, |scenario, random| {
        scenario.server.send(random.u32(1..40), size(random)).then_close();
        scenario.client.answer(size(random));
        scenario.client.work = millis(random.u64(..3) * 50);
        let outcome = scenario.run();
        assert_eq!(outcome.server.received.len(), scenario.server.count as usize);
        assert_nothing_lost(&outcome, CloseCode::NORMAL);
    });
}

#[test]
fn a_close_waits_only_a_second_for_a_loop_that_has_sent_for_a_second_and_takes_nothing() {
    simulate(&[Sender], RECEIVERS, |scenario, random| {
        scenario.server.send(1_000, size(random)).every(millis(random.u64(100..5_000)));
        scenario.server.first_work = seconds(20);
        scenario.client.send(random.u32(2..QUEUE as u32), size(random));
        scenario.client.close_at(seconds(random.u64(..5)), CloseCode::NORMAL);
        let outcome = scenario.run();
        // Until this send, the loop may have only greeted, and may be about to receive.
        let sent = &outcome.server.sent;
        let feed_since = sent.iter().find(|at| **at >= sent[0] + seconds(1)).or(sent.last()).expect("a message");
        assert_time(outcome.client.ended_at(), outcome.client.closed_at().max(*feed_since), 0..=2);
        assert_nothing_lost(&outcome, CloseCode::NORMAL);
        assert!(outcome.server.received_after(outcome.client.ended_at()) > 0, "{UNREACHED}");
    });
}

#[test]
fn a_close_waits_a_minute_for_a_loop_that_has_taken_a_message() {
    simulate(&[Loop, Split], RECEIVERS, |scenario, random| {
        scenario.server.send(1_000, size(random)).every(millis(random.u64(1_000..5_000)));
        scenario.server.first_work = seconds(90);
        scenario.client.send(random.u32(2..QUEUE as u32), size(random));
        scenario.client.close_at(seconds(random.u64(..5)), CloseCode::NORMAL);
        let outcome = scenario.run();
        assert_time(outcome.client.ended_at(), outcome.client.closed_at(), 60..=62);
        assert_eq!(outcome.server.received.len(), scenario.client.count as usize);
        assert!(outcome.server.received_after(outcome.client.ended_at()) > 0, "{UNREACHED}");
    });
}

#[test]
fn dropping_the_socket_answers_a_close_that_waits() {
    simulate(&[Sender], ALL, |scenario, random| {
        scenario.client.send(random.u32(1..QUEUE as u32), size(random)).then_close();
        scenario.server.send(random.u32(2..5), size(random)).every(millis(100)).then_close();
        scenario.server.drops = true;
        scenario.until = seconds(2);
        let Outcome { server, client, .. } = &scenario.run();
        assert_eq!((client.received.len(), client.end().code), (scenario.server.count as usize, CloseCode::NORMAL));
        assert!((server.closed_at()..seconds(1)).contains(&client.ended_at()));
    });
}

// What was sent before an orderly close reaches a slow peer.

#[test]
fn a_slow_client_gets_the_end_of_an_export() {
    simulate(ALL, RECEIVERS, |scenario, random| {
        scenario.server.send(random.u32(8..30), LARGE).then_close();
        slow_down_client(scenario, random);
        let outcome = scenario.run();
        assert_eq!(outcome.client.received.len(), scenario.server.count as usize);
        assert_nothing_lost(&outcome, CloseCode::NORMAL);
        assert!(outcome.client.received_after(outcome.server.closed_at() + seconds(10)) > 0, "{UNREACHED}");
    });
}

#[test]
fn a_slow_client_that_closes_gets_what_the_server_has_sent() {
    simulate(ALL, RECEIVERS, |scenario, random| {
        scenario.server.send(1_000, LARGE);
        scenario.client.close_at(seconds(random.u64(1..20)), CloseCode::NORMAL);
        slow_down_client(scenario, random);
        let outcome = scenario.run();
        assert_nothing_lost(&outcome, CloseCode::NORMAL);
        assert!(outcome.client.received_after(outcome.client.closed_at() + seconds(10)) > 0, "{UNREACHED}");
    });
}

#[test]
fn a_slow_server_gets_the_end_of_an_upload() {
    simulate(RECEIVERS, ALL, |scenario, random| {
        scenario.client.send(random.u32(30..60), size(random) * 4).then_close();
        scenario.server.work = millis(random.u64(2_000..4_000));
        let outcome = scenario.run();
        assert_eq!(outcome.server.received.len(), scenario.client.count as usize);
        assert_nothing_lost(&outcome, CloseCode::NORMAL);
        assert!(outcome.server.received_after(outcome.client.closed_at() + seconds(5)) > 0, "{UNREACHED}");
    });
}

#[test]
fn the_delivery_timeout_ends_an_orderly_close() {
    simulate(&[Callbacks], RECEIVERS, |scenario, random| {
        let timeout = random.u64(20..100);
        scenario.server.send(1, 50 * LARGE).then_close();
        scenario.link = Condition::SlowDown(4_000);
        scenario.delivery_timeout = Some(seconds(timeout));
        let Outcome { server, client, .. } = &scenario.run();
        assert_time(server.ended_at(), server.closed_at(), timeout..=timeout + 6);
        assert!(!client.end().is_clean);
        assert_eq!(server.end().limit(), Some("delivery_timeout"));
    });
}

#[test]
fn another_close_does_not_wait_for_a_client_that_reads_nothing() {
    simulate(&[Callbacks, Loop, Sender], &[Loop], |scenario, random| {
        scenario.server.send(random.u32(1..7), LARGE).close_at(seconds(1), CloseCode::POLICY);
        scenario.client.first_work = seconds(60);
        let Outcome { server, .. } = &scenario.run();
        assert_time(server.ended_at(), server.closed_at(), 5..=21);
        assert_eq!(server.end().limit(), Some("close_timeout"));
    });
}

// One rule decides that a peer is dead.

#[test]
fn a_client_that_only_listens_stays() {
    simulate(ALL, RECEIVERS, |scenario, random| {
        scenario.has_pings = random.u8(..4) == 0;
        scenario.server.send(random.u32(..2) * 10, size(random)).every(seconds(random.u64(1..35)));
        scenario.server.close_at(seconds(350), CloseCode::NORMAL);
        assert_nothing_lost(&scenario.run(), CloseCode::NORMAL);
    });
}

#[test]
fn a_reader_whose_progress_shows_only_after_minutes_stays() {
    simulate(&[Callbacks, Sender], &[Loop], |scenario, random| {
        scenario.has_pings = false;
        scenario.server.send(120, LARGE).then_close();
        scenario.client.first_work = seconds(random.u64(200..280));
        let outcome = scenario.run();
        assert_eq!(outcome.client.received.len(), 120);
        assert_nothing_lost(&outcome, CloseCode::NORMAL);
    });
}

#[test]
fn a_wait_for_the_application_does_not_count() {
    simulate(RECEIVERS, ALL, |scenario, random| {
        scenario.has_pings = random.bool();
        scenario.server.first_work = seconds(random.u64(150..250));
        scenario.client.send(random.u32(20..60), size(random) * 4).then_close();
        let outcome = scenario.run();
        assert_eq!(outcome.server.received.len(), scenario.client.count as usize);
        assert_nothing_lost(&outcome, CloseCode::NORMAL);
    });
}

#[test]
fn both_sides_notice_a_dead_network_also_while_they_close() {
    simulate(ALL, RECEIVERS, |scenario, random| {
        scenario.link = Condition::Cut;
        scenario.link_at = millis(random.u64(1_000..1_900));
        let traffic = random.u8(..4);
        match traffic {
            0 => _ = scenario.server.send(1_000, 20).every(seconds(2)),
            1 => _ = scenario.server.send(1_000, LARGE).every(millis(200)),
            2 => scenario.server.close_at(seconds(2), CloseCode::NORMAL),
            _ => scenario.client.close_at(seconds(2), CloseCode::NORMAL),
        }
        let outcome = scenario.run();
        assert_dead_client(&outcome, if traffic == 1 { 300 } else { 60 });
        assert_time(outcome.client.ended_at(), Duration::ZERO, 60..=310);
        // The Pings of HTTP/2 may end the whole connection first.
        if scenario.transport != Transport::Http2 {
            assert!(matches!(outcome.client.end().cause, EndCause::Silent | EndCause::Local));
            assert!(matches!(outcome.server.end().cause, Cause::Idle | Cause::Local));
            assert_eq!(outcome.server.end().limit(), Some("idle_timeout"));
        }
    });
}

#[test]
fn a_pause_that_the_client_causes_by_not_reading_counts() {
    simulate(ANSWERERS, &[Sender], |scenario, random| {
        scenario.client.send(random.u32(100..200), 4);
        scenario.client.first_work = seconds(500);
        scenario.server.answer(LARGE);
        scenario.server.first_work = seconds(1);
        scenario.until = seconds(500);
        let outcome = scenario.run();
        assert_dead_client(&outcome, 300);
        assert!(outcome.server.sent.len() < outcome.client.sent.len(), "{UNREACHED}");
        assert_eq!((outcome.server.end().cause, outcome.server.end().limit()), (Cause::Idle, Some("idle_timeout")));
    });
}

#[test]
fn the_server_waits_ten_minutes_for_a_client_that_only_sends() {
    simulate(&[Callbacks, Split], &[Loop], |scenario, random| {
        scenario.server.send(1_000, LARGE).every(millis(10));
        scenario.client.send(1_000, 4).every(seconds(random.u64(10..25)));
        scenario.has_pings = false;
        scenario.link = Condition::Deaf;
        let Outcome { server, moved_at, .. } = &scenario.run();
        assert_time(server.ended_at(), Duration::ZERO, 600..=moved_at.as_secs() + 680);
        assert_eq!((server.end().cause, server.end().limit()), (Cause::SlowConsumer, Some("output_stall")));
    });
}

#[test]
fn the_client_waits_ten_minutes_for_a_server_that_only_sends() {
    simulate(&[Sender], ALL, |scenario, random| {
        scenario.server.send(1_000, 4).every(seconds(random.u64(10..25)));
        scenario.client.send(1_000, LARGE);
        let Outcome { client, moved_at, .. } = &scenario.run();
        assert_time(client.ended_at(), Duration::ZERO, 600..=moved_at.as_secs() + 610);
        assert_eq!(client.end().cause, EndCause::Stalled);
    });
}

/// The client would answer a Ping, and so stay.
#[test]
fn an_idle_timeout_of_the_application_works_without_pings() {
    simulate(RECEIVERS, &[Loop], |scenario, random| {
        let timeout = random.u64(1..5) * 30;
        scenario.idle_timeout = Some(seconds(timeout));
        scenario.has_pings = false;
        let Outcome { server, client, .. } = &scenario.run();
        assert_time(server.ended_at(), Duration::ZERO, timeout..=timeout + 2);
        assert_eq!(client.end().code, CloseCode::GOING_AWAY);
        assert_eq!((server.end().cause, server.end().limit()), (Cause::Idle, Some("idle_timeout")));
    });
}

// The two directions are independent.

#[test]
fn a_server_that_streams_hears_its_slow_reader() {
    simulate(&[Callbacks, Split], RECEIVERS, |scenario, random| {
        scenario.server.send(1_000, LARGE);
        scenario.client.send(10, size(random)).every(millis(random.u64(1_000..4_000)));
        scenario.link = Condition::SlowDown(random.u32(4_000..8_000));
        scenario.until = seconds(45);
        let Outcome { server, client, .. } = &scenario.run();
        assert_eq!(server.received.len(), 10);
        for (index, &received) in (0..).zip(&server.received) {
            assert_time(received, scenario.client.interval * index, 0..=1);
        }
        assert!(server.lead_over(client) >= 8, "{UNREACHED}");
    });
}

#[test]
fn a_client_that_asks_faster_than_it_reads_is_slowed_down() {
    simulate(ANSWERERS, ALL, |scenario, random| {
        scenario.client.send(random.u32(70..90), size(random)).then_close();
        scenario.server.answer(LARGE);
        scenario.link = Condition::SlowDown(random.u32(8_000..40_000));
        let outcome = scenario.run();
        assert_eq!(outcome.client.received.len(), scenario.client.count as usize);
        assert_nothing_lost(&outcome, CloseCode::NORMAL);
        assert!(outcome.server.lead_over(&outcome.client) < 40, "the answers pile up");
    });
}

#[test]
fn the_callback_client_takes_infos_as_fast_as_its_output_drains() {
    simulate(RECEIVERS, &[Callbacks], |scenario, random| {
        scenario.client.send(random.u32(40..60), LARGE).close_at(seconds(150), CloseCode::NORMAL);
        scenario.link = Condition::SlowUp(random.u32(8_000..40_000));
        let outcome = scenario.run();
        assert_eq!(outcome.server.received.len(), scenario.client.count as usize);
        assert!(outcome.client.lead_over(&outcome.server) < 16, "the output piles up");
    });
}

/// The size of a message, from 4 bytes to 4 KiB.
fn size(random: &mut Rng) -> usize {
    4 << random.u8(..=10)
}

/// A size at which the kernel's buffers hold more than [`QUEUE`] messages. With 4 KiB they hold about that many, and
/// the exact number depends on how the kernel packs them.
fn backlog_size(random: &mut Rng) -> usize {
    size(random).min(2 << 10)
}

fn any_code(style: Style, random: &mut Rng) -> CloseCode {
    if style == Split || random.bool() { CloseCode::NORMAL } else { CloseCode::POLICY }
}

/// Gives the client a slow link or a slow application.
fn slow_down_client(scenario: &mut Scenario, random: &mut Rng) {
    if scenario.client.style == Callbacks || random.bool() {
        scenario.link = Condition::SlowDown(random.u32(2_500..5_000));
        scenario.has_pings = random.bool();
    } else if scenario.client.close.is_some() {
        // After its Close, the client sends no Pings. It reads up to 128 KiB at once, and must do so each minute.
        scenario.client.work = seconds(random.u64(3..=4));
    } else {
        scenario.client.work = seconds(random.u64(4..15));
    }
}

/// Each side has received what the other has sent, and then a Close with `code`.
#[track_caller]
fn assert_nothing_lost(outcome: &Outcome, code: CloseCode) {
    assert_all_arrived(outcome, code);
    assert_eq!(outcome.server.end().limit(), None);
}

#[track_caller]
fn assert_all_arrived(Outcome { server, client, .. }: &Outcome, code: CloseCode) {
    // A message may arrive although the end of the connection has made its send fail.
    assert!(server.received.len() >= client.sent.len(), "the server misses messages");
    assert!(client.received.len() >= server.sent.len(), "the client misses messages");
    assert_eq!((server.end().code, client.end().code), (code, code));
}

/// The server has given up within a minute after its `timeout` in seconds, and then waited for a Close.
#[track_caller]
fn assert_dead_client(outcome: &Outcome, timeout: u64) {
    assert_time(outcome.server.ended_at(), Duration::ZERO, 60..=outcome.moved_at.as_secs() + timeout + 80);
}

#[track_caller]
fn assert_time(time: Duration, since: Duration, expected_seconds: RangeInclusive<u64>) {
    let expected = since + seconds(*expected_seconds.start())..=since + seconds(*expected_seconds.end());
    assert!(expected.contains(&time), "expected a time in {expected:?}, found {time:?}");
}
