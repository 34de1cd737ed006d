//! Close codes, and the content of Close frames (§5.5.1, §7.4). `CloseCode::new` returns only codes that may be sent,
//! and any other code from the peer is a protocol error. 1005, 1006 and 1015 are constants for local reports: they
//! never leave in a frame.

use alloc::boxed::Box;
use core::fmt;

use crate::error::ProtocolError;
use crate::utf8;

/// The maximum length of a close reason in bytes: a control frame's 125 bytes minus two for the code (§5.5).
pub const MAX_REASON_BYTES: usize = 123;

/// A status code that says why a connection was closed.
///
/// The codes come from RFC 6455 §7.4 and, for 1012 to 1014, from the IANA registry. [`NO_STATUS`](Self::NO_STATUS),
/// [`ABNORMAL`](Self::ABNORMAL) and [`TLS_FAILED`](Self::TLS_FAILED) are only reported locally. All other codes can be
/// sent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CloseCode(u16);

impl CloseCode {
    /// The application no longer needs the connection. `phoenix.js` up to 1.8.15 does not reconnect after this code.
    pub const NORMAL: Self = Self(1000);
    /// The peer is going away, because a server is stopping or a browser is leaving the page.
    pub const GOING_AWAY: Self = Self(1001);
    /// The peer violated the protocol.
    pub const PROTOCOL_ERROR: Self = Self(1002);
    /// The peer sent a type of data that this endpoint does not accept, such as binary messages.
    pub const UNSUPPORTED: Self = Self(1003);
    /// The Close had no code. Reported locally, never sent.
    pub const NO_STATUS: Self = Self(1005);
    /// The connection was lost without a Close. Reported locally, never sent.
    pub const ABNORMAL: Self = Self(1006);
    /// The payload does not match its type, such as text that is not UTF-8.
    pub const INVALID_PAYLOAD: Self = Self(1007);
    /// The peer violated a policy that no other code describes.
    pub const POLICY: Self = Self(1008);
    /// The message is too big.
    pub const TOO_BIG: Self = Self(1009);
    /// The client needs an extension that the server did not accept.
    pub const MANDATORY_EXTENSION: Self = Self(1010);
    /// The side that closed the connection encountered an unexpected error.
    pub const INTERNAL_ERROR: Self = Self(1011);
    /// The server is restarting, and the client can reconnect shortly.
    pub const SERVICE_RESTART: Self = Self(1012);
    /// The server is overloaded; the client may reconnect later.
    pub const TRY_AGAIN_LATER: Self = Self(1013);
    /// A gateway received an invalid response from the server behind it.
    pub const BAD_GATEWAY: Self = Self(1014);
    /// The TLS handshake failed. Reported locally, never sent.
    pub const TLS_FAILED: Self = Self(1015);

    /// Returns the code with this number, or `None` if it can't be sent. Valid codes are 1000-1003, 1007-1014 and
    /// 3000-4999 (§7.4).
    pub const fn new(code: u16) -> Option<Self> {
        match code {
            1000..=1003 | 1007..=1014 | 3000..=4999 => Some(Self(code)),
            _ => None,
        }
    }

    /// Returns whether this code can be sent, which is true of all codes except 1005, 1006 and 1015.
    pub const fn may_travel(self) -> bool {
        !matches!(self, Self::NO_STATUS | Self::ABNORMAL | Self::TLS_FAILED)
    }

    /// Returns the code as a number.
    pub const fn value(self) -> u16 {
        self.0
    }
}

impl From<CloseCode> for u16 {
    fn from(code: CloseCode) -> Self {
        code.0
    }
}

impl fmt::Display for CloseCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Debug for CloseCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "CloseCode({})", self.0)
    }
}

/// The content of a Close: a code, and a reason of at most [`MAX_REASON_BYTES`].
///
/// The reason is for developers and logs, not for users (§5.5.1).
///
/// ```
/// use wingbeat_websocket::{CloseCode, CloseFrame};
///
/// let frame = CloseFrame::new(CloseCode::SERVICE_RESTART, "deploying");
/// assert_eq!((frame.code().value(), frame.reason()), (1012, "deploying"));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CloseFrame {
    code: CloseCode,
    reason: Box<str>,
}

