//! The callback, in the shapes that people write for axum. This file is compiled twice, with different imports from
//! `super`.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

use axum::extract::ws::Message;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{Stream, StreamExt};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::WebSocket;
use crate::millis;
use crate::plan::{CHANNEL, Elsewhere, Reading, SMALL, Shape};
use crate::session::{Output, Session};
use crate::threads::run_at;

/// The state that all connections share.
pub(super) type Members = Arc<Mutex<BTreeMap<usize, Arc<Member>>>>;

pub(super) struct Member {
    sink: tokio::sync::Mutex<SplitSink<WebSocket, Message>>,
    session: Session,
}

pub(super) async fn callback(socket: WebSocket, session: Session, members: Members) {
    let _running = session.token.subscribe();
    let is_elsewhere = matches!(session.plan.callback.elsewhere, Elsewhere::Callback | Elsewhere::Everything);
    run_at(is_elsewhere, converse(socket, session, members)).await;
}

async fn converse(mut socket: WebSocket, session: Session, members: Members) {
    let _document = session.open_document();
    let callback = session.plan.callback;
    if session.plan.clients.reading == Reading::Never {
        // Otherwise only one twin's greeting might be read with the response. Unread data turns a FIN into a reset.
        session.wait(millis(1)).await;
    }
    if callback.greets && !session.send(&mut socket, Output::Greeting.encode(SMALL)).await {
        return;
    }
    session.wait_until(callback.start).await;
    match callback.shape {
        Shape::Plain => plain(socket, &session).await,
        Shape::Select => select(socket, &session).await,
        Shape::Feed => feed(socket, &session).await,
        Shape::FirstMessage => first_message(socket, &session).await,
        Shape::SharedSinks => shared_sinks(socket, &session, members).await,
        Shape::SpawnedSender => {
            let (receiving, sending) = halves(socket, &session);
            let mut sending = session.spawn(sending);
            tokio::select! {
                biased;
                _ = &mut sending => {}
                () = receiving => sending.abort(),
            }
        }
        Shape::SpawnedReceiver => {
            let (receiving, sending) = halves(socket, &session);
            let receiving = session.spawn(receiving);
            sending.await;
            receiving.abort();
        }
        Shape::Join => {
            let (receiving, sending) = halves(socket, &session);
            tokio::join!(receiving, sending);
        }
    }
}

async fn plain(mut socket: WebSocket, session: &Session) {
    while let Some(output) = next_answer(&mut socket, session).await
        && session.send(&mut socket, output).await
    {}
}

/// Stores messages until one has an answer, or it is time for the goodbye. Returns `None` at the end of the input.
async fn next_answer(
    stream: &mut (impl Stream<Item = Result<Message, axum::Error>> + Unpin),
    session: &Session,
) -> Option<Message> {
    loop {
        let message = tokio::select! {
            biased;
            goodbye = session.goodbye() => return Some(goodbye),
            message = stream.next() => message?.ok()?,
        };
        if let Some(answer) = session.store(message).await {
            return Some(answer);
        }
    }
}

/// An error of `recv` does not match the pattern, so this loop then waits for its next event.
async fn select(mut socket: WebSocket, session: &Session) {
    let mut events = 0;
    loop {
        let output = tokio::select! {
            biased;
            event = session.event_or_goodbye(&mut events) => Some(event),
            Some(Ok(message)) = socket.recv() => match message {
                Message::Close(_) => break,
                message => session.store(message).await,
            },
        };
        if let Some(output) = output
            && !session.send(&mut socket, output).await
        {
            break;
        }
    }
}

async fn feed(mut socket: WebSocket, session: &Session) {
    let mut events = 0;
    while session.send(&mut socket, session.event_or_goodbye(&mut events).await).await {}
}

async fn first_message(mut socket: WebSocket, session: &Session) {
    let Some(Ok(message)) = socket.recv().await else { return };
    if let Some(answer) = session.store(message).await
        && !session.send(&mut socket, answer).await
    {
        return;
    }
    feed(socket, session).await;
}

async fn shared_sinks(socket: WebSocket, session: &Session, members: Members) {
    let (sink, mut stream) = socket.split();
    let member = Arc::new(Member { sink: sink.into(), session: session.clone() });
    members.lock().insert(session.index, member.clone());
    if session.index == 0 {
        session.spawn(broadcast(members.clone(), session.clone()));
    }
    while let Some(output) = next_answer(&mut stream, session).await
        && member.send(output).await
    {}
    members.lock().remove(&session.index);
}

async fn broadcast(members: Members, session: Session) {
    // All members join first.
    session.wait(millis(10)).await;
    let mut events = 0;
    loop {
        let event = session.event(&mut events).await;
        let present: Vec<_> = members.lock().values().cloned().collect();
        for member in present {
            member.send(event.clone()).await;
        }
    }
}

impl Member {
    /// Records a send that suspends. With the lock of a `DashMap`, the next task could then block the thread for ever.
    async fn send(&self, message: Message) -> bool {
        let Self { sink, session } = self;
        let mut sink = sink.lock().await;
        session.link.activity.notify_one();
        let mut sending = pin!(session.send(&mut *sink, message));
        poll_fn(|cx| {
            let poll = sending.as_mut().poll(cx);
            if poll.is_pending() {
                session.record.lock().suspended_at.get_or_insert(session.now());
            }
            poll
        })
        .await
    }
}

/// Splits the socket. The half that receives passes its answers to the half that sends.
fn halves(
    socket: WebSocket,
    session: &Session,
) -> (impl Future<Output = ()> + use<>, impl Future<Output = ()> + use<>) {
    let (sink, stream) = socket.split();
    let (answers, queued) = mpsc::channel(CHANNEL);
    (receive(stream, answers, session.clone()), send(sink, queued, session.clone()))
}

async fn receive(mut stream: SplitStream<WebSocket>, answers: mpsc::Sender<Message>, session: Session) {
    let _document = session.open_document();
    while let Some(Ok(message)) = stream.next().await {
        if let Some(answer) = session.store(message).await
            && answers.send(answer).await.is_err()
        {
            break;
        }
    }
}

async fn send(mut sink: SplitSink<WebSocket, Message>, mut answers: mpsc::Receiver<Message>, session: Session) {
    let _document = session.open_document();
    let mut events = 0;
    loop {
        let output = tokio::select! {
            biased;
            event = session.event_or_goodbye(&mut events) => Some(event),
            answer = answers.recv() => answer,
        };
        let Some(output) = output else { break };
        if !session.send(&mut sink, output).await {
            break;
        }
    }
}
