//! Parses the PROXY protocol: a proxy sends the client's address before the client's own bytes. This file does no IO.
//!
//! It supports version 1 (a line of text) and version 2 (binary). Sections are those of haproxy's `proxy-protocol.txt`.
//! The address is reliable only if the proxy is trusted.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

/// Version 1's longest line, CR LF included (§2.1).
const MAX_LINE_BYTES: usize = 107;
/// The longest header of version 2 that is accepted. The limit must be at least 536 bytes (§2.2), and proxies that pass
/// on certificates send more.
const MAX_BINARY_BYTES: usize = 4 << 10;
/// The first bytes of version 2 (§2.2).
const SIGNATURE: &[u8; 12] = b"\r\n\r\n\0\r\nQUIT\n";
/// The first bytes of version 1.
const PREFIX: &[u8] = b"PROXY ";

/// A parsed header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProxyHeader {
    /// The client's address; `None` if the connection is the proxy's own (LOCAL), or if the proxy does not know the
    /// address (UNKNOWN).
    pub(crate) client: Option<SocketAddr>,
    /// The length of the header.
    pub(crate) bytes: usize,
}

/// Why the input is not a valid header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProxyError {
    #[error("the connection does not begin with a PROXY header")]
    Missing,
    #[error("the PROXY line is longer than {MAX_LINE_BYTES} bytes")]
    LongLine,
    #[error("the PROXY line is malformed")]
    BadLine,
    #[error("the PROXY header has version or command {0:#04x}")]
    Version(u8),
    #[error("the PROXY header has address family and transport {0:#04x}")]
    Family(u8),
    #[error("the PROXY header is {0} bytes long, at most {MAX_BINARY_BYTES} are taken")]
    LongHeader(usize),
    #[error("the PROXY header is too short for its addresses")]
    ShortAddresses,
}

/// Parses the header at the beginning of `input`. Returns `None` if more input is needed.
pub(crate) fn parse(input: &[u8]) -> Result<Option<ProxyHeader>, ProxyError> {
    if is_prefix(input, SIGNATURE) {
        return if input.len() >= SIGNATURE.len() { parse_binary(input) } else { Ok(None) };
    }
    if is_prefix(input, PREFIX) {
        return parse_line(input);
    }
    Err(ProxyError::Missing)
}

/// Whether `input` begins with `start`, or is the beginning of it.
fn is_prefix(input: &[u8], start: &[u8]) -> bool {
    input.iter().zip(start).all(|(given, wanted)| given == wanted)
}

/// Parses version 1 (§2.1).
fn parse_line(input: &[u8]) -> Result<Option<ProxyHeader>, ProxyError> {
    let line = &input[..input.len().min(MAX_LINE_BYTES)];
    let Some(end) = line.windows(2).position(|bytes| bytes == b"\r\n") else {
        return if line.len() < MAX_LINE_BYTES { Ok(None) } else { Err(ProxyError::LongLine) };
    };
    let text = std::str::from_utf8(&line[PREFIX.len()..end]).map_err(|_| ProxyError::BadLine)?;
    let mut words = text.split(' ');
    let client = match words.next() {
        Some("TCP4") => Some(client_of::<Ipv4Addr>(words)?),
        Some("TCP6") => Some(client_of::<Ipv6Addr>(words)?),
        // The rest of the line must be ignored.
        Some("UNKNOWN") => None,
        _ => return Err(ProxyError::BadLine),
    };
    Ok(Some(ProxyHeader { client, bytes: end + 2 }))
}

/// Parses the source address, destination address, source port and destination port. Returns only the source.
fn client_of<A: FromStr + Into<IpAddr>>(mut words: std::str::Split<'_, char>) -> Result<SocketAddr, ProxyError> {
    let mut next = || words.next().ok_or(ProxyError::BadLine);
    let address = |word: &str| word.parse::<A>().map_err(|_| ProxyError::BadLine);
    let source = address(next()?)?;
    let _destination = address(next()?)?;
    let source_port = port(next()?)?;
    let _destination_port = port(next()?)?;
    if words.next().is_some() {
        return Err(ProxyError::BadLine);
    }
    Ok(SocketAddr::new(source.into(), source_port))
}

/// Parses a port: 0 to 65535, without a sign or leading zeros.
fn port(word: &str) -> Result<u16, ProxyError> {
    let is_canonical = word == "0" || word.starts_with(|first: char| ('1'..='9').contains(&first));
    if !is_canonical {
        return Err(ProxyError::BadLine);
    }
    word.parse().map_err(|_| ProxyError::BadLine)
}

/// Parses version 2 (§2.2). After the 12 bytes of the signature come one byte with version and command, one with address
/// family and transport, two with the length of the rest, and then the addresses.
fn parse_binary(input: &[u8]) -> Result<Option<ProxyHeader>, ProxyError> {
    let is_local = match input.get(12) {
        None => return Ok(None),
        Some(0x20) => true,
        Some(0x21) => false,
        Some(&other) => return Err(ProxyError::Version(other)),
    };
    let Some(&[family, high, low]) = input.get(13..16).and_then(|bytes| bytes.first_chunk()) else { return Ok(None) };
    let bytes = 16 + usize::from(u16::from_be_bytes([high, low]));
    if bytes > MAX_BINARY_BYTES {
        return Err(ProxyError::LongHeader(bytes));
    }
    let Some(addresses) = input.get(16..bytes) else { return Ok(None) };
    // With LOCAL, the connection is the proxy's own, for example a health check. The addresses must be ignored.
    let client = if is_local { None } else { client_in(family, addresses)? };
    Ok(Some(ProxyHeader { client, bytes }))
}

/// Reads the client's address. Type-length-value entries may follow the addresses; they are ignored.
fn client_in(family: u8, addresses: &[u8]) -> Result<Option<SocketAddr>, ProxyError> {
    const AF_INET: u8 = 1;
    const AF_INET6: u8 = 2;
    const AF_UNIX: u8 = 3;
    const UNSPECIFIED: u8 = 0;
    const DATAGRAM: u8 = 2;

    // Unknown address families and transports must be rejected.
    let address_family = family >> 4;
    let transport = family & 0xF;
    if address_family > AF_UNIX || transport > DATAGRAM {
        return Err(ProxyError::Family(family));
    }
    if transport == UNSPECIFIED {
        return Ok(None);
    }

    // The block has the source address, the destination address, the source port and the destination port.
    match address_family {
        AF_INET => {
            let block = addresses.first_chunk::<12>().ok_or(ProxyError::ShortAddresses)?;
            let [a, b, c, d, _, _, _, _, high, low, _, _] = *block;
            Ok(Some(SocketAddr::from(([a, b, c, d], u16::from_be_bytes([high, low])))))
        }
        AF_INET6 => {
            let block = addresses.first_chunk::<36>().ok_or(ProxyError::ShortAddresses)?;
            let (source, rest) = block.split_first_chunk::<16>().ok_or(ProxyError::ShortAddresses)?;
            Ok(Some(SocketAddr::from((*source, u16::from_be_bytes([rest[16], rest[17]])))))
        }
        // AF_UNSPEC and AF_UNIX have no IP address.
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests;
