//! IP networks, which name trusted proxies. This file does no IO.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// A network such as `10.0.0.0/8`, `fd00::/8` or the single address `127.0.0.1`.
///
/// ```
/// use wingbeat_transport::listen::Network;
///
/// let network: Network = "10.1.0.0/16".parse()?;
/// assert!(network.contains("10.1.2.3".parse().unwrap()));
/// # Ok::<(), wingbeat_transport::listen::NetworkError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network {
    address: IpAddr,
    prefix: u8,
}

impl Network {
    /// The loopback addresses: `127.0.0.0/8` and `::1`.
    #[must_use]
    pub fn loopback() -> [Self; 2] {
        let network = |address, prefix| Self { address, prefix };
        [network(IpAddr::from([127, 0, 0, 0]), 8), network(IpAddr::from(std::net::Ipv6Addr::LOCALHOST), 128)]
    }

    /// Whether the network contains `address`. An IPv4-mapped IPv6 address (`::ffff:10.0.0.1`) counts as the IPv4
    /// address.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        let (difference, bits) = match (self.address, address.to_canonical()) {
            (IpAddr::V4(network), IpAddr::V4(address)) => (u128::from(network.to_bits() ^ address.to_bits()), 32),
            (IpAddr::V6(network), IpAddr::V6(address)) => (network.to_bits() ^ address.to_bits(), 128),
            _ => return false,
        };
        difference.checked_shr(bits - u32::from(self.prefix)).unwrap_or(0) == 0
    }
}

/// Whether one of `networks` contains `address`.
pub(crate) fn any_contains(networks: &[Network], address: IpAddr) -> bool {
    networks.iter().any(|network| network.contains(address))
}

impl FromStr for Network {
    type Err = NetworkError;

    fn from_str(text: &str) -> Result<Self, NetworkError> {
        let fail = || NetworkError(text.to_owned());
        let (address, prefix) = match text.split_once('/') {
            Some((address, prefix)) => (address, Some(prefix)),
            None => (text, None),
        };
        let address: IpAddr = address.parse().map_err(|_| fail())?;
        let address_bits = if address.is_ipv4() { 32 } else { 128 };
        let prefix = match prefix {
            Some(prefix) => prefix.parse().map_err(|_| fail())?,
            None => address_bits,
        };
        if prefix > address_bits {
            return Err(fail());
        }
        Ok(Self { address, prefix })
    }
}

impl From<IpAddr> for Network {
    fn from(address: IpAddr) -> Self {
        let address = address.to_canonical();
        Self { address, prefix: if address.is_ipv4() { 32 } else { 128 } }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

/// The text is not a network.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a network such as \"10.0.0.0/8\", \"fd00::/8\" or \"127.0.0.1\"")]
pub struct NetworkError(String);

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(network: &str, inside: &[&str], outside: &[&str]) {
        let network: Network = network.parse().expect(network);
        for address in inside {
            assert!(network.contains(address.parse().expect(address)), "{address} is in {network}");
        }
        for address in outside {
            assert!(!network.contains(address.parse().expect(address)), "{address} is not in {network}");
        }
    }

    #[test]
    fn networks_contain_what_shares_their_prefix() {
        check("10.0.0.0/8", &["10.255.0.1", "::ffff:10.1.1.1"], &["11.0.0.1", "::1", "9.255.255.255"]);
        check("127.0.0.1", &["127.0.0.1"], &["127.0.0.2"]);
        check("0.0.0.0/0", &["1.2.3.4"], &["::1"]);
        check("192.168.4.0/22", &["192.168.7.255"], &["192.168.8.0"]);
        check("fd00::/8", &["fd12::1"], &["fe80::1", "10.0.0.1"]);
        check("::/0", &["2001:db8::1"], &["10.0.0.1", "::ffff:10.0.0.1"]);
        check("::1", &["::1"], &["::2"]);
    }

    #[test]
    fn what_names_no_network_is_an_error() {
        for text in ["", "10.0.0.0/33", "::/129", "10.0.0/8", "localhost", "10.0.0.0/", "10.0.0.0/-1", "10.0.0.0/8/8"] {
            assert!(text.parse::<Network>().is_err(), "{text:?}");
        }
    }
}
