//! The channel of one inspector page: answers its requests, and sends new rows when there are any.
//! `src/ui/protocol.d.ts` describes the answers.

mod files;
#[cfg(test)]
mod tests;

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::{Mutex, OwnedMutexGuard, oneshot};
use tokio::time::{Instant, timeout_at};
use wingbeat_channels::pubsub::TopicCount;
use wingbeat_channels::{Channel, Context, Joined, Level, Outcome, Payload, Refusal, Reply, SocketRef, Topic};

use self::files::FileTransfers;
use super::request::InspectorRequest;
use super::request_handler::{PageError, RequestHandler};
use super::socket::InspectorSocket;
use super::{PageContext, RecordingSource, json};
use crate::query::Query;
use crate::view::Watcher;

/// How long the page's request for new rows of its frame list waits if there are none. This is shorter than the
/// client's timeout for a reply.
const MAX_WAIT: Duration = Duration::from_secs(5);
/// How long to wait for more frames after a new one was recorded, so that one reply to the page carries many of them.
const COLLECT_TIME: Duration = Duration::from_millis(20);
/// The most rows in one reply, so that it fits into the output limit of a connection.
const MAX_ROWS: usize = 1_000;

/// The channel of one inspector page. Work on the recording is slow, so it runs on a blocking thread, where it does not
/// delay the worker's other connections.
pub(super) struct InspectorChannel<A> {
    handler: Arc<parking_lot::Mutex<RequestHandler>>,
    files: Arc<parking_lot::Mutex<FileTransfers>>,
    watching: Arc<Mutex<Watcher>>,
    /// Dropping this sender ends the pending request for rows, which is needed when the filter changes.
    replaced: Option<oneshot::Sender<()>>,
    _state: PhantomData<fn() -> A>,
}

type Cx<A> = Context<InspectorChannel<A>>;

impl<A: Send + Sync + 'static> Channel for InspectorChannel<A> {
    type Socket = InspectorSocket<A>;
    type In = InspectorRequest;

    const LOG_JOIN: Option<Level> = None;
    const LOG_HANDLE_IN: Option<Level> = None;

    async fn join(_: &Topic, _: Payload, cx: &mut Cx<A>) -> Result<Joined<Self>, Refusal> {
        let context = cx.socket().context.clone();
        let welcome = welcome(&context);
        let watching = Watcher::new(&context.recorder, Query::default(), None);
        let channel = Self {
            files: Arc::new(parking_lot::Mutex::new(FileTransfers::new(context.recorder.clone()))),
            handler: Arc::new(parking_lot::Mutex::new(RequestHandler::new(context))),
            watching: Arc::new(Mutex::new(watching)),
            replaced: None,
            _state: PhantomData,
        };
        Ok(Joined::with(channel, welcome))
    }

    async fn handle_in(&mut self, request: InspectorRequest, cx: &mut Cx<A>) -> Outcome {
        let answer = match request {
            InspectorRequest::Next { max } => {
                self.reply_with_rows(max.min(MAX_ROWS), cx.socket_ref());
                return Outcome::NoReply;
            }
            InspectorRequest::Export(request) => return self.transfer(cx, move |files| files.export(&request)),
            InspectorRequest::Import(piece) => return self.transfer(cx, move |files| files.import(piece)),
            InspectorRequest::Watch { query, connection } => match Query::parse(&query) {
                Ok(query) => {
                    let watcher = Watcher::new(&cx.socket().context.recorder, query, connection);
                    self.watching = Arc::new(Mutex::new(watcher));
                    self.replaced = None;
                    Ok(json!({}))
                }
                Err(error) => return Outcome::error(json!({ "message": error.to_string(), "at": error.at })),
            },
            InspectorRequest::Kick { connection, topic } => self.kick(connection, Some(&topic), cx),
            InspectorRequest::Disconnect { connection } => self.kick(connection, None, cx),
            request => {
                if matches!(request, InspectorRequest::Connections {})
                    && let Some(tap) = &cx.socket().context.tap
                {
                    tap.refresh(cx.endpoint()).await;
                }
                let node_data = NodeData::of(&request, cx).await;
                let handler = self.handler.clone();
                let answer = on_blocking_thread(move || handler.lock().answer(request)).await;
                answer.map(|answer| node_data.add_to(answer))
            }
        };
        match answer {
            Ok(answer) => Outcome::ok(answer),
            Err(failure) => Outcome::error(json!({ "message": failure.to_string() })),
        }
    }
}

/// Data about the server's nodes that the recording does not have. The channel adds it to its reply to the page.
enum NodeData {
    /// No data.
    None,
    /// The name of this node.
    Name(String),
    /// The number of members of each topic on all nodes.
    Topics(Vec<TopicCount>),
}

