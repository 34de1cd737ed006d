//! The program in which libFuzzer runs the target `event_id`.

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| wingbeat_fuzz::event_id(data));
