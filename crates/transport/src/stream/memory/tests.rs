//! Both ends of an in-memory connection, without a worker: each test reads and writes the worker's end itself. It also
//! checks that an idle connection keeps no buffer.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use wingbeat_websocket::hooks::IncompleteMessage;
use wingbeat_websocket::{
    self as websocket, CloseCode, CloseFrame, Limits, Message, Opcode, OwnedMessage, Received, Role,
    encode_server_frame,
};

use super::*;
use crate::budget::output::OutputLedger;
use crate::budget::{InputBudgets, InputCharge, ServerMemory};
use crate::send_error::SendError;

fn poll<T>(poll: impl FnOnce(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
    poll(&mut Context::from_waker(Waker::noop()))
}

fn write(stream: &mut MemoryStream, bytes: &[u8]) -> Poll<io::Result<usize>> {
    poll(|cx| Pin::new(stream).poll_write(cx, bytes))
}

/// Reads as the worker does, at most `most` bytes at once. Returns `None` at the end.
fn read(stream: &mut MemoryStream, most: usize) -> Poll<Option<Vec<u8>>> {
    let mut bytes = vec![0; most];
    let mut buffer = ReadBuf::new(&mut bytes);
    match poll(|cx| Pin::new(stream).poll_read(cx, &mut buffer)) {
        Poll::Ready(Ok(())) if buffer.filled().is_empty() => Poll::Ready(None),
        Poll::Ready(result) => {
            result.expect("memory does not fail");
            Poll::Ready(Some(buffer.filled().to_vec()))
        }
        Poll::Pending => Poll::Pending,
    }
}

fn frame(opcode: Opcode, payload: &[u8]) -> Vec<u8> {
    let mut frame = Vec::new();
    encode_server_frame(opcode, payload, &mut frame);
    frame
}

fn is_idle(client: &MemoryClient) -> bool {
    let state = client.0.lock();
    state.unread.capacity() + state.unfinished.capacity() + state.messages.capacity() == 0
}

#[test]
fn messages_in_pieces_of_every_size() {
    let long = "ż".repeat(40_000);
    let told = [("", false), ("hi", false), (&*long, false), ("bytes", true)];
    let mut output = Vec::new();
    for (text, is_binary) in told {
        let opcode = if is_binary { Opcode::Binary } else { Opcode::Text };
        output.extend(frame(opcode, text.as_bytes()));
        output.extend(frame(Opcode::Ping, b"?"));
    }
    for size in (1..64).chain([1000, 16 << 10, output.len()]) {
        let (mut stream, client) = memory(MemoryLimits::default());
        let mut taken = Vec::new();
        for piece in output.chunks(size) {
            while write(&mut stream, piece).is_pending() {
                taken.push(client.try_recv().expect("it is full of messages"));
            }
        }
        taken.extend(std::iter::from_fn(|| client.try_recv()));
        let expected = told.map(|(text, is_binary)| match is_binary {
            true => OwnedMessage::Binary(text.into()),
            false => OwnedMessage::Text(text.into()),
        });
        assert!(taken == expected, "in pieces of {size}");
        assert!(!is_idle(&client), "the Pongs wait");
        while let Poll::Ready(Some(_)) = read(&mut stream, size) {}
        assert!(is_idle(&client), "nothing is kept");
    }
}

#[test]
fn what_the_client_says_in_pieces_of_every_size() {
    for size in [1, 2, 3, 7, 100, 70_000] {
        let (mut stream, client) = memory(MemoryLimits::default());
        let mut server = websocket::Connection::new(Role::Server, Limits::DEFAULT);
        client.send(Message::Text(&"x".repeat(65_600))).expect("space");
        assert_eq!(client.send(Message::Text("y")), Err(SendError::NoRoom));
        assert!(poll(|cx| client.poll_ready(cx)).is_pending());
        let ping = client.ping().expect("a Ping is always let in");
        let (mut input, mut output, mut sizes) = (Vec::new(), Vec::new(), Vec::new());
        while let Poll::Ready(Some(bytes)) = read(&mut stream, size) {
            input.extend(bytes);
            let (used, received) = server.handle_input(&mut input, &mut output).expect("it is right");
            if let Some(Received::Text(text)) = received {
                sizes.push(text.len());
            }
            input.drain(..used);
        }
        while let (used @ 1.., _) = server.handle_input(&mut input, &mut output).expect("it is right") {
            input.drain(..used);
        }
        assert_eq!(sizes, [65_600]);
        assert!(poll(|cx| client.poll_ready(cx)).is_ready());
        assert!(poll(|cx| client.poll_pong(ping, cx)).is_pending());
        assert!(write(&mut stream, &output).is_ready());
        assert_eq!(poll(|cx| client.poll_pong(ping, cx)), Poll::Ready(Ok(())));
        assert!(is_idle(&client));
    }
}

#[test]
fn a_full_client_lets_the_worker_wait() {
    for limits in [MemoryLimits::default().with_max_waiting(10, 100), MemoryLimits::default().with_max_waiting(1000, 2)]
    {
        let (mut stream, client) = memory(limits);
        for _ in 0..2 {
            assert!(write(&mut stream, &frame(Opcode::Text, b"12345")).is_ready());
        }
        assert!(write(&mut stream, &frame(Opcode::Text, b"later")).is_pending());
        assert!(client.try_recv().is_some());
        assert!(write(&mut stream, &frame(Opcode::Text, b"later")).is_ready());
    }
}

#[test]
fn what_was_read_is_taken_though_its_answer_finds_no_space() {
    let (mut stream, client) = memory(MemoryLimits::default().with_max_waiting(10, 100));
    assert!(write(&mut stream, &frame(Opcode::Text, b"1234567890")).is_ready());
    client.send(Message::Text("hi")).expect("space");
    let ping = client.ping().expect("it is open");
    assert!(poll(|cx| client.poll_taken(ping, cx)).is_pending(), "nobody has read it");
    assert!(matches!(read(&mut stream, 100), Poll::Ready(Some(_))));
    assert!(write(&mut stream, &frame(Opcode::Pong, &ping.to_be_bytes())).is_pending());
    assert!(poll(|cx| client.poll_pong(ping, cx)).is_pending());
    assert_eq!(poll(|cx| client.poll_taken(ping, cx)), Poll::Ready(Ok(())));
}

fn session(ledger: &Arc<OutputLedger>) -> (MemoryStream, MemoryClient) {
    let (stream, client) = memory(MemoryLimits::default());
    client.count_memory(InputBudgets::new(&ServerMemory::default()).clients, Arc::new(|_| {}));
    stream.count_in(ledger);
    (stream, client)
}

#[tokio::test]
async fn sessions_share_a_large_frame_even_behind_a_beginning_of_their_own() {
    let ledger = OutputLedger::new(0);
    for (bytes, own) in [(20_000, 0), (100_000, 0), (100_000, 15)] {
        let whole = bytes::Bytes::from(frame(Opcode::Text, &vec![b'x'; bytes]));
        let shared = whole.slice(own..);
        let messages = [(); 3].map(|()| {
            let (mut stream, client) = session(&ledger);
            assert!(write(&mut stream, &whole[..own]).is_ready());
            assert_eq!(stream.share(&ledger.share(&shared)), shared.len());
            assert!(stream.0.lock().protocol.buffer_bytes() == 0);
            client.take_shared().expect("a message")
        });
        assert!(messages.iter().all(|it| [it.beginning().as_bytes(), it.rest()].concat() == vec![b'x'; bytes]));
        assert!((bytes..bytes + 200).contains(&ledger.used_bytes()));
    }
    assert_eq!((ledger.used_bytes(), ledger.sessions.lock().len()), (0, 0));
}

#[tokio::test]
async fn with_a_tight_budget_small_messages_wait_for_a_poll_and_a_close_does_not() {
    let (mut stream, _client) = session(&OutputLedger::new(0));
    let small = frame(Opcode::Text, &[b'x'; 100]);
    let copied = std::iter::from_fn(|| write(&mut stream, &small).is_ready().then_some(100)).sum::<usize>();
    assert!(copied <= InputCharge::UNCOUNTED_BYTES, "{copied} bytes");
    assert!(write(&mut stream, &frame(Opcode::Close, &[b"\x03\xf4", &[b'x'; 123][..]].concat())).is_ready());
}

#[test]
fn streams_that_are_not_read_copy_little_once_the_copies_take_an_eighth_of_the_budget() {
    let ledger = OutputLedger::new(8 * 25_000);
    let large = frame(Opcode::Text, &vec![b'x'; 100_000]);
    let streams = [(); 4].map(|()| {
        let (mut stream, client) = memory(MemoryLimits::default().with_max_waiting(8 << 10, 128));
        client.receive_as_lines();
        stream.count_in(&ledger);
        assert!(write(&mut stream, &large[..16 << 10]).is_ready() && write(&mut stream, &[b'x'; 2000]).is_pending());
        (stream, client)
    });
    assert_eq!(streams.each_ref().map(|(_, client)| client.0.lock().waiting_bytes.div_ceil(1024)), [16, 16, 2, 2]);
}

#[test]
fn pings_do_not_pile_up() {
    let (mut stream, client) = memory(MemoryLimits::default());
    let first = client.ping();
    let unread = client.0.lock().unread_bytes();
    for _ in 0..100 {
        assert_eq!(client.ping(), first, "it is under way");
    }
    assert_eq!(client.0.lock().unread_bytes(), unread);
    client.send(Message::Text("hi")).expect("space");
    let second = client.ping();
    assert_ne!(second, first, "the first says nothing of what was sent behind it");
    assert!(write(&mut stream, &frame(Opcode::Pong, &2_u64.to_be_bytes())).is_ready());
    assert_ne!(client.ping(), second, "it has arrived");
}

#[test]
fn a_close_is_answered_though_nobody_waits() {
    let (mut stream, client) = memory(MemoryLimits::default());
    assert!(write(&mut stream, &frame(Opcode::Text, b"last")).is_ready());
    assert!(write(&mut stream, &frame(Opcode::Close, b"\x03\xf4bye")).is_ready());
    let Poll::Ready(Some(answer)) = read(&mut stream, 100) else { panic!("no answer") };
    assert_eq!(answer[0], 0x88);
    assert!(read(&mut stream, 100).is_pending(), "the server hangs up first");
    assert!(poll(|cx| Pin::new(&mut stream).poll_shutdown(cx)).is_ready());
    assert_eq!(read(&mut stream, 100), Poll::Ready(None));
    assert_eq!(client.closed(), Some(CloseFrame::new(CloseCode::SERVICE_RESTART, "bye")));
    assert_eq!(client.send(Message::Text("x")), Err(SendError::Closed));
    assert!(!client.is_over());
    assert_eq!(client.try_recv(), Some(OwnedMessage::Text("last".into())), "what came before is not lost");
    assert!(client.is_over());
    assert_eq!(poll(|cx| client.poll_recv(cx)), Poll::Ready(None));
}

#[test]
fn either_end_may_be_gone() {
    let (stream, client) = memory(MemoryLimits::default());
    assert_eq!(client.closed(), None);
    drop(stream);
    assert_eq!(client.closed(), Some(CloseFrame::new(CloseCode::ABNORMAL, "")));
    assert_eq!(client.ping(), Err(SendError::Closed));
    let (mut stream, client) = memory(MemoryLimits::default());
    drop(client);
    assert_eq!(read(&mut stream, 100), Poll::Ready(None));
    assert!(matches!(write(&mut stream, b"\x81\0"), Poll::Ready(Err(_))));
}
