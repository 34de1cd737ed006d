//! A channel's events as a stream, for code that awaits events instead of using callbacks.
//!
//! The stream's position in the history follows the last event that the application has taken, and not the last event
//! that has arrived. An application that stores the position and continues there after a restart would otherwise miss
//! the queued events.

use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::Stream;
use wingbeat_phoenix::{FromEvent, Name, RawEvent, events};

use crate::channel::Channel;
use crate::listeners::ChannelListener;
use crate::queue::{EventError, EventStreamQueue, QueueWriter};

/// The event with which a server reports the messages that it has dropped for a slow client.
const DROPPED: &str = "wingbeat_dropped";

/// A stream of a channel's events, parsed as `T`. Create one with [`Channel::events`].
///
/// The stream keeps its channel joined.
///
/// # Backpressure
/// The stream queues up to 16,384 events or 20 MiB. When the queue is full, the socket stops reading until you have
/// taken 256 events or 320 KiB. This pauses every channel on the socket, but a reader that keeps up loses nothing.
///
/// The socket waits for at most 2 s. After that, it resumes reading and doesn't wait for this stream again until you
/// have emptied the queue. In the meantime, the full queue drops its oldest events, and the next `recv` returns
/// [`EventError::Lagged`] with the number of dropped events.
///
/// A browser can't pause a WebSocket, so in a browser, a full queue drops events immediately.
pub struct Events<T = RawEvent> {
    queue: Arc<EventStreamQueue>,
    channel: Channel,
    of: PhantomData<fn() -> T>,
}

impl Channel {
    /// Returns a stream of all events that arrive from now on. `T` is an enum that serde reads from
    /// `{"event": .., "payload": ..}`, or [`RawEvent`]. The stream skips the protocol's own events, such as
    /// `presence_diff`, unless `T` can read them.
    ///
    /// ```
    /// # use wingbeat_channels_client::*;
    /// # async fn example(channel: Channel) -> Result<(), Box<dyn std::error::Error>> {
    /// #[derive(serde::Deserialize)]
    /// #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
    /// enum ChatEvent {
    ///     Said { text: String },
    /// }
    ///
    /// let mut events = channel.events::<ChatEvent>(); // before the join, to miss no event
    /// channel.join().await?;
    /// while let Some(event) = events.recv().await {
    ///     match event {
    ///         Ok(ChatEvent::Said { text }) => println!("{text}"),
    ///         Err(error) => eprintln!("{error}"),
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// Any other event that doesn't fit `T` yields [`EventError::Payload`], and the stream continues. To ignore such
    /// events, add an empty match arm for that error.
    #[must_use]
    pub fn events<T: FromEvent>(&self) -> Events<T> {
        let queue = Arc::new(EventStreamQueue::default());
        self.add_listener(ChannelListener::Queue(QueueWriter(queue.clone())));
        Events { queue, channel: self.clone(), of: PhantomData }
    }
}

impl<T: FromEvent> Events<T> {
    /// Returns the next event, or `None` when the channel is closed. This method is cancel-safe: dropping the future
    /// loses no event.
    ///
    /// # Errors
    /// Returns an error if events were dropped or missed, or this one cannot be read as `T`. The next call continues
    /// with the next event.
    pub async fn recv(&mut self) -> Option<Result<T, EventError>> {
        poll_fn(|cx| self.poll_recv(cx)).await
    }

    /// Returns the position in the topic's history after the last event that you received, for
    /// [`HistoryOptions::with_since`](crate::HistoryOptions::with_since). To catch up after your program restarts, save
    /// the position along with the data that you store from the events. Returns `None` if the channel has no history.
    #[must_use]
    pub fn position(&self) -> Option<String> {
        self.queue.position()
    }

    /// Like [`recv`](Self::recv), but for code that polls.
    pub fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<T, EventError>>> {
        while let Some(RawEvent { event, payload }) = std::task::ready!(self.queue.poll_next(cx)?) {
            match T::from_event(&Name::from(&*event), payload.borrow()) {
                Ok(read) => return Poll::Ready(Some(Ok(read))),
                Err(_) if event == DROPPED => {
                    tracing::warn!(
                        topic = self.channel.topic(),
                        "the server dropped messages that the client read too slowly"
                    );
                }
                Err(_) if events::is_reserved(&event) => {}
                Err(error) => return Poll::Ready(Some(Err(EventError::Payload { event, error }))),
            }
        }
        Poll::Ready(None)
    }
}

impl<T: FromEvent> Stream for Events<T> {
    type Item = Result<T, EventError>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.get_mut().poll_recv(cx)
    }
}

impl<T> Drop for Events<T> {
    fn drop(&mut self) {
        self.queue.abandon();
    }
}

impl<T> fmt::Debug for Events<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Events").finish_non_exhaustive()
    }
}
