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
use wingbeat_phoenix::{FromEvent, Name, RawEvent};

use crate::channel::Channel;
use crate::listeners::ChannelListener;
use crate::queue::{EventError, EventStreamQueue, QueueWriter};

/// A stream of a channel's events, parsed as `T`. See [`Channel::events`].
///
/// The stream queues up to 16,384 events and 20 MiB. When the queue is full, the whole socket stops reading until you
/// have taken 256 events or 320 KiB. So a reader that keeps up loses nothing.
///
/// The socket waits for at most 2 s. Then it continues to read, and does not wait for this stream again until you have
/// emptied the queue. Meanwhile the full queue drops its oldest events, and the next `recv` returns
/// [`EventError::Lagged`] with their number.
///
/// The WebSocket of a browser cannot stop reading, so there a full queue drops events at once.
///
/// The stream keeps its channel joined.
pub struct Events<T = RawEvent> {
    queue: Arc<EventStreamQueue>,
    _channel: Channel,
    of: PhantomData<fn() -> T>,
}

impl Channel {
    /// Returns a stream of all events that arrive from now on. `T` is an enum that serde reads from
    /// `{"event": .., "payload": ..}`, or [`RawEvent`].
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
    #[must_use]
    pub fn events<T: FromEvent>(&self) -> Events<T> {
        let queue = Arc::new(EventStreamQueue::default());
        self.add_listener(ChannelListener::Queue(QueueWriter(queue.clone())));
        Events { queue, _channel: self.clone(), of: PhantomData }
    }
}

impl<T: FromEvent> Events<T> {
    /// Returns the next event, or `None` when the channel is closed. Cancel-safe: dropping the future loses no event.
    ///
    /// # Errors
    /// Events were dropped or missed, or this one cannot be read as `T`. The next call continues with the next event.
    pub async fn recv(&mut self) -> Option<Result<T, EventError>> {
        poll_fn(|cx| self.poll_recv(cx)).await
    }

    /// Returns the position in the topic's history after the last event that you received, for
    /// [`HistoryOptions::since`](crate::HistoryOptions::since). Store it together with the results of the events, to
    /// continue there after a restart. `None` if the channel has no history.
    #[must_use]
    pub fn position(&self) -> Option<String> {
        self.queue.position()
    }

    /// The same as [`recv`](Self::recv), for code that polls.
    pub fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<T, EventError>>> {
        let next = std::task::ready!(self.queue.poll_next(cx));
        Poll::Ready(next.map(|next| {
            let RawEvent { event, payload } = next?;
            let read = T::from_event(&Name::from(&*event), payload.borrow());
            read.map_err(|error| EventError::Payload { event, error })
        }))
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
