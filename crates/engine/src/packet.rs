//! Packs several broadcasts into one message of the broker. Brokers and their clients spend a fixed time on each
//! message, however small it is. Under load, packing saves most of that time.
//!
//! A packet is the byte [`VERSION`], then each envelope after its length, a `u32` in little-endian order. During an
//! update, nodes of different releases exchange packets. So another format needs another version: a node drops packets
//! whose version it does not know.
//!
//! This file does no IO.

use bytes::Bytes;

const VERSION: u8 = 1;

/// The size of a packet's version and of one length.
const OVERHEAD: usize = 1 + size_of::<u32>();

/// A packet takes no more envelopes beyond this size, or beyond the broker's limit if that is smaller. A larger
/// envelope has a packet of its own.
const MAX_BYTES: usize = 32 << 10;

/// A broadcast on its way to the broker.
#[derive(Clone, Debug)]
pub struct Outgoing {
    /// The node that receives the broadcast. `None`: all nodes.
    pub node: Option<Box<str>>,
    /// The encoded broadcast.
    pub envelope: Bytes,
}

/// One message of the broker, with one or more broadcasts.
#[derive(Clone, Debug)]
pub struct Packet {
    /// The node that receives the packet. `None`: all nodes.
    pub node: Option<Box<str>>,
    /// The encoded broadcasts, which brokers carry unchanged. The size is at most five bytes more than the largest
    /// envelope, or than 32 KiB.
    pub payload: Bytes,
}

/// Packs broadcasts, and keeps their order. Only a packet with a single broadcast can be larger than `max_bytes`.
pub(crate) fn pack(messages: &[Outgoing], max_bytes: usize) -> Vec<Packet> {
    let max_bytes = max_bytes.min(MAX_BYTES);
    let mut packets = Vec::new();
    let mut rest = messages;
    while let Some((first, later)) = rest.split_first() {
        let mut bytes = OVERHEAD + first.envelope.len();
        let fits = |message: &&Outgoing| {
            bytes += size_of::<u32>() + message.envelope.len();
            message.node == first.node && bytes <= max_bytes
        };
        let count = 1 + later.iter().take_while(fits).count();
        let (together, others) = rest.split_at(count);
        packets.push(Packet { node: first.node.clone(), payload: encode(together) });
        rest = others;
    }
    packets
}

fn encode(messages: &[Outgoing]) -> Bytes {
    let bytes: usize = messages.iter().map(|message| size_of::<u32>() + message.envelope.len()).sum();
    let mut payload = Vec::with_capacity(1 + bytes);
    payload.push(VERSION);
    for Outgoing { envelope, .. } in messages {
        // An envelope is smaller than 4 GiB: adapters have a limit.
        payload.extend((envelope.len() as u32).to_le_bytes());
        payload.extend(envelope);
    }
    payload.into()
}

/// The payload of a packet is malformed, or a newer version has written it.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a packet of version {VERSION}, found other data")]
pub(crate) struct MalformedPacket;

/// Returns the envelopes of a packet. An error is the last item.
pub(crate) fn unpack(payload: &[u8]) -> impl Iterator<Item = Result<&[u8], MalformedPacket>> {
    let mut rest = payload.strip_prefix(&[VERSION]).ok_or(MalformedPacket);
    std::iter::from_fn(move || {
        let next = match rest {
            Ok([]) => return None,
            Ok(data) => split_envelope(data).ok_or(MalformedPacket),
            Err(MalformedPacket) => Err(MalformedPacket),
        };
        rest = Ok(next.as_ref().map_or(&[], |(_, later)| later));
        Some(next.map(|(envelope, _)| envelope))
    })
}

fn split_envelope(data: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = data.split_first_chunk()?;
    rest.split_at_checked(u32::from_le_bytes(*length).try_into().ok()?)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn message(node: Option<&str>, envelope: Vec<u8>) -> Outgoing {
        Outgoing { node: node.map(Box::from), envelope: envelope.into() }
    }

    proptest! {
        #[test]
        fn each_node_receives_its_envelopes_in_order(
            messages in prop::collection::vec((prop::option::of("[ab]"), 0..MAX_BYTES), 0..20),
            max_bytes in 0..2 * MAX_BYTES,
        ) {
            let messages: Vec<_> = messages
                .iter()
                .enumerate()
                .map(|(index, (node, bytes))| message(node.as_deref(), vec![index as u8; *bytes]))
                .collect();
            let packets = pack(&messages, max_bytes);
            let unpacked = packets.iter().flat_map(|packet| unpack(&packet.payload).map(|envelope| (&packet.node, envelope)));
            let expected = messages.iter().map(|message| (&message.node, Ok(&message.envelope[..])));
            prop_assert!(unpacked.eq(expected));
            for packet in &packets {
                prop_assert!(packet.payload.len() <= max_bytes.min(MAX_BYTES) || unpack(&packet.payload).count() == 1);
            }
        }

        #[test]
        fn other_data_gives_one_error_at_the_end(data in prop::collection::vec(0..4_u8, 0..40)) {
            let unpacked: Vec<_> = unpack(&data).collect();
            let bytes: usize = unpacked.iter().flatten().map(|envelope| 4 + envelope.len()).sum();
            let errors = unpacked.iter().filter(|envelope| envelope.is_err()).count();
            prop_assert_eq!(errors, usize::from(data.first() != Some(&VERSION) || bytes + 1 < data.len()));
            prop_assert!(errors == 0 || unpacked.last() == Some(&Err(MalformedPacket)));
        }
    }

    #[test]
    fn small_broadcasts_share_a_packet() {
        let messages = vec![message(None, vec![7; 100]); 1_000];
        for (max_bytes, expected) in [(usize::MAX, MAX_BYTES), (8_192, 8_192)] {
            assert_eq!(pack(&messages, max_bytes).len(), 1_000_usize.div_ceil((expected - 1) / 104));
        }
    }
}
