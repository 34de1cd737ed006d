//! Crowds of slow clients that each have one job. A server with 1 GiB must let all of them finish.

use std::io::{self, Error};
use std::rc::Rc;
use std::time::Duration;

use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::all_at_once;
use super::messages::{self, NEWS_TOPIC, TOPIC};
use super::polling::PollingClient;
use super::tally::Failures;
use super::websocket::WebSocketClient;
use crate::load::phoenix::push_frame;
use crate::load::target::Target;

const PHOTO_BYTES_PER_SECOND: usize = 250_000;
/// About twice the time that the photos need if they always fill the server's budget.
const PHOTO_TIMEOUT: Duration = Duration::from_secs(200);
const NEWS_BYTES: usize = 400_000;
const NEWS_BYTES_PER_SECOND: usize = 30_000;
const NEWS_TIMEOUT: Duration = Duration::from_secs(60);

/// The behaviour of each client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crowd {
    /// Pushes a photo of 2 to 4 MB, and retries until it has arrived.
    Photos,
    /// Does the same in fragments, as Chromium does.
    FragmentedPhotos,
    /// Polls for one large broadcast, and then checks that its session still works.
    Pollers,
}

impl Crowd {
    /// All crowds, with their names.
    pub const ALL: [(&str, Self); 3] =
        [("photos", Self::Photos), ("photos in fragments", Self::FragmentedPhotos), ("pollers", Self::Pollers)];

    /// The size of the crowd.
    pub fn clients(self) -> usize {
        match self {
            Self::Photos | Self::FragmentedPhotos => 400,
            Self::Pollers => 200,
        }
    }

    /// Returns how many clients have finished.
    pub(super) async fn run(self, target: Target, failures: &Rc<Failures>) -> io::Result<usize> {
        let mut clients = JoinSet::new();
        match self {
            Self::Photos | Self::FragmentedPhotos => {
                let encode = if self == Self::Photos { messages::frame } else { messages::fragments };
                let photos: Vec<Rc<[u8]>> = (10..=20).map(|n| encode("store", n * 200_000).into()).collect();
                for photo in photos.iter().cycle().take(self.clients()) {
                    clients.spawn_local(timeout(PHOTO_TIMEOUT, send_photo(target, photo.clone(), failures.clone())));
                }
            }
            Self::Pollers => {
                let join = |_| PollingClient::join(target, NEWS_BYTES_PER_SECOND, NEWS_TOPIC);
                for client in all_at_once((0..self.clients()).map(join)).await? {
                    clients.spawn_local(timeout(NEWS_TIMEOUT, read_news(client)));
                }
                let share = json!({ "topic": NEWS_TOPIC, "bytes": NEWS_BYTES, "is_binary": false });
                let mut broadcaster = WebSocketClient::join(target, NEWS_BYTES_PER_SECOND, false).await?;
                broadcaster.ask(&push_frame(TOPIC, "share", &share), 1, || {}).await?;
            }
        }
        let results = clients.join_all().await.into_iter().map(|result| result?);
        Ok(results.filter_map(|result| result.inspect_err(|error| failures.count(error)).ok()).count())
    }
}

async fn send_photo(target: Target, photo: Rc<[u8]>, failures: Rc<Failures>) -> io::Result<()> {
    let join = || WebSocketClient::join(target, PHOTO_BYTES_PER_SECOND, false);
    failures.retry(async || join().await?.ask(&photo, 1, || {}).await).await;
    Ok(())
}

async fn read_news(mut client: PollingClient) -> io::Result<()> {
    let news = client.poll().await?;
    if news[4]["data"].as_str().map(str::len) != Some(NEWS_BYTES) {
        return Err(Error::other(format!(
            "expected a broadcast of {NEWS_BYTES} bytes, found {:.80}",
            news.to_string()
        )));
    }
    client.ask(json!(["1", "2", NEWS_TOPIC, "store", { "data": "" }]).to_string().as_bytes()).await
}
