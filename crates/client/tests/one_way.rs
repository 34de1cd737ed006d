//! A `WebSocket` with default options whose owner only sends, or only reads.

use std::time::Duration;

use tokio::io::{AsyncWriteExt as _, DuplexStream, duplex};
use tokio::time::{Instant, sleep, timeout};
use wingbeat_client::{
    ClientSendError, CloseCode, EndCause, Message, OwnedMessage, PingOptions, Progress, Received, WebSocket,
    WebSocketOptions,
};

use crate::connection::dials::open_http2;
use crate::support::Peer;

const SECOND: Duration = Duration::from_secs(1);

async fn connected() -> (Peer<DuplexStream>, WebSocket) {
    let ((ours, theirs), options) = (duplex(1 << 16), WebSocketOptions::default());
    let (peer, socket) = tokio::join!(Peer::accept(theirs), WebSocket::open(ours, "ws://test", &options));
    (peer, socket.unwrap())
}

#[tokio::test(start_paused = true)]
async fn only_with_keep_alive_none_turns_off_the_pings_of_a_reader() {
    let default = WebSocketOptions::default;
    for (options, has_pings) in [
        (default().with_handshake_timeout(SECOND), true),
        (default().with_close_timeout(SECOND), true),
        (default().with_write_timeout(SECOND), true),
        (default().with_delivery_timeout(SECOND), true),
        (default().with_delivery_timeout(None), true),
        (default().with_keep_alive(PingOptions::DEFAULT), true),
        (default().with_keep_alive(Some(PingOptions::DEFAULT)), true),
        (default().with_keep_alive(None), false),
    ] {
        let (ours, theirs) = duplex(1 << 16);
        let (mut peer, socket) = tokio::join!(Peer::accept(theirs), WebSocket::open(ours, "ws://test", &options));
        let mut socket = socket.unwrap();
        let server = async {
            for _ in 0..20 {
                let received = timeout(31 * SECOND, peer.recv()).await;
                assert_eq!(matches!(received, Ok(Some(Received::Ping(_)))), has_pings, "{options:?}");
            }
        };
        tokio::select! {
            () = server => {}
            message = socket.recv() => panic!("{message:?} with {options:?}"),
        }
    }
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

/// The ways in which a program sends without receiving.
#[derive(Clone, Copy, Debug)]
enum Sender {
    Send,
    Sink,
    Progress,
    /// The program takes the messages that have arrived, but never waits for a message.
    Peek,
    /// The program sends so much at once that tokio makes its task yield.
    Burst,
}

impl Sender {
    const ALL: [Self; 5] = [Self::Send, Self::Sink, Self::Progress, Self::Peek, Self::Burst];

    async fn send(self, socket: &mut WebSocket) -> Result<(), ClientSendError> {
        let message = Message::Text("21.5");
        match self {
            Self::Send => socket.send(message).await,
            Self::Sink => futures_util::SinkExt::send(socket, OwnedMessage::Text("21.5".into())).await,
            Self::Progress => {
                socket.feed(message)?;
                while socket.take_received().is_some() {}
                (socket.progress().await != Progress::Closed).then_some(()).ok_or(ClientSendError::Lost)
            }
            Self::Peek => {
                while socket.take_received().is_some() {}
                socket.send(message).await
            }
            Self::Burst => {
                for _ in 0..200 {
                    socket.send(message).await?;
                }
                Ok(())
            }
        }
    }

    /// Sends after each `pause`, for 10 minutes. Returns when and why the connection has ended, if it has.
    async fn run(self, socket: &mut WebSocket, pause: Duration) -> Option<(u64, EndCause)> {
        let begin = Instant::now();
        while begin.elapsed() < 600 * SECOND {
            sleep(pause).await;
            if let Err(error) = self.send(socket).await {
                assert_eq!(error, ClientSendError::Lost);
                return Some((begin.elapsed().as_secs(), socket.outcome().unwrap().cause));
            }
        }
        None
    }
}

#[tokio::test(start_paused = true)]
async fn a_sender_notices_a_dead_server() {
    // A program that sends only every 100 s notices the Ping's timeout late. The client then gives the server a grace
    // period of 5 s, as after a pause of the process.
    for (pause, end) in [(SECOND, 300), (100 * SECOND, 405)] {
        for sender in Sender::ALL {
            let ((ours, theirs), options) = (duplex(1 << 20), WebSocketOptions::default());
            let (_peer, socket) = tokio::join!(Peer::accept(theirs), WebSocket::open(ours, "ws://test", &options));
            assert_eq!(sender.run(&mut socket.unwrap(), pause).await, Some((end, EndCause::Silent)), "{sender:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_sender_notices_a_dead_stream_of_http2() {
    let ((connection, _events, mut dials), options) = (open_http2(), WebSocketOptions::default());
    let server = async {
        let mut http2 = dials.accept_http2().await;
        let (request, mut respond) = http2.next().await;
        // Discard the input, because h2 ends a connection that has many small unread frames.
        let mut input = request.into_body();
        tokio::spawn(async move { while let Some(Ok(_)) = input.data().await {} });
        (respond.send_response(http::Response::new(()), false), http2)
    };
    let (_server, socket) = tokio::join!(server, connection.websocket("/", &options));
    assert_eq!(Sender::Send.run(&mut socket.unwrap(), SECOND).await, Some((300, EndCause::Silent)));
}

#[tokio::test(start_paused = true)]
async fn a_sender_keeps_a_server_that_only_answers_pings() {
    for pause in [5 * SECOND, 100 * SECOND] {
        for sender in Sender::ALL {
            let (mut peer, mut socket) = connected().await;
            tokio::spawn(async move { while peer.recv().await.is_some() {} });
            assert_eq!(sender.run(&mut socket, pause).await, None, "{sender:?}");
            assert!(socket.rtt().is_some(), "{sender:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_sender_keeps_a_server_whose_pong_is_behind_too_many_unread_messages() {
    let ((ours, theirs), options) = (duplex(32 << 20), WebSocketOptions::default());
    let (mut peer, socket) = tokio::join!(Peer::accept(theirs), WebSocket::open(ours, "ws://test", &options));
    tokio::spawn(async move {
        // Wait until the client has sent its first Ping, after 30 s.
        sleep(35 * SECOND).await;
        for _ in 0..20 {
            peer.say(|connection, output| connection.send_binary(&vec![7; 1 << 20], output).unwrap()).await;
        }
        while peer.recv().await.is_some() {}
    });
    let mut socket = socket.unwrap();
    assert_eq!(Sender::Send.run(&mut socket, SECOND).await, None);
    for _ in 0..20 {
        socket.recv().await.unwrap();
    }
    assert_eq!(Sender::Send.run(&mut socket, SECOND).await, None);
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
    // For the slow reader, the server sends all messages at once, so the client has them in its buffer after one read.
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
    assert_eq!((cause, begin.elapsed().as_secs()), (EndCause::Silent, 29 + 300));
}
