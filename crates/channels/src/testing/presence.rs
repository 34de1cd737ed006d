//! The presences of a topic, as a client sees them.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::time::timeout;
use wingbeat_phoenix::Payload;

use super::channel::TestChannel;
use super::socket::TestSocket;
use crate::presence::{PRESENCE_DIFF, PRESENCE_STATE, Presences};

/// How long [`TestPresence::wait_for`] waits.
const WITHIN: Duration = Duration::from_secs(5);

/// A topic's presence list, as one test client sees it.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::*;
/// # use wingbeat_channels::testing::{TestPresence, connect};
/// # #[derive(Default)]
/// # struct UserSocket;
/// # impl Socket for UserSocket {
/// #     type State = ();
/// #     fn channels(routes: &mut Routes<Self>) { routes.channel::<ChatChannel>("chat:*"); }
/// #     async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> { Ok(Self) }
/// # }
/// # struct ChatChannel;
/// # impl Channel for ChatChannel {
/// #     type Socket = UserSocket;
/// #     type In = RawEvent;
/// #     async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
/// #         cx.join_presence("alice", json!({ "status": "online" })).await?;
/// #         Ok(Self.into())
/// #     }
/// # }
/// # async fn test() {
/// let socket = connect::<UserSocket>(json!({})).await.expect("let in");
/// let (_, channel) = socket.join("chat:lobby", json!({})).await.expect("admitted");
/// let mut present = TestPresence::new(&channel);
/// present.wait_for("alice is there", |present| present.keys().eq(["alice"])).await;
/// assert_eq!(present.metas("alice")[0]["status"], "online");
/// # }
/// # tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap().block_on(test());
/// ```
///
/// It merges `presence_state` and the diffs with the same algorithm as the browser client and the `phoenix` npm
/// package.
#[derive(Debug)]
pub struct TestPresence {
    channel: TestChannel,
    state: BTreeMap<String, Vec<Value>>,
    /// The diffs that came before the first `presence_state`; `None` once that has come.
    waiting: Option<Vec<ReceivedDiff>>,
}

#[derive(Debug, Deserialize)]
struct ReceivedDiff {
    joins: BTreeMap<String, ReceivedMetas>,
    leaves: BTreeMap<String, ReceivedMetas>,
}

#[derive(Debug, Deserialize)]
struct ReceivedMetas {
    metas: Vec<Map<String, Value>>,
}

impl TestPresence {
    /// Starts following the presence list of `channel`.
    ///
    /// This consumes the channel's `presence_state` and `presence_diff` events, so don't check for them with other
    /// assertions.
    pub fn new(channel: &TestChannel) -> Self {
        Self { channel: channel.clone(), state: BTreeMap::new(), waiting: Some(Vec::new()) }
    }

    /// Returns the keys, sorted.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.state.keys().map(String::as_str)
    }

    /// Returns the metas of a key.
    pub fn metas(&self, key: &str) -> &[Value] {
        self.state.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns whether the client has received a `presence_state` event.
    pub fn is_synced(&self) -> bool {
        self.waiting.is_none()
    }

    /// Returns the sorted refs of all metas, by key.
    ///
    /// To check that the client is in sync, compare this with the result of [`refs_of`](Self::refs_of).
    pub fn refs(&self) -> BTreeMap<String, Vec<String>> {
        let of = |metas: &Vec<Value>| sorted(metas.iter().map(|meta| meta["phx_ref"].as_str().unwrap_or_default()));
        self.state.iter().map(|(key, metas)| (key.clone(), of(metas))).collect()
    }

    /// Returns the refs in a server-side list, in the same form as [`refs`](Self::refs).
    pub fn refs_of(presences: &Presences) -> BTreeMap<String, Vec<String>> {
        let of =
            |listed: &crate::presence::Listed| sorted(listed.metas().iter().map(|meta| meta.phx_ref().to_string()));
        presences.iter().map(|listed| (listed.key().to_owned(), of(listed))).collect()
    }

    /// Applies presence updates until `is_so` returns `true`.
    ///
    /// # Panics
    /// Panics if that takes more than 5 s, or if the connection closes first. The panic message starts with `what`.
    pub async fn wait_for(&mut self, what: &str, is_so: impl Fn(&Self) -> bool) {
        let waiting = async {
            while !is_so(self) {
                let Some((event, payload)) = self.take().await else { return false };
                self.apply(&event, &payload);
            }
            true
        };
        let is_met = timeout(WITHIN, waiting).await.unwrap_or_default();
        assert!(is_met, "{what}: not within {WITHIN:?}; present are {:?}", self.state);
    }

    /// Applies every presence update that the server has sent so far.
    ///
    /// # Panics
    /// Panics if the connection closes first.
    pub async fn settle(&mut self) {
        let socket = TestSocket(Rc::clone(&self.channel.client));
        socket.heartbeat().await;
        while let Ok(Some((event, payload))) = timeout(Duration::ZERO, self.take()).await {
            self.apply(&event, &payload);
        }
    }

    async fn take(&self) -> Option<(String, Payload)> {
        let topic = self.channel.topic();
        let is_ours = |event: &str| event == PRESENCE_STATE || event == PRESENCE_DIFF;
        let frame = self.channel.client.take(|frame| frame.topic == topic.as_str() && is_ours(&frame.event)).await?;
        Some((frame.event, frame.payload))
    }

    fn apply(&mut self, event: &str, payload: &Payload) {
        if event == PRESENCE_STATE {
            return self.handle_state(payload);
        }
        let diff = payload.parse().expect("a presence_diff");
        match &mut self.waiting {
            Some(waiting) => waiting.push(diff),
            None => self.handle_diff(diff),
        }
    }

    fn handle_state(&mut self, payload: &Payload) {
        let listed: BTreeMap<String, ReceivedMetas> = payload.parse().expect("a presence_state");
        self.state = listed.into_iter().map(|(key, listed)| (key, listed.into_values())).collect();
        for diff in self.waiting.take().into_iter().flatten() {
            self.handle_diff(diff);
        }
    }

    /// Applies the joins first, with new metas after the existing ones, then the leaves.
    fn handle_diff(&mut self, diff: ReceivedDiff) {
        for (key, joined) in diff.joins {
            let metas = self.state.entry(key).or_default();
            let joined = joined.into_values();
            metas.retain(|meta| !joined.iter().any(|new| new["phx_ref"] == meta["phx_ref"]));
            metas.extend(joined);
        }
        for (key, left) in diff.leaves {
            let Some(metas) = self.state.get_mut(&key) else { continue };
            metas.retain(|meta| !left.metas.iter().any(|gone| gone["phx_ref"] == meta["phx_ref"]));
            if metas.is_empty() {
                self.state.remove(&key);
            }
        }
    }
}

impl ReceivedMetas {
    fn into_values(self) -> Vec<Value> {
        self.metas.into_iter().map(Value::Object).collect()
    }
}

fn sorted(refs: impl Iterator<Item = impl Into<String>>) -> Vec<String> {
    let mut refs: Vec<String> = refs.map(Into::into).collect();
    refs.sort_unstable();
    refs
}
