//! Channels whose callbacks may fail: `?` works in them. [`TryChannel`] repeats every item of [`Channel`], so the two
//! change together.

use std::error::Error;

use tracing::Level;
use wingbeat_base::warn_throttled;
use wingbeat_phoenix::{FromEvent, Payload, PayloadError, Topic};

use super::outcome::Outcome;
use super::{Channel, Context, Joined};
use crate::delivery::{Delivery, Intercepted};
use crate::info::Info;
use crate::presence::TrackError;
use crate::reason::Reason;
use crate::refusal::Refusal;
use crate::socket::Socket;
use crate::token::TokenError;

/// A [`Channel`] whose callbacks return a `Result`, so you can use the `?` operator in them.
///
/// ```
/// # use wingbeat_channels::{Context, Joined, Outcome, Payload, Refusal, Socket, Topic, TryChannel};
/// # struct User;
/// # impl Socket for User {
/// #     type State = ();
/// #     fn channels(_: &mut wingbeat_channels::Routes<Self>) {}
/// #     async fn connect(_: &wingbeat_channels::Params, _: &wingbeat_channels::ConnectInfo<()>) -> Result<Self, Refusal> { Ok(Self) }
/// # }
/// # async fn load(_: u64) -> std::io::Result<String> { Ok(String::new()) }
/// struct Articles;
///
/// #[derive(serde::Deserialize)]
/// #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
/// enum Asked {
///     Read { id: u64 },
/// }
///
/// impl TryChannel for Articles {
///     type Socket = User;
///     type In = Asked;
///     type Error = Box<dyn std::error::Error + Send + Sync>;
///
///     async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Self::Error> {
///         Ok(Self.into())
///     }
///
///     async fn handle_in(&mut self, Asked::Read { id }: Asked, _: &mut Context<Self>) -> Result<Outcome, Self::Error> {
///         if id == 0 {
///             return Err(Refusal::reason("no such article").into());
///         }
///         Ok(Outcome::ok(load(id).await?))
///     }
/// }
/// ```
///
/// Implement either this trait or [`Channel`]. [`Routes::channel`](crate::Routes::channel) accepts both.
///
/// If a callback returns an error, the client receives an `error` reply, and the channel keeps running. The
/// [`Error`](Self::Error) type determines what the reply contains. With `Box<dyn Error + Send + Sync>`, which accepts
/// any error, the server chooses the reason in the reply as follows:
///
/// | error | reason |
/// |---|---|
/// | a [`Refusal`] | the reason in the `Refusal`, along with the rest of its payload |
/// | an error from `payload.parse()` | `invalid payload` |
/// | an error from `tokens().verify` | the error message, such as `token has expired` |
/// | an error from `join_presence` or `track` because the presence list is full | `too many presences` |
/// | any other error | `internal error`; the cause appears only in the server log |
// This is a separate trait, because `Channel::handle_in` cannot accept both an `Outcome` and a `Result`. If `Channel`
// declared a more general return type, every implementation that returns an `Outcome` would get the warning
// `refining_impl_trait`.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a channel",
    note = "a channel implements `Channel`, or `TryChannel` whose callbacks return a `Result`: it has a `Socket` type, an `In` type (a serde enum tagged `event`/`payload`, or `RawEvent`), and `join`"
)]
pub trait TryChannel: Sized + Send + 'static {
    /// See [`Channel::Socket`].
    type Socket: Socket;

    /// See [`Channel::In`].
    type In: FromEvent + Send;

    /// The error type that the callbacks return. Use [`Refusal`], `Box<dyn Error + Send + Sync>`, or a type of your own
    /// that converts into a [`Refusal`].
    type Error: Into<Refusal> + Send;

    /// See [`Channel::INTERCEPT`].
    const INTERCEPT: &'static [&'static str] = &[];

    /// See [`Channel::ASKS_TO_RENEW`].
    const ASKS_TO_RENEW: bool = false;

    /// See [`Channel::LOG_JOIN`].
    const LOG_JOIN: Option<Level> = Some(Level::INFO);

    /// See [`Channel::LOG_HANDLE_IN`].
    const LOG_HANDLE_IN: Option<Level> = Some(Level::DEBUG);

    /// Like [`Channel::join`], but rejects the join with your own error type.
    fn join(
        topic: &Topic,
        payload: Payload,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Result<Joined<Self>, Self::Error>> + Send;

    /// Like [`Channel::handle_in`], but can return an error, which the client receives as an `error` reply.
    fn handle_in(
        &mut self,
        event: Self::In,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Result<Outcome, Self::Error>> + Send {
        let _ = event;
        std::future::ready(Ok(cx.reject_unhandled_push()))
    }

    /// See [`Channel::handle_out`].
    fn handle_out(&mut self, broadcast: &Intercepted, cx: &mut Context<Self>) -> impl Future<Output = Delivery> + Send {
        let _ = (broadcast, cx);
        async { Delivery::Pass }
    }

    /// Like [`Channel::handle_info`], but can return an error. The server logs it, because there is no push to reply
    /// to.
    fn handle_info(
        &mut self,
        info: Info,
        cx: &mut Context<Self>,
    ) -> impl Future<Output = Result<Outcome, Self::Error>> + Send {
        let _ = info;
        warn_throttled!(
            socket_id = cx.socket_id().map(crate::telemetry::logged_id),
            topic = cx.topic().as_str(),
            "a channel without handle_info received a message; the message is dropped"
        );
        async { Ok(Outcome::NoReply) }
    }

    /// Like [`Channel::handle_timeout`], but can return an error, which the server logs.
    fn handle_timeout(&mut self, cx: &mut Context<Self>) -> impl Future<Output = Result<Outcome, Self::Error>> + Send {
        let _ = cx;
        async { Ok(Outcome::NoReply) }
    }

    /// See [`Channel::reauth`].
    fn reauth(&mut self, payload: Payload, cx: &mut Context<Self>) -> impl Future<Output = Result<(), Refusal>> + Send {
        let _ = (payload, cx);
        async { Err(Refusal::reason("reauth is not supported")) }
    }

    /// See [`Channel::handle_socket_renewal`].
    ///
    /// This callback can't return an error. A channel keeps running after an error, so its client would keep
    /// permissions that the renewal had taken away.
    fn handle_socket_renewal(&mut self, cx: &mut Context<Self>) -> impl Future<Output = Outcome> + Send {
        let _ = cx;
        async { Outcome::NoReply }
    }

    /// See [`Channel::terminate`].
    fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) -> impl Future<Output = ()> + Send {
        let _ = (reason, cx);
        async {}
    }
}

