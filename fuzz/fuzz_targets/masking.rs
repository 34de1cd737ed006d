//! The program in which libFuzzer runs the target `masking`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wingbeat_fuzz::masking(data));
