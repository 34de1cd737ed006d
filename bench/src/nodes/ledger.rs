//! The node of the benchmark `saves`: a room with the default options, whose save takes a fixed time.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use wingbeat::prelude::*;
use wingbeat::rooms::{Member, Room, RoomChannel, RoomContext, RoomError, RoomOptions, WithRoom};

use super::rates::Failure;

pub(super) const TOPIC: &str = "ledger";

/// How many changes each caller has made. The file holds this as JSON.
pub(super) type Counts = BTreeMap<usize, u64>;

/// The options of a node.
#[derive(clap::Args, Debug)]
pub struct LedgerOptions {
    /// The file in which the room is saved.
    #[arg(long)]
    file: PathBuf,
    /// How long a save waits before it writes the file, in milliseconds.
    #[arg(long)]
    save_ms: u64,
    /// The URL of the broker, if there are several nodes.
    #[arg(long)]
    broker: Option<String>,
}

struct Ledger(Counts);

#[derive(Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
enum Change {
    Add { caller: usize },
}

impl Room for Ledger {
    type State = LedgerOptions;
    type In = Change;

    async fn load(_: &Topic, _: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        Ok(Self(Counts::new()))
    }

    async fn handle_call(&mut self, change: Change, _: Option<&Member>, _: &mut RoomContext<Self>) -> Outcome {
        let Change::Add { caller } = change;
        let count = self.0.entry(caller).or_default();
        *count += 1;
        Outcome::ok(json!({ "count": *count }))
    }

    async fn save(&mut self, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
        let json = serde_json::to_vec(&self.0)?;
        let file = cx.state().file.clone();
        let delay = Duration::from_millis(cx.state().save_ms);
        // A timer of tokio would add up to a millisecond to the delay.
        let write = move || {
            std::thread::sleep(delay);
            let next = file.with_extension("next");
            fs::write(&next, json)?;
            fs::rename(next, file)
        };
        Ok(tokio::task::spawn_blocking(write).await??)
    }
}

struct Anyone;

impl Socket for Anyone {
    type State = LedgerOptions;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<RoomChannel<Self, Ledger>>(TOPIC);
    }

    async fn connect(_: &Params, _: &ConnectInfo<LedgerOptions>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

/// Prints the node's address, and serves until the process is killed.
///
/// # Errors
/// The node cannot start.
pub async fn serve(options: LedgerOptions) -> Result<(), Failure> {
    let config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    let config = config.with_secret_key_base("the secret of a benchmark, long enough");
    let broker = options.broker.clone();
    let endpoint = Endpoint::new(config).with_state(options).with_room::<Ledger>(TOPIC, RoomOptions::new());
    let running = wingbeat::with_broker(endpoint.socket::<Anyone>("/socket"), broker.as_deref())?.start(not_found())?;
    println!("listening on {}", running.local_addr());
    std::future::pending().await
}
