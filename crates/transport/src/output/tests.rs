//! The order of the output queue, its memory, and which messages are dropped when it is full. `model` repeats the rules
//! for dropping in a simple and slow form, and must give the same result for random messages.

use std::io::Read;
use std::net::TcpListener;

use proptest::prelude::*;

use super::*;
use crate::output::policy::WhenFull;
use crate::output::store::CHUNK_BYTES;
use crate::system::Socket;

/// An output with a store of its own.
#[derive(Default)]
struct Queue(Output, OutputStore);

impl Queue {
    /// Adds `frame` if the queue can make space for it, as a connection with a blocked socket does.
    fn enqueue(
        &mut self,
        frame: Bytes,
        policy: DropPolicy,
        limits: OutputLimits,
        dropped: &mut Vec<DroppedMessages>,
    ) -> SpaceVerdict {
        let verdict = self.0.make_space(frame.len(), policy, limits, dropped);
        if verdict == SpaceVerdict::Taken {
            self.push_shared(frame, policy);
        }
        verdict
    }

    fn push_shared(&mut self, frame: Bytes, policy: DropPolicy) {
        self.0.push_shared(&frame, policy, &mut self.1);
    }

    /// Writes at the end of a turn.
    fn write(&mut self, stream: &mut Stream, cork: &[u8]) -> io::Result<WriteOutcome> {
        let written = self.0.write(stream, cork, &mut self.1);
        self.1.forget_cork();
        written
    }
}

impl std::ops::Deref for Queue {
    type Target = Output;

    fn deref(&self) -> &Output {
        &self.0
    }
}

const UNLIMITED: OutputLimits = OutputLimits { max_bytes: usize::MAX, max_messages: usize::MAX };

/// Two ends of a loopback connection. The server's end does not block.
fn pair() -> (Stream, std::net::TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a loopback port");
    let peer = std::net::TcpStream::connect(listener.local_addr().expect("bound")).expect("connected");
    let (ours, _) = listener.accept().expect("accepted");
    ours.set_nonblocking(true).expect("a plain socket");
    (Stream::Plain(Socket::tcp(ours)), peer)
}

fn received(peer: &mut std::net::TcpStream, length: usize) -> Vec<u8> {
    let mut bytes = vec![0; length];
    peer.read_exact(&mut bytes).expect("what was written");
    bytes
}

#[test]
fn neighbours_in_the_cork_are_one_range() {
    let mut output = Queue::default();
    output.0.push_corked(0..10, 1);
    output.0.push_corked(10..25, 1);
    assert_eq!((output.len(), output.messages()), (25, 2));
    assert!(output.backlog.is_none(), "no memory of its own");
    output.0.push_corked(40..50, 1);
    assert_eq!((output.len(), output.messages()), (35, 3));
}

#[test]
fn a_peer_that_does_not_read_gets_all_of_it_later() {
    let (mut stream, mut peer) = pair();
    let (mut output, mut sent) = (Queue::default(), Vec::new());
    let mut blocked = false;
    for turn in 0..200u32 {
        let cork: Vec<u8> = (0..60_000u32).map(|at| (at * 7 + turn) as u8).collect();
        output.0.push_corked(0..30_000, 3);
        output.push_shared(Bytes::from(vec![turn as u8; SHARED_FROM_BYTES]), DropPolicy::Keep);
        output.push_shared(Bytes::from_static(b"small"), DropPolicy::Keep);
        output.0.push_corked(30_000..60_000, 2);
        sent.extend_from_slice(&cork[..30_000]);
        sent.extend(std::iter::repeat_n(turn as u8, SHARED_FROM_BYTES));
        sent.extend_from_slice(b"small");
        sent.extend_from_slice(&cork[30_000..]);
        blocked |= output.write(&mut stream, &cork).expect("open") == WriteOutcome::Blocked;
    }
    assert!(blocked, "15 MB do not fit into the socket's buffers");
    assert!(output.messages() > 0 && output.len() < sent.len());
    let length = sent.len();
    let reader = std::thread::spawn(move || received(&mut peer, length));
    while output.write(&mut stream, &[]).expect("open") == WriteOutcome::Blocked {
        std::thread::yield_now();
    }
    assert_eq!((output.len(), output.messages()), (0, 0));
    assert!(reader.join().expect("all of it came") == sent);
}