impl<C: TryChannel> Channel for C {
    type Socket = <C as TryChannel>::Socket;
    type In = <C as TryChannel>::In;

    const INTERCEPT: &'static [&'static str] = <C as TryChannel>::INTERCEPT;
    const ASKS_TO_RENEW: bool = <C as TryChannel>::ASKS_TO_RENEW;
    const LOG_JOIN: Option<Level> = <C as TryChannel>::LOG_JOIN;
    const LOG_HANDLE_IN: Option<Level> = <C as TryChannel>::LOG_HANDLE_IN;

    async fn join(topic: &Topic, payload: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        <C as TryChannel>::join(topic, payload, cx).await.map_err(Into::into)
    }

    async fn handle_in(&mut self, event: Self::In, cx: &mut Context<Self>) -> Outcome {
        <C as TryChannel>::handle_in(self, event, cx).await.unwrap_or_else(|error| {
            let refusal: Refusal = error.into();
            let _client = cx.client.name_in_log();
            refusal.log("handle_in", std::any::type_name::<C>(), Some(cx.topic().as_str()));
            cx.explain(refusal).into()
        })
    }

    async fn handle_out(&mut self, broadcast: &Intercepted, cx: &mut Context<Self>) -> Delivery {
        <C as TryChannel>::handle_out(self, broadcast, cx).await
    }

    async fn handle_info(&mut self, info: Info, cx: &mut Context<Self>) -> Outcome {
        let handled = <C as TryChannel>::handle_info(self, info, cx).await;
        unanswered("handle_info", handled, cx)
    }

    async fn handle_timeout(&mut self, cx: &mut Context<Self>) -> Outcome {
        let handled = <C as TryChannel>::handle_timeout(self, cx).await;
        unanswered("handle_timeout", handled, cx)
    }

    async fn handle_socket_renewal(&mut self, cx: &mut Context<Self>) -> Outcome {
        <C as TryChannel>::handle_socket_renewal(self, cx).await
    }

    async fn reauth(&mut self, payload: Payload, cx: &mut Context<Self>) -> Result<(), Refusal> {
        <C as TryChannel>::reauth(self, payload, cx).await
    }

    async fn terminate(&mut self, reason: Reason, cx: &mut Context<Self>) {
        <C as TryChannel>::terminate(self, reason, cx).await;
    }
}

/// The outcome of a callback that has no message to reply to. Logs the error, if there is one.
fn unanswered<C: Channel>(
    what: &'static str,
    handled: Result<Outcome, impl Into<Refusal>>,
    cx: &Context<C>,
) -> Outcome {
    handled.unwrap_or_else(|error| {
        let refusal: Refusal = error.into();
        let error = std::error::Error::source(&refusal).map_or_else(|| refusal.to_string(), ToString::to_string);
        let _client = cx.client.name_in_log();
        tracing::error!(of = std::any::type_name::<C>(), topic = cx.topic().as_str(), error, "{what} failed");
        Outcome::NoReply
    })
}

/// The conversion that `?` uses for errors of any type. A refusal stays as it is, and errors of payloads, tokens and
/// presences are converted as usual. All others become [`internal`](Refusal::internal).
impl From<Box<dyn Error + Send + Sync>> for Refusal {
    fn from(error: Box<dyn Error + Send + Sync>) -> Self {
        let error = match error.downcast::<Self>() {
            Ok(refusal) => return *refusal,
            Err(error) => error,
        };
        let error = match error.downcast::<PayloadError>() {
            Ok(error) => return (*error).into(),
            Err(error) => error,
        };
        let error = match error.downcast::<TrackError>() {
            Ok(error) => return (*error).into(),
            Err(error) => error,
        };
        match error.downcast::<TokenError>() {
            Ok(error) => (*error).into(),
            Err(error) => Self::internal(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use wingbeat_phoenix::RawEvent;

    use super::*;
    use crate::{ConnectInfo, Params, Routes};

    struct Anyone;

    impl Socket for Anyone {
        type State = ();

        fn channels(_: &mut Routes<Self>) {}

        async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
            Ok(Self)
        }
    }

    struct Renewing;

    impl TryChannel for Renewing {
        type Socket = Anyone;
        type In = RawEvent;
        type Error = Refusal;

        const ASKS_TO_RENEW: bool = true;

        async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
            Ok(Self.into())
        }
    }

    fn asks_to_renew<C: Channel>() -> bool {
        C::ASKS_TO_RENEW
    }

    #[test]
    fn a_try_channel_can_ask_to_renew() {
        assert!(asks_to_renew::<Renewing>());
    }
}
