//! The assertions for tests. They expand in the crates of users, so all items that they name must be public.

/// Waits until the client gets `event` on `channel`, from [`push`](crate::Context::push) or from a broadcast, and
/// returns its [`Payload`](crate::Payload). If it does not come, panics with a list of what came instead. Other
/// messages stay available to later assertions.
///
/// - `assert_push!(channel, "event")`: with any payload;
/// - `assert_push!(channel, "event", { "text": "hi" })`: with this JSON, as in `json!`; objects may have more members;
/// - `assert_push!(channel, "event", Said { text } if text.len() > 1)`: with a payload that matches this pattern and
///   the optional guard. The payload is deserialized as the type of the pattern.
///
/// All forms may end with `within = Duration`; the default is 100 ms. This works only in `async` code.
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
#[macro_export]
macro_rules! assert_push {
    ($channel:expr, $event:expr $(, $($pattern_and_within:tt)*)?) => {
        $crate::__expect!(assert_message, $channel, Push($event) $(, $($pattern_and_within)*)?)
    };
}

/// Waits for the given time, 100 ms by default, and panics if such a push comes on `channel`. The forms are those of
/// [`assert_push!`].
#[macro_export]
macro_rules! refute_push {
    ($channel:expr, $event:expr $(, $($pattern_and_within:tt)*)?) => {
        $crate::__expect!(refute_message, $channel, Push($event) $(, $($pattern_and_within)*)?)
    };
}

/// Waits for the reply with this status to the message that [`push`](crate::testing::TestChannel::push) or
/// [`leave`](crate::testing::TestChannel::leave) has sent, and returns its payload: `assert_reply!(channel,
/// message_ref, "ok", { "text": "hi" })`. The forms are those of [`assert_push!`].
///
/// ```
/// # use serde_json::json;
/// # use wingbeat_channels::testing::*;
/// # async fn example(channel: TestChannel) {
/// let say = channel.push("say", json!({ "text": "" }));
/// assert_reply!(channel, say, "error", { "reason": "empty text" });
/// # }
/// ```
#[macro_export]
macro_rules! assert_reply {
    ($channel:expr, $ref:expr, $status:expr $(, $($pattern_and_within:tt)*)?) => {
        $crate::__expect!(assert_message, $channel, Reply($ref.clone(), Some($status)) $(, $($pattern_and_within)*)?)
    };
}

/// Waits for the given time, 100 ms by default, and panics if the message gets a reply. If a status is given, only
/// replies with this status count. The forms are those of [`assert_reply!`].
#[macro_export]
macro_rules! refute_reply {
    ($channel:expr, $ref:expr $(, within = $within:expr)? $(,)?) => {
        $crate::__expect!(refute_message, $channel, Reply($ref.clone(), None) $(, within = $within)?)
    };
    ($channel:expr, $ref:expr, $status:expr $(, $($pattern_and_within:tt)*)?) => {
        $crate::__expect!(refute_message, $channel, Reply($ref.clone(), Some($status)) $(, $($pattern_and_within)*)?)
    };
}

/// Waits until `event` is broadcast to the topic of `channel`, and returns its payload. The test must have joined with
/// [`subscribe_and_join`](crate::testing::TestSocket::subscribe_and_join). The forms are those of [`assert_push!`].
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
#[macro_export]
macro_rules! assert_broadcast {
    ($channel:expr, $event:expr $(, $($pattern_and_within:tt)*)?) => {
        $crate::__expect!(assert_message, $channel, Broadcast($event) $(, $($pattern_and_within)*)?)
    };
}

/// Waits for the given time, 100 ms by default, and panics if such a broadcast comes. The forms are those of
/// [`assert_push!`].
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
