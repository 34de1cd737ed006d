//! Adds channels to the routes of a socket. These methods are here so that the folder `socket` knows no channel.

use std::any::Any;

use super::Channel;
use super::actor::Activation;
use super::joined::{JoinRequest, join};
use crate::socket::{Route, RouteOptions, Routes, Socket};

/// Begins the `join` of a channel.
pub(crate) type JoinChannel = fn(JoinRequest<'_>) -> Activation;

impl<S: Socket> Routes<S> {
    /// Adds a route that serves the topics matching `pattern` with the channel type `C`.
    ///
    /// ```
    /// # use wingbeat_channels::*;
    /// # fn example<S: Socket, ChatChannel: Channel<Socket = S>>(routes: &mut Routes<S>) {
    /// routes.channel::<ChatChannel>("chat:*").with_rate_limit(Rate::per_second(20));
    /// # }
    /// ```
    ///
    /// A pattern is either an exact topic or a prefix followed by `*`, such as `chat:*`. The first matching route wins.
    ///
    /// # Panics
    /// Panics while the endpoint is being built if `pattern` contains a `*` anywhere but at the end.
    #[track_caller]
    pub fn channel<C: Channel<Socket = S>>(&mut self, pattern: &str) -> &mut RouteOptions {
        self.add::<C>(pattern, None)
    }

    /// Like [`channel`](Self::channel), but attaches a value to the route.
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
    /// The route's channels can read the value with [`Context::assigns`](crate::Context::assigns). Use it to tell apart
    /// two routes that share a channel type, for example.
    ///
    /// # Panics
    /// Panics in the same cases as [`channel`](Self::channel).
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
