//! Connects to one of several addresses, so that an address that does not answer causes little delay (RFC 8305).

use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until};
use wingbeat_base::link::outgoing::connect_to_server;

/// How long to wait for an address before the next attempt starts in parallel (RFC 8305 §5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to the `addresses` in parallel, and returns the first connection. The next attempt starts after
/// [`ATTEMPT_DELAY`], or as soon as one fails. Cancel-safe: dropping the future ends all attempts.
///
/// # Errors
/// The error of the last attempt, if all failed.
pub(super) async fn connect(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut waiting = interleave(addresses);
    let mut attempts = FuturesUnordered::new();
    let mut last_error = io::Error::new(ErrorKind::NotFound, "the name has no address");
    let mut next_at = Instant::now();
    loop {
        if attempts.is_empty() || Instant::now() >= next_at {
            match waiting.pop_front() {
                Some(address) => {
                    attempts.push(async move { connect_to_server(address).await.map_err(|error| (address, error)) });
                    next_at = Instant::now() + ATTEMPT_DELAY;
                }
                None if attempts.is_empty() => return Err(last_error),
                None => {}
            }
        }
        tokio::select! {
            Some(attempt) = attempts.next() => match attempt {
                Ok(stream) => return Ok(stream),
                Err((address, error)) => {
                    last_error = io::Error::new(error.kind(), format!("{address}: {error}"));
                    next_at = Instant::now();
                }
            },
            () = sleep_until(next_at), if !waiting.is_empty() => {}
        }
    }
}

/// Alternates IPv6 and IPv4 addresses. The first address stays first: the system prefers it (RFC 8305 §4).
fn interleave(addresses: Vec<SocketAddr>) -> VecDeque<SocketAddr> {
    let Some(prefers_ipv6) = addresses.first().map(SocketAddr::is_ipv6) else { return VecDeque::new() };
    let (preferred, others): (Vec<_>, Vec<_>) =
        addresses.into_iter().partition(|address| address.is_ipv6() == prefers_ipv6);
    let mut others = others.into_iter();
    let mut mixed = VecDeque::new();
    for address in preferred {
        mixed.push_back(address);
        if let Some(other) = others.next() {
            mixed.push_back(other);
        }
    }
    mixed.extend(others);
    mixed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_and_ipv4_addresses_alternate() {
        let addresses = |texts: &[&str]| texts.iter().map(|text| text.parse().unwrap()).collect::<Vec<SocketAddr>>();
        for (given, expected) in [
            (&["[::1]:1", "[::2]:1", "1.1.1.1:1"][..], &["[::1]:1", "1.1.1.1:1", "[::2]:1"][..]),
            (
                &["1.1.1.1:1", "1.1.1.2:1", "[::1]:1", "[::2]:1", "[::3]:1"],
                &["1.1.1.1:1", "[::1]:1", "1.1.1.2:1", "[::2]:1", "[::3]:1"],
            ),
            (&["1.1.1.1:1"], &["1.1.1.1:1"]),
            (&[], &[]),
        ] {
            assert_eq!(interleave(addresses(given)), addresses(expected));
        }
    }
}
