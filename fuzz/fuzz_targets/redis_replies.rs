//! The program in which libFuzzer runs the target `redis_replies`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wingbeat_fuzz::redis_replies(data));
