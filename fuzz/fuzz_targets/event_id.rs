//! The program in which libFuzzer runs the target `event_id`. cargo-fuzz sets `cfg(fuzzing)`; without it, as on a
//! stable toolchain, the program is empty.

#![cfg_attr(fuzzing, no_main)]

#[cfg(fuzzing)]
libfuzzer_sys::fuzz_target!(|data: &[u8]| wingbeat_fuzz::event_id(data));

#[cfg(not(fuzzing))]
fn main() {}
