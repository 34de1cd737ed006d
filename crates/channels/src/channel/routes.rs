//! Adds channels to the routes of a socket. These methods are here so that the folder `socket` knows no channel.

use std::any::Any;

use super::Channel;
use super::actor::Activation;
use super::joined::{JoinRequest, join};
use crate::socket::{Route, RouteOptions, Routes, Socket};

/// Begins the `join` of a channel.
pub(crate) type JoinChannel = fn(JoinRequest<'_>) -> Activation;

impl<S: Socket> Routes<S> {
    /// Serves the topics that match `pattern` with the channel `C`. A pattern is an exact topic, or a prefix such as
    /// `chat:*`. The first pattern that matches wins.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example<S: Socket, ChatChannel: Channel<Socket = S>>(routes: &mut Routes<S>) {
    /// routes.channel::<ChatChannel>("chat:*").with_rate_limit(Rate::per_second(20));
    /// # }
    /// ```
    ///
    /// # Panics
    /// If `pattern` has a `*` anywhere but at its end. This happens while the endpoint is built.
    #[track_caller]
    pub fn channel<C: Channel<Socket = S>>(&mut self, pattern: &str) -> &mut RouteOptions {
        self.add::<C>(pattern, None)
    }

    /// As [`channel`](Self::channel), with a value that [`Context::assigns`](crate::Context::assigns) returns in all
    /// channels of this route, for example to distinguish two routes of the same channel.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example<S: Socket, Chat: Channel<Socket = S>>(routes: &mut Routes<S>, cx: &Context<Chat>) {
    /// struct ReadOnly;
    ///
    /// routes.channel::<Chat>("chat:*");
    /// routes.channel_with::<Chat>("archive:*", ReadOnly);
    ///
    /// // In a callback of `Chat`:
    /// let may_write = cx.assigns::<ReadOnly>().is_none();
    /// # }
    /// ```
    ///
    /// # Panics
    /// As [`channel`](Self::channel).
    #[track_caller]
    pub fn channel_with<C: Channel<Socket = S>>(
        &mut self,
        pattern: &str,
        assigns: impl Any + Send + Sync,
    ) -> &mut RouteOptions {
        self.add::<C>(pattern, Some(Box::new(assigns)))
    }

    #[track_caller]
    fn add<C: Channel>(&mut self, pattern: &str, assigns: Option<Box<dyn Any + Send + Sync>>) -> &mut RouteOptions {
        let join: JoinChannel = join::<C>;
        self.table.add(pattern, Box::new(join), !C::INTERCEPT.is_empty(), assigns)
    }
}

impl Route {
    pub(crate) fn join_function(&self) -> JoinChannel {
        *self.join.downcast_ref().expect("only `Routes::add` creates a route")
    }
}
