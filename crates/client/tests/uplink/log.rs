//! The lines that clients write to the default log.

use std::future::ready;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::Level;
use wingbeat_client::callback::{Client, ClientContext, Options, spawn};
use wingbeat_client::connection::{ConnectionOptions, Retry};
use wingbeat_client::{Backoff, CloseCode, Message, PersistentWebSocket, WebSocket, WebSocketOptions};

use super::{OUTAGE, RECOVERY, SECOND, SECRET, target};
use crate::connection::dials::{Dials, answer, dials, open, open_with};
use crate::support::{Log, Peer};

/// A client with the default callbacks.
struct Listener;

impl Client for Listener {
    type Info = ();

    fn handle_message(&mut self, _: Message<'_>, _: &mut ClientContext<'_>) {}
}

/// Runs a callback client and a `PersistentWebSocket` against `serve`, one after the other. Returns the log of each.
async fn logs_of_both(outage_log: bool, serve: impl AsyncFn(&mut Dials)) -> Vec<String> {
    let mut logs = Vec::new();
    for is_persistent in [false, true] {
        let log = Log::default();
        let _listening = log.listen(Level::INFO);
        let (dial, mut dials) = dials();
        let target = target(dial);
        let mut client = JoinSet::new();
        client.spawn(async move {
            if is_persistent {
                let mut socket =
                    PersistentWebSocket::new(move || ready(Ok(target.clone()))).with_outage_log(outage_log);
                while socket.recv().await.is_some() {}
            } else {
                let handle = spawn(Listener, target, Options::default().with_outage_log(outage_log));
                let _linked = handle.linked();
                handle.ended().await;
            }
        });
        serve(&mut dials).await;
        logs.push(log.text());
        client.shutdown().await;
        sleep(100 * SECOND).await;
    }
    logs
}

async fn close_after(lasts: Duration, code: u16, reason: &str, dials: &mut Dials) {
    let mut peer = Peer::accept(dials.accept().await).await;
    sleep(lasts).await;
    peer.close(code, reason).await;
    peer.recv().await;
}

/// Asserts that `log` has one line for each entry of `expected`, with all texts of that entry.
#[track_caller]
fn assert_lines(log: &str, expected: &[&[&str]]) {
    assert_eq!(log.lines().count(), expected.len(), "{log}");
    for (line, texts) in log.lines().zip(expected) {
        assert!(texts.iter().all(|text| line.contains(text)), "expected {texts:?} in {log}");
    }
    assert!(!log.contains(SECRET), "{log}");
}

