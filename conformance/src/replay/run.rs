//! Replays a transcript step by step: sends what its clients sent, and compares each answer with the recorded one.
//! Pauses are repeated only before HTTP requests. A Close that a timeout has caused must come at the recorded time.

use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

use serde::Deserialize;
use wingbeat_websocket::{CloseFrame, Received};

use super::client::{ReplayEvent, TranscriptClient};
use super::compare::GeneratedRefs;
use super::exchange::{Exchange, Response};
use super::transcript::{Close, Direction, Kind, Side, Step, Transcript};

/// The longest wait for an expected answer. It only ends a replay that hangs.
const TIMEOUT: Duration = Duration::from_secs(30);

/// If a Close was recorded this long after the last step, it was caused by a timeout, and its time is compared.
const MIN_IDLE_TIME: Duration = Duration::from_secs(1);

/// The tolerance for the recorded time of a Close. The recording has the time at which the closing handshake ended,
/// which is slightly after its first frame.
const HANDSHAKE_MS: u64 = 5;

/// How much earlier and later than recorded the server may send a Close that a timeout causes. The server is late only
/// if the machine is busy.
const EARLIER: Duration = Duration::from_millis(50);
const LATER: Duration = Duration::from_secs(5);

/// The first difference between the server and the transcript.
#[derive(Debug)]
pub struct Difference(String);

impl std::fmt::Display for Difference {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

type Result<T = ()> = std::result::Result<T, Difference>;

/// Replays the transcript against the server at `host`, an address with a port.
///
/// # Errors
/// The first [`Difference`].
pub fn replay(transcript: &Transcript, host: &str) -> Result {
    let mut replay = Replay {
        transcript,
        host,
        clients: BTreeMap::new(),
        generated: GeneratedRefs::default(),
        token: None,
        sessions: BTreeMap::new(),
        exchanges: BTreeMap::new(),
        sent_at: Instant::now(),
    };
    let steps = &transcript.steps;
    for (index, step) in steps.iter().enumerate() {
        replay.close_finished_clients(index)?;
        if step.kind == Kind::Http && step.dir == Direction::Send && index > 0 {
            pause(step.t.saturating_sub(steps[index - 1].t), host).map_err(io_difference)?;
        }
        replay.step(step).map_err(|Difference(what)| Difference(format!("step {index} ({}): {what}", step.conn)))?;
    }
    replay.close_all(steps.last().map_or(0, |step| step.t))
}

struct Replay<'t> {
    transcript: &'t Transcript,
    host: &'t str,
    clients: BTreeMap<&'t str, TranscriptClient>,
    generated: GeneratedRefs,
    /// The token that the server has issued. It replaces the recorded one.
    token: Option<String>,
    /// Maps the recorded token of each long-poll session to its token in this run.
    sessions: BTreeMap<String, String>,
    /// The HTTP requests that still wait for their response, by the name of their connection.
    exchanges: BTreeMap<&'t str, Exchange>,
    /// The time just before the last frame was sent.
    sent_at: Instant,
}

impl<'t> Replay<'t> {
    fn step(&mut self, step: &'t Step) -> Result {
        match (step.dir, step.kind) {
            (Direction::Note, _) => self.join_many_topics(&step.conn),
            (Direction::Send, Kind::Http) => {
                let mut request = step.data.replace(self.transcript.recorded_host(), self.host);
                for (recorded, token) in &self.sessions {
                    request = request.replace(recorded, token);
                }
                let exchange = Exchange::begin(&request, self.host).map_err(io_difference)?;
                self.exchanges.insert(&step.conn, exchange);
                Ok(())
            }
            (Direction::Recv, Kind::Http) => self.compare_response(&step.conn, &step.data),
            (Direction::Send, _) => self.send(step),
            (Direction::Recv, _) => self.receive(step),
        }
    }

    /// The client with this name. Connects it on first use.
    fn client(&mut self, conn: &'t str) -> Result<&mut TranscriptClient> {
        if !self.clients.contains_key(conn) {
            let resource = self.transcript.resource();
            let resource = match &self.token {
                Some(token) => format!("{resource}&token={token}"),
                None => resource.to_owned(),
            };
            let client = TranscriptClient::connect(self.host, &resource, deadline()).map_err(io_difference)?;
            self.clients.insert(conn, client);
        }
        Ok(self.clients.get_mut(conn).expect("it has just been put there"))
    }

