//! The login of a callback client, and the infos that wait for it.

use tokio::io::DuplexStream;
use tokio::time::{Instant, sleep, timeout};
use wingbeat_client::callback::{End, Options, Reason, spawn, start};
use wingbeat_client::{ClientSendError, Message};

use super::{LOGIN_TIMEOUT, SECOND, Uplink, target};
use crate::connection::dials::{Dials, dials};
use crate::support::Peer;

async fn accept_login(dials: &mut Dials) -> Peer<DuplexStream> {
    let mut peer = Peer::accept(dials.accept().await).await;
    assert_eq!(peer.recv_text().await, "login");
    peer
}

#[tokio::test(start_paused = true)]
async fn infos_wait_within_their_limit_for_the_login_of_each_connection() {
    let (dial, mut dials) = dials();
    let handle = spawn(Uplink::default(), target(dial), Options::default().with_max_waiting_infos(2));
    for _ in 0..2 {
        let mut peer = accept_login(&mut dials).await;
        let results = ["one", "two", "three"].map(|text| handle.info(text.to_owned()));
        assert_eq!(results, [Ok(()), Ok(()), Err(ClientSendError::Full)]);
        assert!(handle.send(Message::Text("direct")).await.is_err());
        assert!(timeout(SECOND, peer.recv()).await.is_err(), "the client did not wait");
        peer.send_text("welcome").await;
        assert_eq!(peer.recv_text().await, "one");
        assert_eq!(peer.recv_text().await, "two");
        assert_eq!(handle.outage(), None);
    }
}

#[tokio::test(start_paused = true)]
async fn start_waits_for_the_login_or_returns_why_it_failed() {
    for (answer, expected) in [
        (Some("welcome"), None),
        (Some("bad\ntoken"), Some(r"the login failed: bad\ntoken")),
        (None, Some("the login took longer than 10s")),
    ] {
        let (dial, mut dials) = dials();
        let server = async {
            let mut peer = accept_login(&mut dials).await;
            sleep(SECOND).await;
            if let Some(answer) = answer {
                peer.send_text(answer).await;
            }
            peer
        };
        let (started, _peer) = tokio::join!(start(Uplink::default(), target(dial), Options::default()), server);
        match started {
            Ok(handle) => assert_eq!((handle.send(Message::Text("direct")).await, expected), (Ok(()), None)),
            Err(end) => assert_eq!(Some(&*end.to_string()), expected),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn errors_and_the_end_name_the_last_failure() {
    let (dial, mut dials) = dials();
    let handle = spawn(Uplink::default(), target(dial), Options::default());
    dials.next().await.refuse();
    accept_login(&mut dials).await.send_text("denied").await;
    let _attempt = dials.next().await;
    let cause = Reason::LoginFailed("denied".to_owned());
    let error = handle.send(Message::Text("direct")).await.unwrap_err();
    assert_eq!(error.to_string(), "there is no connection: the login failed: denied");
    assert_eq!(handle.outage(), Some(cause.clone()));
    handle.stop();
    assert_eq!(handle.ended().await, End::Stopped(cause));
}

#[tokio::test(start_paused = true)]
async fn delays_grow_while_logins_time_out() {
    let (dial, mut dials) = dials();
    let _client = spawn(Uplink::default(), target(dial), Options::default()).linked();
    let mut peers = Vec::new();
    for _ in 0..5 {
        peers.push(accept_login(&mut dials).await);
    }
    let begin = Instant::now();
    dials.next().await;
    assert!(begin.elapsed() >= LOGIN_TIMEOUT + 4 * SECOND, "{:?}", begin.elapsed());
}

#[test]
fn a_runtime_that_shuts_down_gives_back_messages_and_infos() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    let uplink = Uplink::default();
    let texts = ["written".to_owned(), "x".repeat(1 << 20), "queued".to_owned()];
    let _peer = runtime.block_on(async {
        let (dial, mut dials) = dials();
        let handle = spawn(uplink.clone(), target(dial), Options::default());
        let mut peer = accept_login(&mut dials).await;
        for text in &texts {
            handle.info(text.clone()).unwrap();
        }
        peer.send_text("welcome").await;
        sleep(SECOND).await;
        peer
    });
    drop(runtime);
    assert!(uplink.0.lock().given_back == texts[1..]);
}
