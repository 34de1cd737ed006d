//! Checks the scan of payloads. It accepts exactly the JSON that serde_json accepts and that every client can read.

use alloc::string::String;

use serde_json::value::RawValue;

use crate::readable::check_limits;
use crate::scan::scan_json;

/// The input: the text of a payload.
pub fn scan(data: &[u8]) {
    let json = String::from_utf8_lossy(data);
    let valid = serde_json::from_str(&json).ok().map(RawValue::get);
    let readable = valid.filter(|json| check_limits(json).is_ok());
    assert_eq!(scan_json(&json).map(RawValue::get), readable);
}