    fn send(&mut self, step: &'t Step) -> Result {
        let bytes = if step.kind == Kind::Text { Vec::new() } else { unhex(&step.data)? };
        self.sent_at = Instant::now();
        let client = self.client(&step.conn)?;
        let mut sent = Ok(());
        let written = client.send(|connection, output| {
            sent = match step.kind {
                Kind::Text => connection.send_text(&step.data, output),
                Kind::Binary => connection.send_binary(&bytes, output),
                Kind::Ping => connection.send_ping(&bytes, output),
                Kind::Pong | Kind::Http => connection.send_pong(&bytes, output),
            };
        });
        sent.map_err(|error| Difference(format!("cannot send: {error}")))?;
        written.map_err(io_difference)
    }

    fn receive(&mut self, step: &'t Step) -> Result {
        let event = self.client(&step.conn)?.receive(deadline()).map_err(io_difference);
        let event = event.map_err(|Difference(what)| Difference(format!("{what} instead of {}", step.data)))?;
        let same = match (&event, step.kind) {
            (ReplayEvent::Received(Received::Text(text)), Kind::Text) => self.generated.same_text(&step.data, text),
            (ReplayEvent::Received(Received::Binary(bytes)), Kind::Binary)
            | (ReplayEvent::Received(Received::Ping(bytes)), Kind::Ping)
            | (ReplayEvent::Received(Received::Pong(bytes)), Kind::Pong) => **bytes == *unhex(&step.data)?,
            _ => false,
        };
        if same { Ok(()) } else { Err(Difference(format!("{event:?} instead of {:?} {}", step.kind, step.data))) }
    }

    fn compare_response(&mut self, conn: &str, recorded: &str) -> Result {
        let exchange = self.exchanges.remove(conn);
        let exchange = exchange.ok_or_else(|| Difference("a response without a request".into()))?;
        let response = exchange.finish(deadline()).map_err(io_difference)?;
        let has_body = !response.body.is_empty() || !recorded.ends_with("\r\n\r\n");
        let mut recorded = Response::parse(recorded, has_body)
            .ok_or_else(|| Difference("the recorded response is not complete".into()))?;
        if is_token(&recorded.body) && is_token(&response.body) {
            self.token = Some(response.body.clone());
            recorded.body.clone_from(&response.body);
        }
        if self.is_same_poll(&recorded.body, &response.body) {
            recorded.body.clone_from(&response.body);
        }
        response.difference(&recorded).map_or(Ok(()), |difference| Err(Difference(difference)))
    }

    /// Whether both bodies are equal responses to a long poll. The token of a new session is mapped to the recorded
    /// one.
    fn is_same_poll(&mut self, recorded: &str, received: &str) -> bool {
        let (Ok(recorded), Ok(received)) = (serde_json::from_str(recorded), serde_json::from_str(received)) else {
            return false;
        };
        let (recorded, received): (Polled, Polled) = (recorded, received);
        let token = self.sessions.entry(recorded.token).or_insert_with(|| received.token.clone());
        recorded.status == received.status
            && *token == received.token
            && recorded.messages.len() == received.messages.len()
            && recorded
                .messages
                .iter()
                .zip(&received.messages)
                .all(|(recorded, received)| self.generated.same_text(recorded, received))
    }

    /// Joins 100 topics. The transcript replaces these equal steps by a note.
    fn join_many_topics(&mut self, conn: &'t str) -> Result {
        let is_v1 = self.transcript.resource().contains("vsn=1.");
        let client = self.client(conn)?;
        for n in 1..=100 {
            let (join, reply) = if is_v1 { join_v1(n) } else { join_v2(n) };
            client
                .send(|connection, output| connection.send_text(&join, output).expect("nothing is closed"))
                .map_err(io_difference)?;
            match client.receive(deadline()).map_err(io_difference)? {
                ReplayEvent::Received(Received::Text(text)) if GeneratedRefs::default().same_text(&reply, &text) => {}
                other => return Err(Difference(format!("{other:?} instead of {reply}"))),
            }
        }
        Ok(())
    }