#[test]
fn a_peer_that_never_quite_keeps_up_costs_what_waits_and_no_more() {
    let (mut stream, mut peer) = pair();
    let cork = vec![7; 10_000];
    let mut output = Queue::default();
    for _ in 0..2_000 {
        output.write(&mut stream, &[]).expect("open");
        while output.len() < 500_000 {
            output.0.push_corked(0..10_000, 10);
            output.write(&mut stream, &cork).expect("open");
        }
        received(&mut peer, 10_000);
    }
    let waiting = output.len() + 2 * CHUNK_BYTES;
    assert!(output.messages() <= waiting / 1000, "{} messages in {} bytes", output.messages(), output.len());
    assert!(output.1.used_bytes() <= waiting + 4096, "{} bytes take {}", output.len(), output.1.used_bytes());
}

#[test]
fn the_receivers_of_broadcasts_share_them_in_a_few_segments() {
    let (mut outputs, mut store) = (Vec::from_iter((0..100).map(|_| Output::default())), OutputStore::default());
    for _turn in 0..4000 {
        for output in &mut outputs {
            output.push_corked(0..1000, 1);
            output.copy_from_cork(&[7; 1000], &mut store);
        }
        store.forget_cork();
    }
    assert!(outputs.iter().all(|output| (output.len(), output.messages()) == (4_000_000, 4000)));
    assert!(store.used_bytes() < 5_000_000, "{} bytes", store.used_bytes());
}

#[test]
fn ws_sec10_what_is_held_is_what_it_takes() {
    let (mut stream, mut peer) = pair();
    peer.set_read_timeout(Some(std::time::Duration::from_millis(1))).expect("an option");
    let cork = vec![7; 200_000];
    let mut output = Queue::default();
    let mut state = 1_u32;
    let mut next = |most: u32| {
        state = state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        (state >> 8) % most + 1
    };
    for round in 0..3000 {
        match next(4) {
            1 => output.0.push_corked(0..next(200_000), 3),
            2 => {
                let policy = if round % 2 == 0 { WhenFull::DropOldest } else { WhenFull::Close };
                output.push_shared(Bytes::from(vec![1; next(40_000) as usize]), policy.into());
            }
            3 => output.0.push_owned(vec![2; next(20_000) as usize], 1, &mut output.1),
            _ => output.0.push_corked(0..next(300), 1),
        }
        if round % 3 == 0 {
            let _ = peer.read(&mut vec![0; next(30_000) as usize]);
        }
        let _ = output.write(&mut stream, &cork).expect("open");
        let (held, memory) = (output.held(), output.1.used_bytes());
        // The store may use a little more than the queue holds: a part of the first chunk is already written, the last
        // chunk is not full, and each chunk has some overhead.
        let is_near = memory <= held + held / 50 + 3 * CHUNK_BYTES;
        assert!(output.len() <= held.min(memory) && is_near, "{} bytes take {memory}, {held} are told", output.len());
        if output.len() > 4 << 20 {
            output = Queue::default();
        }
    }
}

/// The first byte of each queued message.
fn waiting(output: &Queue) -> Vec<u8> {
    let mut first = Vec::new();
    output.for_each(&[], |piece| first.extend(piece.first()));
    first
}

