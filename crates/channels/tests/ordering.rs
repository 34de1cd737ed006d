//! Tests the order of messages under load: all members on all workers get all broadcasts of a sender, in order, and the
//! reply to a join before any broadcast. Each row of `conformance/protocols/rows/channels.tsv` needs a test with its id
//! in the name, such as `ch_p10`.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use serde_json::json;
use tokio::sync::Semaphore;
use wingbeat_channels::{Config, Endpoint, MountOptions, PresenceOptions, Tracked, not_found};

use crate::support::client::upgrade;
use crate::support::room::RoomSocket;
use crate::support::{App, Client, Started, serve, serve_with};

const SENDERS: usize = 8;
const MEMBERS: usize = 100;
const MESSAGES: usize = 100_000;
/// How many messages of one sender may be underway at once. Enough to form batches, but so few that those of all
/// senders do not fill the output queue of a slow member (1,024 messages).
const WINDOW: usize = 120;

/// A member that only counts its messages while it reads.
struct Member {
    stream: TcpStream,
    input: Vec<u8>,
    /// For each sender, the number of the message that this member expects next.
    next: [usize; SENDERS],
}

impl Member {
    fn join(address: SocketAddr) -> Self {
        let mut stream = TcpStream::connect(address).expect("the server accepts");
        stream.set_nodelay(true).expect("no delay");
        stream.write_all(upgrade("/socket/websocket?vsn=2.0.0", "").as_bytes()).expect("the server reads");
        let mut member = Self { stream, input: Vec::new(), next: [0; SENDERS] };
        while !member.input.ends_with(b"\r\n\r\n") {
            member.read();
        }
        member.input.clear();
        member.send(r#"["1","1","room:a","phx_join",{}]"#);
        while !member.input.ends_with(br#"{"response":{},"status":"ok"}]"#) {
            member.read();
        }
        member.input.clear();
        member.stream.set_nonblocking(true).expect("a socket");
        member
    }

    /// Reads what is available; `false` if there is nothing.
    fn read(&mut self) -> bool {
        // Keep this buffer small, because each call fills it with zeros.
        let mut buffer = [0; 16 << 10];
        match self.stream.read(&mut buffer) {
            Ok(0) => panic!("the server closed a member: {:?}", String::from_utf8_lossy(&self.input)),
            Ok(count) => self.input.extend_from_slice(&buffer[..count]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => return false,
            Err(error) => panic!("{error}"),
        }
        true
    }

    fn send(&mut self, text: &str) {
        self.send_all(&frame(text));
    }

    /// Sends all bytes over the non-blocking socket.
    fn send_all(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            match self.stream.write(bytes) {
                Ok(count) => bytes = &bytes[count..],
                Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::yield_now(),
                Err(error) => panic!("{error}"),
            }
        }
    }

    /// Removes complete frames from the input, and checks that each is the next one of its sender.
    fn count(&mut self) {
        let mut rest = &self.input[..];
        while let Some((&[head, len], after)) = rest.split_first_chunk() {
            assert_eq!((head, len & 0x80), (0x81, 0), "an unmasked text frame");
            let Some((text, after)) = after.split_at_checked(usize::from(len)) else { break };
            let (sender, number) = said(text);
            assert_eq!(number, self.next[sender], "of sender {sender}");
            self.next[sender] += 1;
            rest = after;
        }
        let used = self.input.len() - rest.len();
        self.input.drain(..used);
    }
}

/// A masked text frame. The mask is zero, which is valid and needs no work.
fn frame(text: &str) -> Vec<u8> {
    let mut frame = vec![0x81, 0x80 | u8::try_from(text.len()).expect("short")];
    assert!(text.len() < 126);
    frame.extend_from_slice(&[0; 4]);
    frame.extend_from_slice(text.as_bytes());
    frame
}

/// The sender and the number of a broadcast.
fn said(text: &[u8]) -> (usize, usize) {
    let said = text.strip_prefix(br#"[null,null,"room:a","shout",{"s":"#).and_then(|rest| {
        let (sender, rest) = rest.split_first()?;
        let digits = rest.strip_prefix(br#","n":"#)?.strip_suffix(b"}]")?;
        let number = digits.iter().fold(0, |number, digit| number * 10 + usize::from(digit - b'0'));
        Some((usize::from(sender - b'0'), number))
    });
    said.unwrap_or_else(|| panic!("expected a broadcast, got {:?}", String::from_utf8_lossy(text)))
}

#[test]
fn ch_p10_a_hundred_thousand_messages_of_eight_senders_to_a_hundred_members_under_load() {
    // There is no idle timeout, because most members never send anything, and a slow machine may need long.
    let server = serve_with(2, MountOptions::default().with_timeout(None));
    let address = server.running.local_addr();
    let mut members: Vec<_> = (0..MEMBERS).map(|_| Member::join(address)).collect();
    let mut sent = [0; SENDERS];
    let each = MESSAGES / SENDERS;
    loop {
        // For each sender, how many of its messages all members have received. Senders wait for the slowest member.
        let mut arrived = [each; SENDERS];
        for member in &members {
            for (arrived, next) in arrived.iter_mut().zip(member.next) {
                *arrived = next.min(*arrived);
            }
        }
        if arrived == [each; SENDERS] {
            break;
        }
        // The first eight members are the senders.
        for sender in 0..SENDERS {
            let until = each.min(arrived[sender] + WINDOW);
            if until - sent[sender] >= WINDOW / 4 || (until == each && sent[sender] < each) {
                let pushes = (sent[sender]..until)
                    .flat_map(|n| frame(&format!(r#"["1",null,"room:a","shout",{{"s":{sender},"n":{n}}}]"#)));
                members[sender].send_all(&pushes.collect::<Vec<_>>());
                sent[sender] = until;
            }
        }
        let mut is_quiet = true;
        for member in &mut members {
            while member.read() {
                is_quiet = false;
                member.count();
            }
        }
        if is_quiet {
            std::thread::yield_now();
        }
    }
    // Every member has all messages, and no others.
    for member in &mut members {
        assert_eq!(member.next, [each; SENDERS]);
        member.send(r#"[null,"hb","phoenix","heartbeat",{}]"#);
        while !member.input.ends_with(b"]") {
            member.read();
        }
        assert_eq!(member.input[2..], br#"[null,"hb","phoenix","phx_reply",{"response":{},"status":"ok"}]"#[..]);
    }
    let workers = server.running.workers().len();
    assert_eq!(workers, 2, "both have members: a hundred connections are spread over them");
}

#[test]
fn ch_r28_the_join_reply_precedes_broadcasts_in_a_busy_topic() {
    /// Stops the threads that broadcast when it is dropped, so that they end even if the test fails.
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let server = serve();
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = Stop(&is_over);
        let (handle, is_over) = (&server.handle, &is_over);
        // Broadcasts from outside and from channels. Each sender waits for its own message before it sends the next, so
        // that the load fits the speed of the workers.
        for storm in 0..3 {
            let mut client = server.connect();
            scope.spawn(move || {
                client.join("1", "room:a");
                while !is_over.load(Ordering::Relaxed) {
                    if storm == 0 {
                        handle.broadcast("room:a", "storm", json!({ "s": 0 })).expect("the workers live");
                    } else {
                        client.send(&format!(r#"["1",null,"room:a","shout",{{"s":{storm}}}]"#));
                    }
                    let own = format!(r#"{{"s":{storm}}}"#);
                    while !client.recv().contains(&own) {}
                }
            });
        }
        for n in 0..100 {
            let mut client: Client = server.connect();
            // `join` expects the reply as the first message.
            client.join("1", "room:a");
            let mut events = ["storm", "shout"].to_vec();
            while !events.is_empty() {
                let heard = client.recv();
                assert!(heard.starts_with(r#"[null,null,"room:a","s"#), "client {n} got {heard}");
                events.retain(|event| !heard.contains(event));
            }
        }
    });
}

/// The presence diff with the join waits in the worker's inbox, while the worker itself publishes the diff with the
/// leave.
#[test]
fn a_presence_does_not_leave_before_it_has_joined() {
    let endpoint = Endpoint::new(Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1))
        .with_state(App { gate: Semaphore::new(0).into(), log: channel().0 })
        .socket::<RoomSocket>("/socket")
        .with_presence("room:*", PresenceOptions::new().with_window(Duration::ZERO));
    let handle = endpoint.handle();
    let running = Started::of(endpoint.start(not_found()).expect("a loopback port"));
    let mut client = Client::connect(running.local_addr(), "/socket/websocket?vsn=2.0.0");
    client.join("1", "room:a");
    let ((begun, has_begun), (give, take)) = (channel(), channel::<Tracked>());
    let untrack = move |_: &mut _| {
        begun.send(()).expect("the test waits");
        drop(take.recv());
    };
    running.workers().run(running.workers().ids().next().expect("one worker"), untrack).expect("it takes the job");
    has_begun.recv().expect("the job runs");
    // A diff is due by the clock of the thread that makes the change.
    let clock = running.clock();
    let _runtime = clock.enter();
    give.send(handle.track("room:a", "bot", json!({})).expect("it may")).expect("the job waits");
    for side in ["joins", "leaves"] {
        let diff = client.recv();
        assert!(diff.contains(&format!(r#""{side}":{{"bot""#)), "{diff}");
    }
}
