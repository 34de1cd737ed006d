//! Asks Linux about a TCP connection, with `sock_diag(7)`. This needs no privilege, but a sandbox may forbid it.
//!
//! `getsockopt(TCP_INFO)` gives the same facts, but needs `unsafe`, and a descriptor. A client has none once TLS or hyper
//! owns its stream, so it would have to share that stream behind a lock.
//!
//! The request and its answer have the layout of the kernel's structs, in native byte order except for addresses and
//! ports.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink, recv, send, socket_with};

use crate::link::DeliveryProgress;

/// Asks the kernel how much output the peer has acknowledged. `local` and `peer` together identify the TCP connection.
pub fn delivery(local: SocketAddr, peer: SocketAddr) -> Option<DeliveryProgress> {
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, Some(netlink::SOCK_DIAG)).ok()?;
    send(&socket, &request(local, peer), SendFlags::empty()).ok()?;
    // The kernel answers before `send` returns, so a non-blocking `recv` finds the answer.
    let mut answer = [0; 1024];
    let (count, _) = recv(&socket, &mut answer, RecvFlags::empty()).ok()?;
    parse(answer.get(..count)?)
}

/// The size of the kernel's `struct nlmsghdr`.
const HEADER_BYTES: usize = 16;
/// The size of the kernel's `struct inet_diag_req_v2`.
const REQUEST_BYTES: usize = 56;
/// The size of the kernel's `struct inet_diag_msg`.
const MESSAGE_BYTES: usize = 72;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
/// The attribute that holds a `struct tcp_info`.
const INET_DIAG_INFO: u16 = 2;
const AF_INET: u8 = 2;
const AF_INET6: u8 = 10;
const IPPROTO_TCP: u8 = 6;

fn request(local: SocketAddr, peer: SocketAddr) -> [u8; HEADER_BYTES + REQUEST_BYTES] {
    let mut bytes = [0; HEADER_BYTES + REQUEST_BYTES];
    let mut at = 0;
    let mut put = |part: &[u8]| {
        bytes[at..at + part.len()].copy_from_slice(part);
        at += part.len();
    };
    // `struct nlmsghdr`: length, type and flags, then a sequence number and a port id of zero.
    put(&((HEADER_BYTES + REQUEST_BYTES) as u32).to_ne_bytes());
    put(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    put(&NLM_F_REQUEST.to_ne_bytes());
    put(&[0; 8]);
    // `struct inet_diag_req_v2`: family, protocol, a bit for each wanted attribute, and padding.
    let family = if local.is_ipv4() { AF_INET } else { AF_INET6 };
    put(&[family, IPPROTO_TCP, 1 << (INET_DIAG_INFO - 1), 0]);
    // Match the connection in any TCP state.
    put(&u32::MAX.to_ne_bytes());
    put(&local.port().to_be_bytes());
    put(&peer.port().to_be_bytes());
    put(&octets(local.ip()));
    put(&octets(peer.ip()));
    let interface = if let SocketAddr::V6(peer) = peer { peer.scope_id() } else { 0 };
    put(&interface.to_ne_bytes());
    // INET_DIAG_NOCOOKIE: find the socket by its addresses alone, not by the kernel's id for it.
    put(&[0xFF; 8]);
    bytes
}

fn octets(address: IpAddr) -> [u8; 16] {
    let mut octets = [0; 16];
    match address {
        IpAddr::V4(address) => octets[..4].copy_from_slice(&address.octets()),
        IpAddr::V6(address) => octets = address.octets(),
    }
    octets
}

fn parse(answer: &[u8]) -> Option<DeliveryProgress> {
    // The field `nlmsg_type`. An error has another type.
    if u16_at(answer, 4)? != SOCK_DIAG_BY_FAMILY {
        return None;
    }
    // The field `idiag_wqueue`: the written bytes that the peer has not acknowledged.
    let waiting = u32_at(answer, HEADER_BYTES + 60)?;
    // Each attribute has two bytes of length, two bytes of kind, and a value, padded to a multiple of four bytes.
    let mut attributes = answer.get(HEADER_BYTES + MESSAGE_BYTES..)?;
    loop {
        let length = usize::from(u16_at(attributes, 0)?);
        let kind = u16_at(attributes, 2)?;
        if kind == INET_DIAG_INFO {
            return parse_info(attributes.get(4..length)?, waiting);
        }
        attributes = attributes.get(length.next_multiple_of(4).max(4)..)?;
    }
}

/// Reads a `struct tcp_info`. The variables have the names of its fields.
fn parse_info(info: &[u8], waiting: u32) -> Option<DeliveryProgress> {
    let snd_mss = u32_at(info, 16)?;
    let last_data_recv = u32_at(info, 52)?;
    let last_ack_recv = u32_at(info, 56)?;
    // These fields exist since Linux 4.1 and 5.4.
    let bytes_acked = u64::from_ne_bytes(*info.get(120..)?.first_chunk()?);
    let snd_wnd = u32_at(info, 228);
    Some(DeliveryProgress {
        waiting,
        acknowledged: bytes_acked,
        silence: Duration::from_millis(last_ack_recv.into()),
        input_silence: Duration::from_millis(last_data_recv.into()),
        // A full receiver may go on offering a few bytes, because it rounds its window up (RFC 7323 §2.4).
        is_window_open: snd_wnd.is_some_and(|window| window >= snd_mss),
    })
}

fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_ne_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(*bytes.get(at..)?.first_chunk()?))
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};
    use std::time::Instant;

    use super::*;

    #[test]
    fn the_kernel_knows_an_open_connection_and_no_other() {
        for address in ["127.0.0.1:0", "[::1]:0"] {
            let Ok(listener) = TcpListener::bind(address) else { continue };
            let local = listener.local_addr().expect("bound");
            let _peer = TcpStream::connect(local).expect("it listens");
            let (_stream, from) = listener.accept().expect("one");
            assert_eq!(delivery(local, from).map(|delivery| delivery.waiting), Some(0));
        }
        let nowhere = SocketAddr::from(([127, 0, 0, 1], 1));
        assert_eq!(delivery(nowhere, nowhere), None);
    }

    #[test]
    fn the_window_closes_if_the_peer_does_not_read() {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let local = listener.local_addr().expect("bound");
        let _peer = TcpStream::connect(local).expect("it listens");
        let (mut stream, from) = listener.accept().expect("one");
        stream.set_nonblocking(true).expect("an option");
        let is_window_open = || delivery(local, from).expect("the kernel knows it").is_window_open;
        assert!(is_window_open());
        let begun = Instant::now();
        while is_window_open() {
            assert!(begun.elapsed() < Duration::from_secs(20), "{:?}", delivery(local, from));
            let _ = stream.write(&[7; 1 << 16]);
        }
    }
}
