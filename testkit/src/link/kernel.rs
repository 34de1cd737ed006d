//! Asks Linux whether bytes are on their way between two sockets, with `sock_diag(7)`. Its timers for pacing, delayed
//! ACKs and window probes run on real time, so the paused clock must wait for them.

use std::io::{self, Read};
use std::net::Ipv4Addr;

use socket2::{Socket, Type};

/// The size of a TCP segment. Those of loopback have 64 KiB, and would not fit into the small buffers of the tests.
pub(super) const SEGMENT_BYTES: u32 = 4 << 10;

pub(super) struct Kernel(Socket);

/// The counters of one TCP socket, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Counters {
    pub(super) written: u64,
    pub(super) acknowledged: u64,
    /// How much the peer accepts after the acknowledged bytes.
    window: u64,
    received: u64,
    unread: u64,
}

impl Kernel {
    pub(super) fn open() -> io::Result<Self> {
        const AF_NETLINK: i32 = 16;
        const NETLINK_SOCK_DIAG: i32 = 4;
        Socket::new(AF_NETLINK.into(), Type::RAW, Some(NETLINK_SOCK_DIAG.into())).map(Self)
    }

    /// The counters of the client's and the server's socket; `None` once one of them is gone.
    pub(super) fn connection(&self, client_port: u16, server_port: u16) -> Option<[Counters; 2]> {
        let mut client = self.socket(client_port, server_port)?;
        // Linux counts the SYN as a byte, but only on the side that has connected.
        client.written -= 1;
        client.acknowledged -= 1;
        Some([client, self.socket(server_port, client_port)?])
    }

    fn socket(&self, port: u16, peer_port: u16) -> Option<Counters> {
        const SOCK_DIAG_BY_FAMILY: u16 = 20;
        const INET_DIAG_INFO: u16 = 2;
        const TCP_LISTEN: u8 = 10;
        // A `struct nlmsghdr`, and a `struct inet_diag_req_v2` for the `tcp_info` of an IPv4 socket in any state.
        let mut request = [0; 72];
        request[..4].copy_from_slice(&72_u32.to_ne_bytes());
        request[4..6].copy_from_slice(&SOCK_DIAG_BY_FAMILY.to_ne_bytes());
        request[6..8].copy_from_slice(&1_u16.to_ne_bytes());
        request[16..24].copy_from_slice(&[2, 6, 2, 0, 0xFF, 0xFF, 0xFF, 0xFF]);
        request[24..26].copy_from_slice(&port.to_be_bytes());
        request[26..28].copy_from_slice(&peer_port.to_be_bytes());
        request[28..32].copy_from_slice(&Ipv4Addr::LOCALHOST.octets());
        request[44..48].copy_from_slice(&Ipv4Addr::LOCALHOST.octets());
        request[64..].fill(0xFF);
        self.0.send(&request).expect("the kernel takes the request");

        // A `struct nlmsghdr`, a `struct inet_diag_msg`, and attributes.
        let mut answer = [0; 1024];
        let length = (&self.0).read(&mut answer).expect("the kernel answers");
        let u16_at = |at: usize| u16::from_ne_bytes([answer[at], answer[at + 1]]);
        let u32_at = |at: usize| u64::from(u32::from_ne_bytes(*answer[at..].first_chunk().expect("four bytes")));
        let u64_at = |at: usize| u64::from_ne_bytes(*answer[at..].first_chunk().expect("eight bytes"));
        if u16_at(4) != SOCK_DIAG_BY_FAMILY || answer[17] == TCP_LISTEN {
            return None;
        }
        let attributes = std::iter::successors(Some(88), |&at| Some(at + usize::from(u16_at(at)).next_multiple_of(4)));
        let info = attributes.take_while(|&at| at < length).find(|&at| u16_at(at + 2) == INET_DIAG_INFO)? + 4;
        Some(Counters {
            written: u64_at(info + 120) + u32_at(76),
            acknowledged: u64_at(info + 120),
            window: u32_at(info + 228),
            received: u64_at(info + 128),
            unread: u32_at(72),
        })
    }
}

impl Counters {
    /// Whether `peer` has received bytes whose ACK it delays.
    pub(super) fn awaits_ack_from(self, peer: Self) -> bool {
        self.acknowledged < peer.received
    }

    /// Whether more bytes will reach `peer` although no program reads or writes.
    pub(super) fn is_sending_to(self, peer: Self) -> bool {
        let has_window = self.acknowledged + self.window >= peer.received + u64::from(SEGMENT_BYTES);
        peer.received < self.written && (has_window || peer.unread == 0)
    }
}
