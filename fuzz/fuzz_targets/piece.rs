//! The program in which libFuzzer runs the target `piece`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wingbeat_fuzz::piece(data));
