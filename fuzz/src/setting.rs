//! Checks the readers of settings: amounts survive being written, no comment becomes a value, and no secret changes.

use wingbeat_base::setting::{duration, format_duration, format_size, list, secret, size};

/// The input: the value of a variable.
pub fn setting(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    if let Some(time) = duration(&text) {
        assert_eq!(duration(&format_duration(time)), Some(time));
    }
    if let Some(bytes) = size(&text) {
        assert_eq!(size(&format_size(bytes)), Some(bytes));
    }
    if let Ok(values) = list(&text) {
        assert!(!values.is_empty());
        assert!(!text.contains(" #") || values.iter().all(|value| value.contains('#')));
    }
    if let Ok(secrets) = secret::list(&text) {
        assert_eq!(secrets.concat(), text.replace(',', ""));
    }
}