/// Queues a message of 20,000 equal bytes. Returns what happened to it, and how many messages were dropped.
fn enqueue(output: &mut Queue, byte: u8, policy: DropPolicy, limits: OutputLimits) -> (SpaceVerdict, u64) {
    let mut dropped = Vec::new();
    let verdict = output.enqueue(Bytes::from(vec![byte; 20_000]), policy, limits, &mut dropped);
    (verdict, dropped.iter().map(|dropped| dropped.messages).sum())
}

#[test]
fn ws_sec10_only_whole_droppable_messages_of_which_nothing_is_written_go() {
    let (mut stream, mut peer) = pair();
    let mut output = Queue::default();
    let (oldest, newest) = (DropPolicy::from(WhenFull::DropOldest), DropPolicy::from(WhenFull::DropNewest));
    let mut begun = 0_u8;
    // Queue messages until the socket accepts no more data and a frame is partly written.
    while output.write(&mut stream, &[]).expect("open") == WriteOutcome::All || output.len() % 20_000 == 0 {
        begun += 1;
        enqueue(&mut output, begun, oldest, UNLIMITED);
    }
    let full = OutputLimits { max_messages: output.messages(), ..UNLIMITED };
    let is_alone = output.messages() == 1;
    assert!(is_alone, "the socket takes all before it takes a part");
    assert_eq!(enqueue(&mut output, 200, DropPolicy::Keep, full), (SpaceVerdict::Full, 0), "what has begun stays");
    for (byte, policy) in [(201, DropPolicy::Keep), (202, oldest), (203, newest), (204, newest)] {
        assert_eq!(enqueue(&mut output, byte, policy, UNLIMITED), (SpaceVerdict::Taken, 0));
    }
    let full = OutputLimits { max_messages: 5, ..UNLIMITED };
    assert_eq!(enqueue(&mut output, 205, newest, full), (SpaceVerdict::Dropped, 1), "it is the newest itself");
    assert_eq!(enqueue(&mut output, 206, DropPolicy::Keep, full), (SpaceVerdict::Taken, 1), "the oldest makes space");
    assert_eq!(enqueue(&mut output, 207, DropPolicy::Keep, full), (SpaceVerdict::Taken, 1), "then the newest");
    assert_eq!(waiting(&output), [begun, 201, 203, 206, 207]);
    let length = usize::from(begun) * 20_000 + 4 * 20_000;
    let reader = std::thread::spawn(move || received(&mut peer, length));
    while output.write(&mut stream, &[]).expect("open") == WriteOutcome::Blocked {
        std::thread::yield_now();
    }
    assert_eq!((output.len(), output.messages()), (0, 0));
    let sent = (1..=begun).chain([201, 203, 206, 207]);
    let expected: Vec<u8> = sent.flat_map(|byte| vec![byte; 20_000]).collect();
    assert!(reader.join().expect("all of it came") == expected, "whole frames, in order");
}

/// Random policies for a message.
fn policies() -> impl Strategy<Value = DropPolicy> {
    let when_shed = prop_oneof![
        Just(WhenShed::DropOldest),
        Just(WhenShed::DropNewest),
        (0..3_u64).prop_map(WhenShed::LatestByKey),
    ];
    let group =
        (1..4_u32, when_shed, 0..5_usize, 0..300_usize).prop_map(|(group, when_shed, max_messages, max_bytes)| {
            DropPolicy::Drop { group, shedding: Shedding { when_shed, max_messages, max_bytes } }
        });
    prop_oneof![
        2 => Just(DropPolicy::Keep),
        1 => Just(WhenFull::DropOldest.into()),
        1 => Just(WhenFull::DropNewest.into()),
        6 => group,
    ]
}

/// A queued message.
#[derive(Clone, Copy, Debug)]
struct Waiting {
    id: u8,
    bytes: usize,
    policy: DropPolicy,
}

impl Waiting {
    /// The message's group, and which messages of the group are dropped first; `None` if the message must not be
    /// dropped.
    fn rule(&self) -> Option<(u32, WhenShed)> {
        match self.policy {
            DropPolicy::Drop { group, shedding } => Some((group, shedding.when_shed)),
            DropPolicy::Keep | DropPolicy::Await => None,
        }
    }

