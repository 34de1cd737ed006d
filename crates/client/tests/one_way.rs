//! A `WebSocket` with default options whose owner only sends, or only reads.

use std::time::Duration;

use tokio::io::{AsyncWriteExt as _, DuplexStream, duplex};
use tokio::time::{Instant, sleep, timeout};
use wingbeat_client::{CloseCode, EndCause, Message, OwnedMessage, Received, WebSocket, WebSocketOptions};

use crate::support::Peer;

const SECOND: Duration = Duration::from_secs(1);

async fn connected() -> (Peer<DuplexStream>, WebSocket) {
    let ((ours, theirs), options) = (duplex(1 << 16), WebSocketOptions::default());
    let (peer, socket) = tokio::join!(Peer::accept(theirs), WebSocket::open(ours, "ws://test", &options));
    (peer, socket.unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_sender_answers_pings_and_keeps_the_messages_between_them() {
    for is_sink in [false, true] {
        let (mut peer, mut socket) = connected().await;
        for number in 0..200 {
            peer.send_text(&number.to_string()).await;
            peer.say(|connection, output| connection.send_ping(&[number], output).unwrap()).await;
            sleep(SECOND).await;
            match is_sink {
                true => futures_util::SinkExt::send(&mut socket, OwnedMessage::Text("21.5".into())).await.unwrap(),
                false => socket.send(Message::Text("21.5")).await.unwrap(),
            }
            assert_eq!(peer.recv_text().await, "21.5");
            assert_eq!(timeout(SECOND, peer.recv()).await, Ok(Some(Received::Pong(vec![number].into()))));
        }
        drop(peer.stream.shutdown().await);
        socket.flush().await.unwrap();
        assert_eq!(socket.outcome().map(|end| end.cause), Some(EndCause::Lost));
        let (mut texts, mut pings) = (Vec::new(), 0);
        while socket.ready().await {
            match socket.take_received() {
                Some(Received::Text(text)) => texts.push(text.parse::<u8>().unwrap()),
                _ => pings += 1,
            }
        }
        assert_eq!((texts, pings), ((0..200).collect(), 64));
    }
}

#[tokio::test(start_paused = true)]
async fn a_sender_keeps_16_mib_and_loses_nothing_beyond_them() {
    let (mut peer, mut socket) = connected().await;
    let (large, sent) = (vec![7; 1 << 20], std::cell::Cell::new(0));
    let server = async {
        for _ in 0..24 {
            peer.say(|connection, output| connection.send_binary(&large, output).unwrap()).await;
            sent.set(sent.get() + 1);
        }
    };
    let client = async {
        for _ in 0..1000 {
            socket.send(Message::Text("")).await.unwrap();
            sleep(SECOND).await;
        }
        assert_eq!(sent.get(), 16);
        for _ in 0..24 {
            assert!(matches!(socket.recv().await, Some(OwnedMessage::Binary(bytes)) if bytes == large));
        }
    };
    tokio::join!(server, client);
}

#[tokio::test(start_paused = true)]
async fn the_largest_messages_of_both_sides_cross_even_if_the_server_writes_first() {
    let (mut peer, mut socket) = connected().await;
    let (ours, theirs) = (vec![1; 8 << 20], vec![2; (16 << 20) + 1000]);
    let server = async {
        peer.say(|connection, output| connection.send_binary(&theirs, output).unwrap()).await;
        assert!(matches!(peer.recv().await, Some(Received::Binary(bytes)) if bytes == ours));
    };
    tokio::join!(server, socket.send(Message::Binary(&ours))).1.unwrap();
    assert!(matches!(socket.recv().await, Some(OwnedMessage::Binary(bytes)) if bytes == theirs));
}

#[tokio::test(start_paused = true)]
async fn a_reader_sends_a_ping_when_it_has_been_silent() {
    // A slow reader has all messages in its buffer after one read.
    for is_slow in [false, true] {
        let (mut peer, mut socket) = connected().await;
        let server = async {
            let (begin, mut pings) = (Instant::now(), Vec::new());
            for _ in 0..if is_slow { 100 } else { 0 } {
                peer.send_text("1.08").await;
            }
            loop {
                match timeout(SECOND, peer.recv()).await {
                    Ok(Some(Received::Ping(_))) => pings.push(begin.elapsed().as_secs()),
                    Ok(_) => return pings,
                    Err(_) if is_slow => {}
                    Err(_) => peer.send_text("1.08").await,
                }
            }
        };
        let client = async {
            for _ in 0..100 {
                socket.recv().await.unwrap();
                sleep(SECOND * u32::from(is_slow)).await;
            }
            WebSocket::close(&mut socket, CloseCode::NORMAL, "");
            socket.flush().await.unwrap();
        };
        assert_eq!(tokio::join!(server, client).0, [30, 60, 90], "slow: {is_slow}");
    }
}

#[tokio::test(start_paused = true)]
async fn such_a_ping_does_not_shorten_the_time_that_the_server_may_be_silent() {
    let (mut peer, mut socket) = connected().await;
    let begin = Instant::now();
    let server = async {
        sleep(29 * SECOND).await;
        peer.send_text("last").await;
    };
    let cause = tokio::join!(server, socket.closed()).1.cause;
    assert_eq!((cause, begin.elapsed().as_secs()), (EndCause::Silent, 29 + 30 + 20));
}
