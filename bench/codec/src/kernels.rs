//! The functions of each crate that unmask and that check UTF-8, to be measured without the rest of the protocol.
//! `build.rs` includes those that other crates do not export.

use std::hint::black_box;

// Macros that wtx's `unmask` needs from its crate, as they are for x86-64 without further options.
macro_rules! _simd {
    (4 => $_four:expr, 16 => $sixteen:expr, 32 => $_wider:expr, 64 => $_widest:expr $(,)?) => {
        $sixteen
    };
}
macro_rules! _internal_doc {
    () => {
        "Of wtx."
    };
}

include!(concat!(env!("OUT_DIR"), "/kernels.rs"));

/// A function that masks or unmasks a payload in place, with the given masking key.
pub type Mask = fn(&mut [u8], [u8; 4]);
/// Whether the bytes are valid UTF-8.
pub type Utf8Kernel = fn(&[u8]) -> bool;

/// The crates and their masking functions.
pub const MASKING: [(&str, Mask); 6] = [
    (crate::comparison::OURS, |bytes, key| {
        black_box(crate::mask::Mask::new(key).apply(bytes));
    }),
    ("tungstenite", |bytes, key| tungstenite::apply_mask(bytes, key)),
    ("fastwebsockets", |bytes, key| fastwebsockets::unmask(bytes, key)),
    ("tokio-websockets", |bytes, mut key| tokio_websockets::frame(&mut key, bytes)),
    ("wtx", |bytes, key| wtx::unmask(bytes, key)),
    ("yawc", |bytes, key| yawc::mask::apply_mask(bytes, key)),
];

/// The crates and their UTF-8 checks.
pub const UTF8: [(&str, Utf8Kernel); 3] = [
    (crate::comparison::OURS, |bytes| crate::utf8::check(bytes).is_some()),
    ("simdutf8", |bytes| simdutf8::basic::from_utf8(bytes).is_ok()),
    ("std", |bytes| std::str::from_utf8(bytes).is_ok()),
];
