//! IP networks, which name trusted proxies. This file does no IO.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use ipnet::IpNet;

/// The bits of `::ffff:0:0/96`, with which each IPv4-mapped address begins.
const MAPPED_PREFIX_BITS: u8 = 96;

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
pub struct Network(IpNet);

impl Network {
    /// Returns the loopback addresses: `127.0.0.0/8` and `::1`.
    #[must_use]
    pub fn loopback() -> [Self; 2] {
        [Self(IpNet::new_assert(Ipv4Addr::LOCALHOST.into(), 8).trunc()), IpAddr::V6(Ipv6Addr::LOCALHOST).into()]
    }

    /// Returns whether the network contains `address`. An IPv4-mapped IPv6 address (`::ffff:10.0.0.1`) counts as the
    /// IPv4 address.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }
}

/// Whether one of `networks` contains `address`.
pub(crate) fn any_contains(networks: &[Network], address: IpAddr) -> bool {
    networks.iter().any(|network| network.contains(address))
}

impl FromStr for Network {
    type Err = NetworkError;

    fn from_str(text: &str) -> Result<Self, NetworkError> {
        if let Ok(address) = text.parse::<IpAddr>() {
            return Ok(address.into());
        }
        let network: IpNet = text.parse().map_err(|_| NetworkError(text.to_owned()))?;
        // Peers are compared by their IPv4 address, so a network of IPv4-mapped addresses must become one of IPv4.
        match (network, network.addr().to_canonical()) {
            (IpNet::V6(_), address @ IpAddr::V4(_)) if network.prefix_len() >= MAPPED_PREFIX_BITS => {
                Ok(Self(IpNet::new_assert(address, network.prefix_len() - MAPPED_PREFIX_BITS)))
            }
            _ => Ok(Self(network)),
        }
    }
}

impl From<IpAddr> for Network {
    fn from(address: IpAddr) -> Self {
        Self(address.to_canonical().into())
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The error returned when a [`Network`] can't be parsed.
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
        check("10.1.2.3/8", &["10.0.0.1"], &["11.1.2.3"]);
        check("::ffff:10.0.0.1", &["10.0.0.1", "::ffff:10.0.0.1"], &["10.0.0.2"]);
        check("::ffff:10.0.0.1/128", &["10.0.0.1", "::ffff:10.0.0.1"], &["10.0.0.2"]);
        check("::ffff:10.0.0.0/104", &["10.255.0.1", "::ffff:10.1.1.1"], &["11.0.0.1", "::1"]);
        check("::ffff:0.0.0.0/96", &["1.2.3.4"], &["::1"]);
        check("::ffff:0.0.0.0/95", &["::fffe:0:1"], &["1.2.3.4"]);
        assert_eq!(Network::loopback().map(|network| network.to_string()), ["127.0.0.0/8", "::1/128"]);
    }

    #[test]
    fn what_names_no_network_is_an_error() {
        for text in ["", "10.0.0.0/33", "::/129", "10.0.0/8", "localhost", "10.0.0.0/", "10.0.0.0/-1", "10.0.0.0/8/8"] {
            assert!(text.parse::<Network>().is_err(), "{text:?}");
        }
    }
}