    fn is_of(&self, wanted: u32) -> bool {
        self.rule().is_some_and(|(group, _)| group == wanted)
    }

    fn is_newest_to_go(&self) -> bool {
        self.rule().is_some_and(|(_, when_shed)| when_shed == WhenShed::DropNewest)
    }
}

/// A simple and slow implementation of the rules, for one new message.
fn model(queue: &mut Vec<Waiting>, new: Waiting, max_messages: usize) -> SpaceVerdict {
    let mut left = queue.clone();
    if let DropPolicy::Drop { group, shedding } = new.policy {
        if let WhenShed::LatestByKey(_) = shedding.when_shed {
            left.iter().position(|old| old.rule() == new.rule()).map(|index| left.remove(index));
        }
        loop {
            let of_group: Vec<_> = left.iter().filter(|old| old.is_of(group)).collect();
            let bytes = of_group.iter().map(|old| old.bytes).sum::<usize>() + new.bytes;
            let Some(oldest) = left.iter().position(|old| old.is_of(group)) else { break };
            if of_group.len() < shedding.max_messages && bytes <= shedding.max_bytes {
                break;
            }
            left.remove(oldest);
        }
    }
    while !left.is_empty() && left.len() >= max_messages {
        let oldest = left.iter().position(|old| old.rule().is_some() && !old.is_newest_to_go());
        let newest = || left.iter().rposition(Waiting::is_newest_to_go);
        match oldest.or_else(newest) {
            Some(index) => drop(left.remove(index)),
            None if new.policy == DropPolicy::Keep => return SpaceVerdict::Full,
            None => return SpaceVerdict::Dropped,
        }
    }
    if left.len() < queue.len() && new.is_newest_to_go() {
        return SpaceVerdict::Dropped;
    }
    left.push(new);
    *queue = left;
    SpaceVerdict::Taken
}

proptest! {
    #[test]
    fn ch_g3_an_output_follows_the_rules(
        messages in prop::collection::vec((policies(), 1..100_usize), 1..60),
        max_messages in 1..12_usize,
    ) {
        let (mut output, mut queue) = (Queue::default(), Vec::new());
        for (index, (policy, bytes)) in messages.into_iter().enumerate() {
            let (id, before) = (index as u8, output.messages());
            let mut dropped = Vec::new();
            let limits = OutputLimits { max_messages, ..UNLIMITED };
            let verdict = output.enqueue(Bytes::from(vec![id; bytes]), policy, limits, &mut dropped);
            prop_assert_eq!(verdict, model(&mut queue, Waiting { id, bytes, policy }, max_messages));
            prop_assert_eq!(waiting(&output), queue.iter().map(|waiting| waiting.id).collect::<Vec<_>>());
            prop_assert_eq!(output.len(), queue.iter().map(|waiting| waiting.bytes).sum::<usize>());
            let gone: u64 = dropped.iter().map(|dropped| dropped.messages).sum();
            prop_assert_eq!(before + usize::from(verdict != SpaceVerdict::Full), output.messages() + gone as usize);
        }
    }

    #[test]
    fn ws_sec10_no_more_waits_than_may(
        messages in prop::collection::vec((policies(), 1..2000_usize), 1..60),
        max_bytes in 0..20_000_usize,
    ) {
        let mut output = Queue::default();
        for (policy, bytes) in messages {
            let limits = OutputLimits { max_bytes, ..UNLIMITED };
            let verdict = output.enqueue(Bytes::from(vec![0; bytes]), policy, limits, &mut Vec::new());
            prop_assert!(output.len() <= max_bytes || output.messages() == 1, "{} bytes wait", output.len());
            prop_assert!(verdict != SpaceVerdict::Dropped || policy != DropPolicy::Keep);
        }
    }
}
