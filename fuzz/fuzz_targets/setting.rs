//! The program in which libFuzzer runs the target `setting`. cargo-fuzz sets `cfg(fuzzing)`; without it, as on a
//! stable toolchain, the program is empty.

#![cfg_attr(fuzzing, no_main)]

#[cfg(fuzzing)]
libfuzzer_sys::fuzz_target!(|data: &[u8]| wingbeat_fuzz::setting(data));

#[cfg(not(fuzzing))]
fn main() {}
