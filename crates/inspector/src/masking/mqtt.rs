//! Finds the credentials in MQTT packets, which have positions instead of names. Sections (§) are those of version 5.

use std::ops::Range;

use super::Secret;
use super::names::SecretNames;
use crate::decode::ByteCursor;

// The first bytes of packets (§2.1.2).
pub(super) const CONNECT: u8 = 0x10;
const AUTH: u8 = 0xf0;

// The flags of a CONNECT (§3.1.2.3).
const HAS_WILL: u8 = 0x04;
const HAS_PASSWORD: u8 = 0x40;
const HAS_USER_NAME: u8 = 0x80;

// The identifiers of properties (§2.2.2.2).
const AUTHENTICATION_DATA: u8 = 22;
const USER_PROPERTY: u8 = 38;

/// Adds the secrets in `payload` to `secrets`. The last packet may be cut off.
pub(super) fn find(payload: &[u8], names: &SecretNames, secrets: &mut Vec<Secret>) {
    find_credentials(payload, secrets);

    // Any packet can have user properties. The high byte of a name's length is zero, which text does not contain.
    let mut at = 0;
    while let Some(found) = payload[at..].windows(2).position(|bytes| bytes == [USER_PROPERTY, 0]) {
        at += found + 1;
        let mut property = PacketReader { input: ByteCursor(&payload[at..]), end: payload.len() };
        if property.string().is_some_and(|name| names.is_secret(&payload[name])) {
            secrets.extend(property.string().map(Secret::text));
        }
    }
}

/// Adds the credentials to `secrets` if `payload` begins with a CONNECT or an AUTH, which may be cut off.
pub(super) fn find_credentials(payload: &[u8], secrets: &mut Vec<Secret>) {
    let mut packet = PacketReader { input: ByteCursor(payload), end: payload.len() };
    match packet.input.byte() {
        Some(CONNECT) => packet.connect(secrets),
        Some(AUTH) => packet.auth(secrets),
        _ => None,
    };
}

struct PacketReader<'p> {
    input: ByteCursor<'p>,
    /// The offset in the payload at which `input` ends.
    end: usize,
}

impl PacketReader<'_> {
    fn connect(&mut self, secrets: &mut Vec<Secret>) -> Option<()> {
        self.input.varint(4)?;
        let name_bytes = self.input.number(2)?;
        if !matches!(self.input.take(name_bytes as usize)?, b"MQTT" | b"MQIsdp") {
            return None;
        }
        let has_properties = self.input.byte()? == 5;
        let flags = self.input.byte()?;
        let _keep_alive = self.input.take(2)?;
        if has_properties {
            self.properties(secrets)?;
        }
        let _client_id = self.string()?;
        if flags & HAS_WILL != 0 {
            if has_properties {
                let length = self.input.varint(4)?;
                self.input.take(length as usize)?;
            }
            let _topic = self.string()?;
            let _message = self.string()?;
        }
        if flags & HAS_USER_NAME != 0 && flags & HAS_PASSWORD != 0 {
            self.string()?;
        }
        // A user name without a password is the credential itself, such as a device's token.
        if flags & (HAS_USER_NAME | HAS_PASSWORD) != 0 {
            secrets.push(Secret::text(self.string()?));
        }
        Some(())
    }

    fn auth(&mut self, secrets: &mut Vec<Secret>) -> Option<()> {
        self.input.varint(4)?;
        // These are all reason codes of the packet (§3.15.2.1).
        self.input.byte().filter(|reason| matches!(reason, 0 | 0x18 | 0x19))?;
        self.properties(secrets)
    }

    /// Reads the properties of a CONNECT or an AUTH (§3.1.2.11).
    fn properties(&mut self, secrets: &mut Vec<Secret>) -> Option<()> {
        let length = self.input.varint(4)? as usize;
        let end = self.position() + length;
        while self.position() < end {
            let value_bytes = match self.input.byte()? {
                23 | 25 => 1,
                33 | 34 => 2,
                17 | 39 => 4,
                21 | 31 => self.input.number(2)?,
                USER_PROPERTY => {
                    self.string()?;
                    self.input.number(2)?
                }
                AUTHENTICATION_DATA => {
                    secrets.push(Secret::text(self.string()?));
                    0
                }
                _ => return None,
            };
            self.input.take(value_bytes as usize)?;
        }
        Some(())
    }

    /// Reads data with a length of two bytes (§1.5.4), as far as the payload has it.
    fn string(&mut self) -> Option<Range<usize>> {
        let length = self.input.number(2)? as usize;
        let start = self.position();
        self.input.take(length.min(self.input.0.len()))?;
        Some(start..self.position())
    }

    const fn position(&self) -> usize {
        self.end - self.input.0.len()
    }
}
