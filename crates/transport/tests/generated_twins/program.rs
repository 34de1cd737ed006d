//! The callback, in the shapes that people write for axum. This file is compiled twice, with different imports from
//! `super`.

use axum::extract::ws::Message;
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt, StreamExt};
use tokio::sync::mpsc;

use super::WebSocket;
use crate::millis;
use crate::plan::{CHANNEL, Reading, SMALL, Shape};
use crate::session::{Output, Session};

pub(super) async fn callback(mut socket: WebSocket, session: Session) {
    let _document = session.open_document();
    let callback = session.plan.callback;
    if session.plan.clients.reading == Reading::Never {
        // Otherwise only one twin's greeting might be read with the response. Unread data turns a FIN into a reset.
        session.wait(millis(1)).await;
    }
    if callback.greets && session.leaves(socket.send(Output::Greeting.encode(SMALL)).await) {
        return;
    }
    session.wait_until(callback.start).await;
    match callback.shape {
        Shape::Plain => plain(socket, &session).await,
        Shape::Select => select(socket, &session).await,
        Shape::Feed => feed(socket, &session).await,
        Shape::FirstMessage => first_message(socket, &session).await,
        Shape::SpawnedSender => {
            let (receiving, sending) = halves(socket, &session);
            let mut sending = tokio::spawn(sending);
            tokio::select! {
                biased;
                _ = &mut sending => {}
                () = receiving => sending.abort(),
            }
        }
        Shape::SpawnedReceiver => {
            let (receiving, sending) = halves(socket, &session);
            let receiving = tokio::spawn(receiving);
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
    while let Some(Ok(message)) = socket.recv().await {
        if let Some(answer) = session.store(message).await
            && session.leaves(socket.send(answer).await)
        {
            break;
        }
    }
}

/// An error of `recv` does not match the pattern, so this loop then waits for its next event.
async fn select(mut socket: WebSocket, session: &Session) {
    let mut events = 0;
    loop {
        let output = tokio::select! {
            biased;
            event = session.event(&mut events) => Some(event),
            Some(Ok(message)) = socket.recv() => match message {
                Message::Close(_) => break,
                message => session.store(message).await,
            },
        };
        if let Some(output) = output
            && session.leaves(socket.send(output).await)
        {
            break;
        }
    }
}

async fn feed(mut socket: WebSocket, session: &Session) {
    let mut events = 0;
    while !session.leaves(socket.send(session.event(&mut events).await).await) {}
}

async fn first_message(mut socket: WebSocket, session: &Session) {
    let Some(Ok(message)) = socket.recv().await else { return };
    if let Some(answer) = session.store(message).await
        && session.leaves(socket.send(answer).await)
    {
        return;
    }
    feed(socket, session).await;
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
            event = session.event(&mut events) => Some(event),
            answer = answers.recv() => answer,
        };
        let Some(output) = output else { break };
        if session.leaves(sink.send(output).await) {
            break;
        }
    }
}
