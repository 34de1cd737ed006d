//! The stacks of the workers and of their blocking threads. An overflow aborts the process, so each test has its own.

use std::hint::black_box;
use std::sync::mpsc;

use wingbeat_transport::Server;

use crate::program_ends::in_own_process;
use crate::support::config;

/// Recurses until the stack has grown by `bytes` from the address `start`.
#[inline(never)]
fn use_stack(start: usize, bytes: usize) {
    let frame = black_box([0_u8; 4096]);
    if start.abs_diff(frame.as_ptr().addr()) < bytes {
        use_stack(start, bytes);
    }
    black_box(&frame);
}

fn use_stacks_of_a_worker(bytes: usize) {
    let (_, running) = Server::new(config()).into_service().expect("workers");
    let (sender, done) = mpsc::channel();
    let recurse = move || {
        let start = black_box([0_u8]);
        use_stack(start.as_ptr().addr(), bytes);
        sender.send(()).expect("the test waits");
    };
    let job = move |_: &mut _| {
        recurse();
        tokio::task::spawn_blocking(recurse.clone());
    };
    running.workers().run_everywhere(job).expect("a worker");
    assert_eq!(done.iter().count(), 2);
}

#[test]
fn a_stack_has_16_mib_even_if_rust_min_stack_is_less() {
    in_own_process(&[("RUST_MIN_STACK", "4000000")], || use_stacks_of_a_worker(15 << 20));
}

#[test]
fn a_larger_rust_min_stack_applies() {
    in_own_process(&[("RUST_MIN_STACK", "33554432")], || use_stacks_of_a_worker(31 << 20));
}
