//! The program in which libFuzzer runs the target `rights`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wingbeat_fuzz::rights(data));