#[tokio::test(start_paused = true)]
async fn no_status_ends_a_client_and_each_outage_is_logged_once() {
    for status in [301, 401, 403, 404, 503] {
        let serve = async |dials: &mut Dials| {
            for _ in 0..2 {
                for _ in 0..20 {
                    answer(&mut dials.accept().await, &format!("HTTP/1.1 {status} No\r\nContent-Length: 0\r\n\r\n"))
                        .await;
                }
                close_after(6 * SECOND, 1000, "", dials).await;
            }
            dials.next().await;
        };
        let rejected = format!("answered {status}");
        let rejected = &["WARN", OUTAGE, r#"server="server.test:81""#, &rejected][..];
        let recovered = &["INFO", RECOVERY][..];
        let closed = &[OUTAGE, "closed with 1000"][..];
        for log in logs_of_both(true, &serve).await {
            assert_lines(&log, &[rejected, recovered, closed, rejected, recovered, closed]);
        }
        assert_eq!(logs_of_both(false, &serve).await, ["", ""]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_closes_at_once_causes_one_line_for_each_lasting_cause() {
    let serve = async |dials: &mut Dials| {
        for code in [1000, 4001] {
            for _ in 0..50 {
                close_after(Duration::ZERO, code, "bye\nERROR \u{1b}[2J", dials).await;
            }
        }
    };
    for log in logs_of_both(true, serve).await {
        assert_lines(&log, &[&[OUTAGE, "with 1000", r"bye\nERROR"], &[OUTAGE, "with 4001"]]);
        assert!(!log.contains('\u{1b}'));
    }
}

#[tokio::test(start_paused = true)]
async fn a_url_in_an_error_of_the_application_is_masked() {
    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let error = format!("no answer from (https://login.test/?key={SECRET}) or https://ann:{SECRET}@login.test/");
    PersistentWebSocket::new(move || ready(Err::<String, _>(error.clone().into()))).recv().await;
    assert_lines(&log.text(), &[&[OUTAGE, "no answer from", "login.test"]]);
}

#[tokio::test(start_paused = true)]
async fn a_requested_end_logs_only_the_infos_that_it_discards() {
    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let (dial, mut dials) = dials();
    let handle = spawn(Listener, target(dial), Options::default());
    let _attempt = dials.next().await;
    handle.info(()).unwrap();
    handle.close(CloseCode::NORMAL, "");
    handle.ended().await;
    assert_lines(&log.text(), &[&["WARN", "discarded unsent messages", "count=1"]]);
}

#[tokio::test(start_paused = true)]
async fn a_plain_websocket_logs_a_failure_unless_its_owner_asks_for_it() {
    for (code, asks, is_logged) in [(1011, false, true), (1011, true, false), (1000, false, false)] {
        let log = Log::default();
        let _listening = log.listen(Level::INFO);
        let (dial, mut dials) = dials();
        let client = async {
            let target = target(dial);
            let mut socket = WebSocket::connect(&target.url, &target.options).await.unwrap();
            while socket.recv().await.is_some() {}
            if asks {
                socket.closed().await;
            }
        };
        tokio::join!(client, close_after(SECOND, code, "", &mut dials));
        assert_lines(&log.text(), if is_logged { &[&["WARN", "closed with 1011"]] } else { &[] });
    }
}

#[tokio::test(start_paused = true)]
async fn a_connection_logs_its_outage_and_requests_name_the_cause() {
    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let options = ConnectionOptions::default().with_max_waiting_requests(1);
    let (connection, _events, mut dials) = open_with(options);
    let server = async {
        loop {
            dials.next().await.refuse();
        }
    };
    let requests = async {
        sleep(SECOND).await;
        tokio::join!(connection.get("/"), connection.get("/"))
    };
    let (late, excess) = tokio::select! {
        biased;
        () = server => unreachable!(),
        results = requests => results,
    };
    for error in [late.unwrap_err(), excess.unwrap_err()] {
        assert!(error.to_string().ends_with("connection refused"), "{error}");
    }
    let _stream = dials.accept().await;
    sleep(6 * SECOND).await;
    assert_lines(&log.text(), &[&["an HTTP client has no connection", "refused"], &["an HTTP client has reconnected"]]);
}

#[tokio::test(start_paused = true)]
async fn a_connection_logs_that_it_gives_up_unless_it_never_retries() {
    let expected: [&[&[&str]]; 2] = [&[], &[&["has no connection"], &["an HTTP client has given up", "refused"]]];
    for (max_retries, expected) in (0..).zip(expected) {
        let log = Log::default();
        let _listening = log.listen(Level::INFO);
        let retry = Retry::new(Backoff::DEFAULT, max_retries);
        let (connection, _events, mut dials) = open_with(ConnectionOptions::default().with_retry(retry));
        for _ in 0..=max_retries {
            dials.next().await.refuse();
        }
        connection.closed().await;
        assert_lines(&log.text(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_kept_websocket_logs_its_outages_and_returns_after_a_normal_close() {
    let log = Log::default();
    let _listening = log.listen(Level::INFO);
    let (connection, _events, mut dials) = open();
    let server = async {
        close_after(SECOND, 1012, "", &mut dials).await;
        close_after(6 * SECOND, 1000, "", &mut dials).await;
        let mut peer = Peer::accept(dials.accept().await).await;
        peer.send_text("back").await;
        peer
    };
    let client = async {
        let mut socket = connection.keep_websocket("/", WebSocketOptions::default(), |_, _| {}).await.unwrap();
        assert_eq!(socket.recv().await.unwrap().as_text(), Some("back"));
    };
    tokio::join!(server, client);
    assert_lines(&log.text(), &[&[OUTAGE, "with 1012"], &[RECOVERY], &[OUTAGE, "with 1000"]]);
}
