//! The assertions for tests. They expand in the crates of users, so all items that they name must be public.

/// Asserts that the client receives `event` on `channel`, and returns the event's [`Payload`](crate::Payload).
///
/// ```
/// # use std::time::Duration;
/// # use serde_json::json;
/// # use wingbeat_channels::testing::*;
/// # async fn example(ann: TestChannel, bob: TestChannel) {
/// ann.push("typing", json!({}));
/// assert_push!(bob, "typing", { "user": "Ann" });
/// refute_push!(ann, "typing");
/// assert_push!(bob, "stopped_typing", within = Duration::from_secs(5));
/// # }
/// ```
///
/// The event can come from a [`push`](crate::Context::push) or from a broadcast. The macro has three forms:
///
/// - `assert_push!(channel, "event")` accepts any payload.
/// - `assert_push!(channel, "event", { "text": "hi" })` matches JSON, written as in `json!`. Any fields that you don't
///   list are ignored.
/// - `assert_push!(channel, "event", Said { text } if text.len() > 1)` deserializes the payload as the pattern's type,
///   and matches it against the pattern and the optional guard.
///
/// The macro waits up to 100 ms, so it works only in `async` code. To change the timeout, add `within = Duration` as
/// the last argument. Messages that don't match remain available to later assertions.
///
/// # Panics
/// Panics if no matching event arrives in time. The message lists what arrived instead.
#[macro_export]
macro_rules! assert_push {
    ($channel:expr, $event:expr $(, $($pattern_and_within:tt)*)?) => {
        $crate::__expect!(assert_message, $channel, Push($event) $(, $($pattern_and_within)*)?)
    };
}

/// Asserts that the client doesn't receive a matching event on `channel`.
///
/// Waits 100 ms by default, and accepts the same arguments as [`assert_push!`].
#[macro_export]
macro_rules! refute_push {
    ($channel:expr, $event:expr $(, $($pattern_and_within:tt)*)?) => {
        $crate::__expect!(refute_message, $channel, Push($event) $(, $($pattern_and_within)*)?)
    };
}

/// Asserts that a message gets a reply with the given status, and returns the reply's payload.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::testing::*;
/// # async fn example(channel: TestChannel) {
/// let say = channel.push("say", json!({ "text": "" }));
/// assert_reply!(channel, say, "error", { "reason": "empty text" });
/// # }
/// ```
///
/// Pass the ref that [`push`](crate::testing::TestChannel::push) or [`leave`](crate::testing::TestChannel::leave)
/// returned, as in `assert_reply!(channel, message_ref, "ok", { "text": "hi" })`. The payload and timeout arguments are
/// the same as for [`assert_push!`].
#[macro_export]
macro_rules! assert_reply {
    ($channel:expr, $ref:expr, $status:expr $(, $($pattern_and_within:tt)*)?) => {
        $crate::__expect!(assert_message, $channel, Reply($ref.clone(), Some($status)) $(, $($pattern_and_within)*)?)
    };
}

/// Asserts that a message gets no reply or, if you pass a status, no reply with that status.
///
/// Waits 100 ms by default, and accepts the same arguments as [`assert_reply!`].
#[macro_export]
macro_rules! refute_reply {
    ($channel:expr, $ref:expr $(, within = $within:expr)? $(,)?) => {
        $crate::__expect!(refute_message, $channel, Reply($ref.clone(), None) $(, within = $within)?)
    };
    ($channel:expr, $ref:expr, $status:expr $(, $($pattern_and_within:tt)*)?) => {
        $crate::__expect!(refute_message, $channel, Reply($ref.clone(), Some($status)) $(, $($pattern_and_within)*)?)
    };
}

/// Asserts that `event` is broadcast to the topic of `channel`, and returns its payload.
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::testing::*;
/// # async fn example(socket: TestSocket) {
/// let (_, channel) = socket.subscribe_and_join("chat:lobby", json!({})).await.unwrap();
/// channel.push("say", json!({ "text": "hi" }));
/// assert_broadcast!(channel, "said", { "text": "hi" });
/// # }
/// ```
///
/// The test must have joined with [`subscribe_and_join`](crate::testing::TestSocket::subscribe_and_join). The macro
/// accepts the same arguments as [`assert_push!`].
#[macro_export]
macro_rules! assert_broadcast {
    ($channel:expr, $event:expr $(, $($pattern_and_within:tt)*)?) => {
        $crate::__expect!(assert_message, $channel, Broadcast($event) $(, $($pattern_and_within)*)?)
    };
}

/// Asserts that no matching event is broadcast to the topic.
///
/// Waits 100 ms by default, and accepts the same arguments as [`assert_push!`].
#[macro_export]
macro_rules! refute_broadcast {
    ($channel:expr, $event:expr $(, $($pattern_and_within:tt)*)?) => {
        $crate::__expect!(refute_message, $channel, Broadcast($event) $(, $($pattern_and_within)*)?)
    };
}

/// The macro itself panics, so that the panic shows the line of the test.
#[doc(hidden)]
#[macro_export]
macro_rules! __expect {
    ($how:ident, $channel:expr, $what:ident $of:tt $(, within = $within:expr)? $(,)?) => {
        $crate::__expect!(@wait $how, $channel, $what $of, [$($within)?], "", |_| ::core::result::Result::Ok(true))
    };
    ($how:ident, $channel:expr, $what:ident $of:tt, { $($json:tt)* } $(, within = $within:expr)? $(,)?) => {{
        let expected = $crate::testing::json!({ $($json)* });
        $crate::__expect!(@wait $how, $channel, $what $of, [$($within)?], &expected.to_string(), |payload: &$crate::Payload| {
            $crate::hooks::matches_json(payload, &expected)
        })
    }};
    ($how:ident, $channel:expr, $what:ident $of:tt, $pattern:pat $(if $guard:expr)? $(, within = $within:expr)? $(,)?) => {
        $crate::__expect!(
            @wait $how,
            $channel,
            $what $of,
            [$($within)?],
            ::core::stringify!($pattern $(if $guard)?),
            |payload: &$crate::Payload| payload.parse().map(|value| {
                #[allow(unused_variables, reason = "a pattern may bind what its guard does not ask about")]
                { ::core::matches!(&value, $pattern $(if $guard)?) }
            })
        )
    };
    (@wait $how:ident, $channel:expr, $what:ident $of:tt, [$($within:expr)?], $words:expr, $matches:expr) => {{
        let met = async {
            let within = [$($within)?].first().copied();
            $crate::hooks::$how(&$channel, $crate::hooks::Wanted::$what $of, ($words, &$matches), within).await
        };
        match met.await {
            ::core::result::Result::Ok(payload) => payload,
            ::core::result::Result::Err(unmet) => ::core::panic!("{unmet}"),
        }
    }};
}