    /// Closes the clients that have no further steps and had been closed by this time in the recording.
    fn close_finished_clients(&mut self, index: usize) -> Result {
        let left = &self.transcript.steps[index..];
        let now = left[0].t;
        let done: Vec<&str> =
            self.clients.keys().copied().filter(|conn| left.iter().all(|step| step.conn != *conn)).collect();
        for conn in done {
            match self.transcript.close_of(conn) {
                Some(close) if close.t <= now + HANDSHAKE_MS && close.first == Side::Client => {
                    self.close(conn, close, now)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn close_all(&mut self, last: u64) -> Result {
        while let Some((conn, _)) = self.clients.first_key_value() {
            let conn = *conn;
            let close = self.transcript.close_of(conn);
            let close = close.ok_or_else(|| Difference(format!("it is not recorded how {conn} closed")))?;
            self.close(conn, close, last)?;
        }
        Ok(())
    }

    fn close(&mut self, conn: &'t str, close: &Close, last: u64) -> Result {
        let mut client = self.clients.remove(conn).expect("only those there are closed");
        let start = Instant::now();
        if close.first == Side::Client {
            let reason = if self.transcript.name.starts_with("client_close") { "bye" } else { "" };
            client.close(reason).map_err(io_difference)?;
        }
        let wait = Duration::from_millis(close.t.saturating_sub(last));
        let event = client.receive(start + wait + TIMEOUT).map_err(io_difference)?;
        let (code, reason) = match &event {
            ReplayEvent::Received(Received::Close(frame)) => seen(frame.as_ref()),
            ReplayEvent::Lost => (1006, String::new()),
            other => return Err(Difference(format!("{conn}: {other:?} instead of a Close"))),
        };
        if (code, &reason) != (close.code, &close.reason) {
            return Err(Difference(format!(
                "{conn}: closed with {code} {reason:?} instead of {} {:?}",
                close.code, close.reason
            )));
        }
        if close.first == Side::Server && wait >= MIN_IDLE_TIME {
            // The server's timeout began between two moments: when the last frame was sent, and when its answer was
            // read. The replay may have been delayed between them, so the time is measured from both.
            let (at_most, took) = (self.sent_at.elapsed(), start.elapsed());
            if at_most + EARLIER < wait || took > wait + LATER {
                return Err(Difference(format!("{conn}: closed after {took:?} instead of {wait:?}")));
            }
        }
        if event == ReplayEvent::Lost { Ok(()) } else { client.wait_for_end(deadline()).map_err(io_difference) }
    }
}

/// The response to a long poll.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Polled {
    status: u16,
    token: String,
    messages: Vec<String>,
}

/// Repeats a pause of the recording. Some pauses trigger a timeout; others make sure that a poll arrives before its
/// answer. The pause begins only after the server has answered a request to `/health`, so that a slow server first
/// catches up with the earlier steps.
fn pause(ms: u64, host: &str) -> io::Result<()> {
    if ms >= 50 {
        Exchange::begin(&format!("GET /health HTTP/1.1\r\nHost: {host}\r\n\r\n"), host)?.finish(deadline())?;
        std::thread::sleep(Duration::from_millis(ms));
    }
    Ok(())
}

/// The code and reason of a Close as a client reports them: 1005 if it had no code.
fn seen(frame: Option<&CloseFrame>) -> (u16, String) {
    frame.map_or((1005, String::new()), |frame| (frame.code().value(), frame.reason().to_owned()))
}

fn is_token(body: &str) -> bool {
    body.starts_with("SFMyNTY.") && body.split('.').count() == 3
}

fn deadline() -> Instant {
    Instant::now() + TIMEOUT
}

fn io_difference(error: io::Error) -> Difference {
    Difference(error.to_string())
}

fn unhex(text: &str) -> Result<Vec<u8>> {
    let byte = |at| text.get(at..at + 2).and_then(|pair| u8::from_str_radix(pair, 16).ok());
    let bytes = (0..text.len()).step_by(2).map(byte).collect::<Option<Vec<u8>>>();
    bytes.ok_or_else(|| Difference(format!("{text} is not hexadecimal")))
}

/// A join with the V1 serializer, and its reply.
fn join_v1(n: usize) -> (String, String) {
    (
        format!(r#"{{"topic":"room:m{n}","event":"phx_join","payload":{{}},"ref":"{n}"}}"#),
        format!(
            r#"{{"event":"phx_reply","payload":{{"response":{{}},"status":"ok"}},"ref":"{n}","topic":"room:m{n}"}}"#
        ),
    )
}

fn join_v2(n: usize) -> (String, String) {
    (
        format!(r#"["{n}","{n}","room:m{n}","phx_join",{{}}]"#),
        format!(r#"["{n}","{n}","room:m{n}","phx_reply",{{"response":{{}},"status":"ok"}}]"#),
    )
}
