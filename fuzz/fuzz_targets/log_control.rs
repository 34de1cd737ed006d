//! The program in which libFuzzer runs the target `log_control`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wingbeat_fuzz::log_control(data));
