//! Runs each limit and each kind of ending over a WebSocket and over long poll. Each test case says what the client,
//! the application and the operator see, and that must be the same for both transports.

#[path = "../support/mod.rs"]
mod support;

mod endings;
mod expiries;
mod last_pushes;
mod limits;
mod log;
mod logouts;
mod refusals;
mod site;

use support::peer::Transport;

/// A test case: `run` runs it over one transport, and returns the result to compare with `expected`.
struct Case {
    name: String,
    run: Box<dyn Fn(Transport) -> String>,
    expected: String,
}

impl Case {
    fn new(name: impl Into<String>, expected: impl Into<String>, run: impl Fn(Transport) -> String + 'static) -> Self {
        Self { name: name.into(), run: Box::new(run), expected: expected.into() }
    }
}

/// All cases run in one test, because they share the log of the process.
#[test]
fn limits_and_endings_are_the_same_over_both_transports_under_load() {
    log::install();
    let mut wrong = Vec::new();
    for case in [
        refusals::cases(),
        limits::cases(),
        endings::cases(),
        logouts::cases(),
        expiries::cases(),
        last_pushes::cases(),
    ]
    .into_iter()
    .flatten()
    {
        for transport in [Transport::WebSocket, Transport::LongPoll] {
            println!("{} over {transport:?}", case.name);
            let observed = (case.run)(transport);
            if observed != case.expected {
                wrong.push(format!(
                    "{} over {transport:?}\n  expected {}\n  observed {observed}",
                    case.name, case.expected
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
