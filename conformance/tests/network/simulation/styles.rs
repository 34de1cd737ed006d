//! The ways to write an application, for the server and for the client.

use futures_util::{Sink, SinkExt, Stream, StreamExt};
use tokio::time::Instant;
use wingbeat_client::callback::{self, ClientContext, Disconnected, Next, Reason, Target};
use wingbeat_client::{ClientSendError, CloseCode, Message, OwnedMessage, WebSocketEnd};
use wingbeat_transport::{Closed, Context, Handler, Info};

use super::application::{Action, Application};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Style {
    Callbacks,
    /// One loop that sends and receives.
    #[default]
    Loop,
    /// A loop that only sends. It receives only after its last action.
    Sender,
    /// One task for each direction. It can close only with 1000.
    Split,
}

/// What the sockets of the server and of the client have in common.
pub(super) trait Socket:
    Stream<Item = OwnedMessage> + Sink<OwnedMessage> + Unpin + Send + Sized + 'static
{
    type End: Clone + Send + Sync;

    async fn receive(&mut self) -> Option<OwnedMessage>;
    async fn transmit(&mut self, message: Message<'_>) -> Result<(), Self::Error>;
    fn begin_close(&mut self, code: CloseCode);
    async fn end(&mut self) -> Self::End;
}

macro_rules! impl_socket {
    ($socket:ty, $end:ty) => {
        impl Socket for $socket {
            type End = $end;

            async fn receive(&mut self) -> Option<OwnedMessage> {
                self.recv().await
            }

            async fn transmit(&mut self, message: Message<'_>) -> Result<(), Self::Error> {
                Self::send(self, message).await
            }

            fn begin_close(&mut self, code: CloseCode) {
                Self::close(self, code, "");
            }

            async fn end(&mut self) -> $end {
                self.closed().await.clone()
            }
        }
    };
}

impl_socket!(wingbeat_transport::WebSocket, Closed);
impl_socket!(wingbeat_client::WebSocket, WebSocketEnd);

/// Runs an application in any style but callbacks.
pub(super) async fn run_loop<S: Socket>(mut socket: S, app: Application<S::End>) {
    if app.script.style == Style::Split {
        return run_split(socket, app).await;
    }
    let mut next = 0;
    let mut can_send = true;
    loop {
        let only_sends = app.script.style == Style::Sender && can_send && app.action(next).is_some();
        // Input goes first, but must not delay a close.
        let must_close = matches!(app.action(next), Some((due, Action::Close(_))) if can_send && due <= Instant::now());
        tokio::select! {
            biased;
            message = socket.receive(), if !only_sends && !must_close => {
                let Some(message) = message else { break };
                app.wait_until(app.note_message(message.as_message())).await;
                if app.script.answers {
                    app.note_send(socket.transmit(app.message().as_message()).await);
                }
            }
            Some(action) = app.take_action(&mut next), if can_send => match action {
                Action::Send => can_send = app.note_send(socket.transmit(app.message().as_message()).await),
                Action::Close(_) if app.script.drops => return app.note_close(),
                Action::Close(code) => {
                    app.note_close();
                    socket.begin_close(code);
                }
            },
        }
    }
    app.note_end(socket.end().await);
}

async fn run_split<S: Socket>(socket: S, app: Application<S::End>) {
    let (mut sink, mut stream) = socket.split();
    let receiver = app.clone();
    let receiving = tokio::spawn(async move {
        while let Some(message) = stream.next().await {
            receiver.wait_until(receiver.note_message(message.as_message())).await;
        }
        stream
    });
    let mut next = 0;
    while let Some(action) = app.take_action(&mut next).await {
        if let Action::Close(_) = action {
            app.note_close();
            let _ = sink.close().await;
        } else if !app.note_send(sink.send(app.message()).await) {
            break;
        }
    }
    let Ok(stream) = receiving.await else { return };
    app.note_end(stream.reunite(sink).expect("two halves").end().await);
}

/// The server's callbacks. They send while the connection is not congested, and pause it while they work.
pub(super) struct ServerCallbacks {
    app: Application<Closed>,
    next: u32,
}

enum Alarm {
    Act,
    Resume,
}

impl ServerCallbacks {
    pub(super) fn new(app: Application<Closed>) -> Self {
        Self { app, next: 0 }
    }

    fn act(&mut self, cx: &mut Context<'_>) {
        while let Some((due, action)) = self.app.action(self.next).filter(|_| cx.is_open()) {
            match action {
                _ if due > Instant::now() => return self.set_alarm(due, Alarm::Act, cx),
                Action::Send if cx.is_congested() => return,
                Action::Send => _ = self.app.note_send(cx.send(self.app.message().as_message())),
                Action::Close(code) => {
                    self.app.note_close();
                    cx.close(code, "");
                }
            }
            self.next += 1;
        }
    }

    fn set_alarm(&self, time: Instant, alarm: Alarm, cx: &Context<'_>) {
        let app = self.app.clone();
        let connection = cx.handle();
        tokio::spawn(async move {
            app.wait_until(time).await;
            connection.info(alarm)
        });
    }
}

impl Handler for ServerCallbacks {
    fn handle_open(&mut self, cx: &mut Context<'_>) {
        self.act(cx);
    }

    fn handle_message(&mut self, message: Message<'_>, cx: &mut Context<'_>) {
        let done = self.app.note_message(message);
        if self.app.script.answers {
            self.app.note_send(cx.send(self.app.message().as_message()));
        }
        if done > Instant::now() {
            cx.pause();
            self.set_alarm(done, Alarm::Resume, cx);
        }
    }

    fn handle_info(&mut self, info: Info, cx: &mut Context<'_>) {
        match *info.downcast().expect("an alarm") {
            Alarm::Act => self.act(cx),
            Alarm::Resume => cx.resume(),
        }
    }

    fn handle_drained(&mut self, cx: &mut Context<'_>) {
        self.act(cx);
    }

    fn handle_close(&mut self, closed: Closed, _: &mut Context<'_>) {
        self.app.note_end(closed);
    }
}

/// Runs the callback client, and gives it an info for each message that it shall send.
pub(super) async fn run_callbacks(client: callback::Handle<()>, app: Application<WebSocketEnd>) {
    let mut next = 0;
    while let Some(action) = app.take_action(&mut next).await {
        if let Action::Close(code) = action {
            app.note_close();
            client.close(code, "");
        } else {
            assert_ne!(client.info(()), Err(ClientSendError::Full), "no script has more messages than the queue");
        }
    }
    client.ended().await;
}

impl callback::Client for Application<WebSocketEnd> {
    type Info = ();

    fn handle_message(&mut self, message: Message<'_>, cx: &mut ClientContext<'_>) {
        self.note_message(message);
        if self.script.answers {
            self.handle_info((), cx);
        }
    }

    fn handle_info(&mut self, (): (), cx: &mut ClientContext<'_>) {
        self.note_send(cx.send(self.message().as_message()));
    }

    async fn handle_disconnect(&mut self, disconnected: &Disconnected, _: &mut Target) -> Next {
        if let Reason::Closed(end) = &disconnected.reason {
            self.note_end(end.clone());
        }
        Next::Stop
    }
}