impl CloseFrame {
    /// Creates a Close frame, truncating `reason` to [`MAX_REASON_BYTES`] at a character boundary.
    ///
    /// If `code` can't be sent, as with [`CloseCode::NO_STATUS`], the frame is sent without a code or reason.
    pub fn new(code: CloseCode, reason: &str) -> Self {
        let end = reason.floor_char_boundary(MAX_REASON_BYTES);
        Self { code, reason: reason[..end].into() }
    }

    /// Returns the code.
    pub const fn code(&self) -> CloseCode {
        self.code
    }

    /// Returns the reason, which is empty if the peer gave none.
    pub fn reason(&self) -> &str {
        &self.reason
    }

    /// Reads the payload of a Close: nothing, or two bytes of code and a reason in UTF-8 (§5.5.1).
    pub(crate) fn decode(payload: &[u8]) -> Result<Option<Self>, ProtocolError> {
        let Some((code, reason)) = payload.split_first_chunk() else {
            return if payload.is_empty() { Ok(None) } else { Err(ProtocolError::CloseTooShort) };
        };
        let code = u16::from_be_bytes(*code);
        let code = CloseCode::new(code).ok_or(ProtocolError::InvalidCloseCode(code))?;
        let reason = utf8::check(reason).ok_or(ProtocolError::InvalidCloseReason)?;
        Ok(Some(Self { code, reason: reason.into() }))
    }
}

impl From<CloseCode> for CloseFrame {
    /// A Close with this code and no reason.
    fn from(code: CloseCode) -> Self {
        Self::new(code, "")
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn ws_c1_codes_that_may_be_sent() {
        for number in (0..=5000).chain([u16::MAX]) {
            let may_travel = match number {
                1000..=1003 => true,
                // 1004 is reserved; 1005, 1006 and 1015 must not be sent (§7.4.1).
                1004..=1006 | 1015 => false,
                1007..=1014 => true,
                3000..=4999 => true,
                _ => false,
            };
            let frame = CloseFrame::decode(&number.to_be_bytes());
            match CloseCode::new(number) {
                Some(code) => {
                    assert!(may_travel && code.may_travel(), "{number}");
                    assert_eq!(frame, Ok(Some(code.into())));
                }
                None => {
                    assert!(!may_travel, "{number}");
                    assert_eq!(frame, Err(ProtocolError::InvalidCloseCode(number)));
                }
            }
        }
    }

    #[test]
    fn local_codes_may_not_be_sent() {
        for code in [CloseCode::NO_STATUS, CloseCode::ABNORMAL, CloseCode::TLS_FAILED] {
            assert!(!code.may_travel());
            assert_eq!(CloseCode::new(code.value()), None);
        }
    }

    #[test]
    fn close_payloads_5_5_1() {
        let with_reason = |reason: &[u8]| [&[0x03, 0xE8], reason].concat();
        for (payload, expected) in [
            (Vec::new(), Ok(None)),
            ([0x03].to_vec(), Err(ProtocolError::CloseTooShort)),
            (with_reason(b""), Ok(Some(CloseFrame::new(CloseCode::NORMAL, "")))),
            (with_reason("tschüß".as_bytes()), Ok(Some(CloseFrame::new(CloseCode::NORMAL, "tschüß")))),
            (with_reason(b"\xCE"), Err(ProtocolError::InvalidCloseReason)),
            (with_reason(b"\xED\xA0\x80"), Err(ProtocolError::InvalidCloseReason)),
        ] {
            assert_eq!(CloseFrame::decode(&payload), expected, "{payload:02x?}");
        }
    }

    #[test]
    fn reasons_are_truncated_at_a_character_boundary() {
        for (reason, bytes) in [("a".repeat(122), 122), ("a".repeat(123), 123), ("a".repeat(124), 123)] {
            assert_eq!(CloseFrame::new(CloseCode::NORMAL, &reason).reason().len(), bytes);
        }
        assert_eq!(CloseFrame::new(CloseCode::NORMAL, &"ß".repeat(62)).reason(), "ß".repeat(61));
        assert_eq!(CloseFrame::new(CloseCode::NORMAL, &"🐦".repeat(31)).reason(), "🐦".repeat(30));
    }
}