impl NodeData {
    async fn of<A: Send + Sync + 'static>(request: &InspectorRequest, cx: &Cx<A>) -> Self {
        match (&cx.socket().context.source, request) {
            (RecordingSource::Server, InspectorRequest::Connection { .. }) => {
                Self::Name(cx.endpoint().node_name().to_owned())
            }
            (RecordingSource::Server, InspectorRequest::Topics {}) => {
                Self::Topics(cx.endpoint().list_all_nodes().await)
            }
            _ => Self::None,
        }
    }

    fn add_to(self, mut answer: Value) -> Value {
        match self {
            Self::None => {}
            Self::Name(name) => answer["node"] = name.into(),
            Self::Topics(counts) => {
                for topic in answer["topics"].as_array_mut().into_iter().flatten() {
                    let count = counts.iter().find(|count| topic["topic"] == *count.topic.as_str());
                    topic["everywhere"] = count.map_or(0, |count| count.members).into();
                }
            }
        }
        answer
    }
}

impl<A: Send + Sync + 'static> InspectorChannel<A> {
    /// Waits in a task until there are new rows, and replies with at most `max` of them.
    fn reply_with_rows(&mut self, max: usize, asker: SocketRef) {
        let nothing = || json!({ "rows": [], "missed": 0 });
        let Ok(watcher) = self.watching.clone().try_lock_owned() else {
            // An earlier request already waits for the next rows, so this request gets an empty reply.
            let _ = asker.reply(Reply::ok(nothing()));
            return;
        };
        let (replaced, is_replaced) = oneshot::channel();
        self.replaced = Some(replaced);
        tokio::spawn(async move {
            let answer = tokio::select! {
                answer = rows(watcher, max) => answer,
                _ = is_replaced => nothing(),
            };
            if let Err(error) = asker.reply(Reply::ok(answer)) {
                tracing::debug!(%error, "cannot send rows to the page");
            }
        });
    }

    /// Works on a file in a task, and replies from there. A large file can take longer than the page waits for its
    /// other requests, so they must not queue behind it.
    fn transfer(
        &self,
        cx: &mut Cx<A>,
        work: impl FnOnce(&mut FileTransfers) -> Result<Value, PageError> + Send + 'static,
    ) -> Outcome {
        let files = self.files.clone();
        let asker = cx.socket_ref();
        tokio::spawn(async move {
            let reply = match on_blocking_thread(move || work(&mut files.lock())).await {
                Ok(answer) => Reply::ok(answer),
                Err(failure) => Reply::error(json!({ "message": failure.to_string() })),
            };
            if let Err(error) = asker.reply(reply) {
                tracing::debug!(%error, "cannot reply to the page's export or import");
            }
        });
        Outcome::NoReply
    }

    /// Ends a client's channel, or all its connections.
    fn kick(&self, connection: u64, topic: Option<&str>, cx: &Cx<A>) -> Result<Value, PageError> {
        let context = &cx.socket().context;
        let known =
            context.recorder.connection(connection).ok_or_else(|| PageError::new("there is no such connection"))?;
        let RecordingSource::Server = context.source else {
            return Err(PageError::new("only the inspector of a server can do this"));
        };
        let Some(id) = &known.socket_id else {
            return Err(PageError::new("this client has no socket id, so only this connection can be closed"));
        };
        let done = match topic {
            Some(topic) => cx.endpoint().kick(id, topic),
            None => cx.endpoint().disconnect(id),
        };
        done.map(|()| json!({})).map_err(PageError::new)
    }
}

async fn on_blocking_thread(
    work: impl FnOnce() -> Result<Value, PageError> + Send + 'static,
) -> Result<Value, PageError> {
    let answer = tokio::task::spawn_blocking(work).await;
    answer.unwrap_or_else(|_| Err(PageError::new("the inspector failed; see its log")))
}

async fn rows(mut watcher: OwnedMutexGuard<Watcher>, max: usize) -> Value {
    let until = Instant::now() + MAX_WAIT;
    loop {
        let taken = tokio::task::spawn_blocking(move || {
            let rows = watcher.take(max);
            (watcher, rows)
        });
        let Ok((taken, rows)) = taken.await else { return json!({ "rows": [], "missed": 0 }) };
        watcher = taken;
        if !rows.is_empty() || Instant::now() >= until {
            return json!({ "rows": rows, "missed": watcher.missed() });
        }
        if timeout_at(until, watcher.ready()).await.is_ok() {
            tokio::time::sleep(COLLECT_TIME).await;
        }
    }
}

fn welcome(context: &PageContext) -> Value {
    let (source, is_proxy) = match context.source {
        RecordingSource::Server => ("server", false),
        RecordingSource::Proxy(_) => ("proxy", true),
        RecordingSource::File => ("file", false),
    };
    let is_live = source != "file";
    json!({
        "title": context.title,
        "source": source,
        "keys": json::keys(),
        "can": {
            "toClient": is_live,
            "toServer": is_proxy,
            "close": is_live,
            "kick": source == "server",
            "faults": is_proxy,
        },
    })
}
