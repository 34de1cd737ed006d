//! Checks the packets of other nodes, each of which bundles several envelopes. The envelopes of a packet can be packed
//! again with any size limit of the broker, and are then unpacked in the same order.

use bytes::Bytes;

use crate::packet::{Outgoing, pack, unpack};

/// The size limits for a packet: one so low that each envelope gets its own packet, one of a broker for small messages,
/// and no limit.
const LIMITS: [usize; 3] = [0, 64, usize::MAX];

/// The input: a packet.
pub fn packet(data: &[u8]) {
    let envelopes: Vec<_> = unpack(data).map_while(Result::ok).collect();
    let errors = unpack(data).count() - envelopes.len();
    assert!(errors <= 1, "an error is the last item");

    let message = |envelope: &&[u8]| Outgoing { node: None, envelope: Bytes::copy_from_slice(envelope) };
    let messages: Vec<_> = envelopes.iter().map(message).collect();
    for limit in LIMITS {
        let packets = pack(&messages, limit);
        let again = packets.iter().flat_map(|packet| unpack(&packet.payload));
        assert!(again.eq(envelopes.iter().copied().map(Ok)), "we read what we write");
        for packet in &packets {
            assert!(packet.payload.len() <= limit || unpack(&packet.payload).count() == 1);
        }
        if let ([packet], 0) = (&packets[..], errors) {
            assert_eq!(packet.payload, data, "there is one way to write a packet");
        }
    }
}
