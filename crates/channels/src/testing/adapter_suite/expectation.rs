//! The checks of the suite. Each failure says what was expected and what came, because its reader has written an
//! adapter and does not know these tests.

use std::fmt::{Debug, Display};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::TIMEOUT;
use crate::cluster::{AdapterError, BoxFuture};
use crate::pubsub::BroadcastError;

const RETRY_AFTER: Duration = Duration::from_millis(20);

type BrokerRequest<'a, T> = BoxFuture<'a, Result<T, AdapterError>>;

#[track_caller]
pub(super) fn expect_eq<T: Debug + PartialEq>(what: impl Display, expected: T, got: T) {
    assert!(got == expected, "{what}: expected {expected:?}, got {got:?}");
}

/// Compares long lists, and reports only the first difference.
#[track_caller]
pub(super) fn expect_sequence(rule: impl Display, expected: &[usize], got: &[usize]) {
    for (index, (expected, got)) in expected.iter().zip(got).enumerate() {
        assert!(got == expected, "{rule}: expected number {expected} at index {index}, got {got}");
    }
    assert!(got.len() == expected.len(), "{rule}: expected {} broadcasts, got {}", expected.len(), got.len());
}

#[track_caller]
pub(super) fn expect_ok<T>(expected: impl Display, result: Result<T, impl Debug>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("expected {expected}, got an error: {error:?}"),
    }
}

#[track_caller]
pub(super) fn expect_sent(result: Result<(), BroadcastError>) {
    expect_ok("`Ok` for a broadcast", result);
}

pub(super) async fn in_time<T>(expected: impl Display, future: impl Future<Output = T>) -> T {
    timeout(TIMEOUT, future).await.unwrap_or_else(|_| panic!("expected {expected}, got a timeout after {TIMEOUT:?}"))
}

/// The broker's answer to a call of `method`, which must not fail.
pub(super) async fn answer<T>(method: &str, request: BrokerRequest<'_, T>) -> T {
    let expected = format!("an answer to `{method}`");
    expect_ok(&expected, in_time(&expected, request).await)
}

/// As [`answer`], but repeats the call after an error, as a node does.
pub(super) async fn answer_with_retries<'a, T>(method: &str, request: impl Fn() -> BrokerRequest<'a, T>) -> T {
    let expected = format!("an answer to `{method}`");
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match in_time(&expected, request()).await {
            Err(_) if Instant::now() < deadline => sleep(RETRY_AFTER).await,
            result => return expect_ok(format!("{expected} within {TIMEOUT:?}"), result),
        }
    }
}
