//! Five programs as people write them for axum. This file is compiled twice, with different imports from `super`.

use axum::extract::State;
use axum::extract::ws::Message;
use axum::response::Response;
use axum::routing::any;
use axum::{Error, Router};
use futures_util::stream::{self, FusedStream};
use futures_util::{SinkExt, StreamExt, TryStreamExt, future};
use tokio::sync::mpsc;

use super::{WebSocket, WebSocketUpgrade, on_upgrade};
use crate::twins::app::App;

pub(super) fn router(app: App) -> Router {
    Router::new()
        .route("/chat", any(|upgrade, app| handler(upgrade, app, chat)))
        .route("/terminal", any(|upgrade, app| handler(upgrade, app, terminal)))
        .route("/feed", any(|upgrade, app| handler(upgrade, app, feed)))
        .route("/tunnel", any(|upgrade, app| handler(upgrade, app, tunnel)))
        .route("/pongs", any(|upgrade, app| handler(upgrade, app, pongs)))
        .with_state(app)
}

async fn handler<F>(upgrade: WebSocketUpgrade, State(app): State<App>, program: fn(WebSocket, App) -> F) -> Response
where
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    let mut upgrade = upgrade.protocols(["v0", "v1"]);
    let offered: Vec<_> = upgrade.requested_protocols().cloned().collect();
    app.log(format!("selected {:?} of {offered:?}", upgrade.selected_protocol()));
    upgrade.set_selected_protocol(offered[1].clone());
    on_upgrade(upgrade, move |socket| async move {
        app.log(format!("speaks {:?}", socket.protocol()));
        app.watch(program(socket, app.clone())).await;
    })
}

/// Two tasks, of which the first to end aborts the other.
async fn chat(socket: WebSocket, app: App) -> Result<(), Error> {
    let (mut sink, mut stream) = socket.split();
    let mut lines = app.events.subscribe();
    let writer = app.clone();
    let mut sending = tokio::spawn(async move {
        while let Ok(line) = lines.recv().await {
            for answer in writer.answer(&line)? {
                sink.send(answer).await?;
            }
        }
        Ok(())
    });
    let mut receiving = tokio::spawn(async move {
        while let Some(item) = stream.next().await {
            if let Message::Text(line) = app.note(item)? {
                let _ = app.events.send(line.to_string());
            }
        }
        Ok(())
    });
    let ended = tokio::select! {
        ended = &mut sending => ended,
        ended = &mut receiving => ended,
    };
    sending.abort();
    receiving.abort();
    ended.map_err(Error::new)?
}

/// A helper that borrows the socket, and a loop that ends at the Close.
async fn terminal(mut socket: WebSocket, app: App) -> Result<(), Error> {
    async fn print(socket: &mut WebSocket, output: impl Iterator<Item = Message>) -> Result<(), Error> {
        for message in output {
            socket.send(message).await?;
        }
        socket.flush().await
    }

    while let Some(item) = socket.recv().await {
        match app.note(item)? {
            Message::Text(command) => print(&mut socket, app.answer(&command)?).await?,
            Message::Close(_) => break,
            Message::Binary(_) | Message::Ping(_) | Message::Pong(_) => {}
        }
    }
    assert!(!socket.is_terminated());
    Ok(())
}

/// A loop that never receives.
async fn feed(mut socket: WebSocket, app: App) -> Result<(), Error> {
    let mut events = app.events.subscribe();
    while let Ok(event) = events.recv().await {
        for message in app.answer(&event)? {
            let is_last = matches!(message, Message::Close(_));
            socket.send(message).await?;
            if is_last {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// Combinators over a stream of results, whose outcome says whether the upload was complete.
async fn tunnel(socket: WebSocket, app: App) -> Result<(), Error> {
    let (sink, stream) = socket.split();
    let upstream = |message| match message {
        Message::Text(data) => future::ready(app.answer(&data).map(|answers| Some(stream::iter(answers).map(Ok)))),
        _ => future::ok(None),
    };
    stream.map(|item| app.note(item)).try_filter_map(upstream).try_flatten().forward(sink).await
}

/// A task forwards a channel to the sink. The callback sends Pings through it, and counts the Pongs.
async fn pongs(socket: WebSocket, app: App) -> Result<(), Error> {
    let (mut sink, mut stream) = socket.split();
    let (output, mut queued) = mpsc::channel(1);
    tokio::spawn(async move {
        while let Some(message) = queued.recv().await {
            let _ = sink.send(message).await;
        }
    });
    for number in 0..3 {
        output.send(Message::Ping(vec![number].into())).await.map_err(Error::new)?;
    }
    let mut count = 0;
    while let Some(item) = stream.next().await {
        match app.note(item)? {
            Message::Pong(_) => count += 1,
            Message::Text(text) => {
                app.log(format!("{count} Pongs so far"));
                for answer in app.answer(&text)? {
                    output.send(answer).await.map_err(Error::new)?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}
