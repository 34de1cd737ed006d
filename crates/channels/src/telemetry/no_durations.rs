//! Replaces `durations.rs` with stubs if the feature `metrics` is off.

#[derive(Debug)]
pub(crate) struct Histogram;

impl Histogram {
    pub(crate) fn of_connect(_: &'static str) -> Self {
        Self
    }
}

#[derive(Debug)]
pub(crate) struct RouteHistograms {
    pub(crate) join: Histogram,
    pub(crate) handle_in: Histogram,
}

impl RouteHistograms {
    pub(crate) fn new(_: &'static str, _: &str) -> Self {
        Self { join: Histogram, handle_in: Histogram }
    }
}

#[derive(Debug, Default)]
pub(crate) struct RecorderDetector(());

impl RecorderDetector {
    pub(crate) fn detect(&self) {}

    pub(crate) fn stopwatch<'a>(&self, _: impl FnOnce() -> Option<&'a Histogram>) -> Stopwatch {
        Stopwatch
    }
}

#[derive(Debug)]
pub(crate) struct Stopwatch;
