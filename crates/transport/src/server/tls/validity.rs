//! The dates between which clients accept a certificate.

use std::time::SystemTime;

use der::asn1::{AnyRef, GeneralizedTime, UtcTime};
use der::{DateTime, Decode as _, Reader as _, SliceReader, Tag, Tagged as _};

/// The first and the last time at which a certificate is valid.
#[derive(Clone, Copy, Debug)]
pub(super) struct Validity {
    pub(super) not_before: DateTime,
    pub(super) not_after: DateTime,
}

impl Validity {
    /// Reads the dates of a certificate in DER (RFC 5280 §4.1). Returns `None` if they are malformed, or before 1970.
    pub(super) fn of(certificate: &[u8]) -> Option<Self> {
        let signed = parts(AnyRef::from_der(certificate).ok()?).next()?;
        // The dates are the third sequence, after the signature algorithm and the issuer.
        let validity = parts(signed).filter(|part| part.tag() == Tag::Sequence).nth(2)?;
        let mut dates = parts(validity).map(date);
        Some(Self { not_before: dates.next()??, not_after: dates.next()?? })
    }

    /// Returns why clients refuse the certificate at `now`; `None` if its dates are valid.
    pub(super) fn fault(self, now: SystemTime) -> Option<String> {
        if now > self.not_after.to_system_time() {
            Some(format!("expired at {}", self.not_after))
        } else if now < self.not_before.to_system_time() {
            Some(format!("is not valid before {}", self.not_before))
        } else {
            None
        }
    }
}

/// The values in a sequence, up to the first malformed one.
fn parts(sequence: AnyRef<'_>) -> impl Iterator<Item = AnyRef<'_>> {
    let mut reader = SliceReader::new(sequence.value()).ok();
    std::iter::from_fn(move || reader.as_mut()?.decode().ok())
}

/// Reads a date of a certificate. RFC 5280 §4.1.2.5 has one form for the years up to 2049, and one for later years.
fn date(value: AnyRef<'_>) -> Option<DateTime> {
    let short = UtcTime::try_from(value).map(|time| time.to_date_time());
    short.or_else(|_| GeneralizedTime::try_from(value).map(|time| time.to_date_time())).ok()
}
