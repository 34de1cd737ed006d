//! Checks the parser of PEM files. Its result is strictly formatted PEM, and parsing that result again does not change
//! it.

use wingbeat_base::pem::{certificates, private_key};

/// The input: a file.
pub fn pem(data: &[u8]) {
    for find in [certificates, private_key] {
        let Ok(strict) = find(data) else { continue };
        assert!(strict.starts_with("-----BEGIN ") && strict.ends_with("-----\n"));
        assert!(strict.lines().all(|line| line.is_ascii() && line.len() <= 64));
        assert_eq!(find(strict.as_bytes()).as_ref(), Ok(&strict));
    }
}
