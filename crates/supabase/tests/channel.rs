//! Tests channels with clients of protocol version 2, without a network. Codes and texts of errors are those of
//! Realtime, which clients know.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use wingbeat_channels::testing::{
    TestChannel, TestEndpoint, TestSocket, assert_push, assert_reply, refute_push, refute_reply,
};
use wingbeat_channels::{Config, Endpoint, Payload};
use wingbeat_supabase::{
    BROADCAST, Claims, Grants, Keys, Limits, Policy, RealtimeSocket, Supabase, json_broadcast, policy_fn,
    private_topic, public_topic, sign,
};

const SECRET: &str = "a secret of the tests, long enough for a hash";

fn token(sub: &str, seconds: u64) -> String {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    sign(SECRET, &json!({ "role": "authenticated", "sub": sub, "exp": now + seconds })).unwrap()
}

fn supabase() -> Supabase {
    Supabase::new(Keys::new().with_secret(SECRET).unwrap().with_api_key("sb_publishable_1", "anon"))
}

fn serve(supabase: Supabase) -> TestEndpoint {
    TestEndpoint::start(supabase.mount(Endpoint::new(Config::new())))
}

async fn connect(endpoint: &TestEndpoint, key: &str) -> TestSocket {
    endpoint.connect::<RealtimeSocket<()>>(json!({ "apikey": key })).await.expect("let in")
}

/// The join payload that `supabase-js` sends for an ordinary channel, changed by `config`.
fn params(config: Value, token: Option<&str>) -> Value {
    let mut params = json!({ "config": {
        "broadcast": { "ack": false, "self": false },
        "presence": { "key": "", "enabled": false },
        "postgres_changes": [],
        "private": false,
    } });
    for (name, value) in config.as_object().unwrap() {
        params["config"][name] = value.clone();
    }
    if let Some(token) = token {
        params["access_token"] = token.into();
    }
    params
}

async fn join(socket: &TestSocket, name: &str, config: Value) -> TestChannel {
    socket.join(format!("realtime:{name}"), params(config, None)).await.expect("admitted").1
}

async fn refusal(socket: &TestSocket, name: &str, params: Value) -> String {
    let refused = socket.join(format!("realtime:{name}"), params).await.expect_err("refused");
    refused.parse::<Value>().unwrap()["reason"].as_str().unwrap().to_owned()
}

fn broadcast(n: u64) -> Value {
    json!({ "type": "broadcast", "event": "e", "payload": { "n": n } })
}

#[tokio::test(start_paused = true)]
async fn broadcasts_follow_the_options_ack_and_self() {
    let endpoint = serve(supabase());
    let (one, other) = (connect(&endpoint, "sb_publishable_1").await, connect(&endpoint, "sb_publishable_1").await);
    let plain = join(&one, "room", json!({})).await;
    let eager = join(&other, "room", json!({ "broadcast": { "ack": true, "self": true } })).await;
    let sent = plain.push(BROADCAST, broadcast(1));
    assert_push!(eager, BROADCAST, { "event": "e", "payload": { "n": 1 } });
    refute_reply!(plain, sent, "ok");
    refute_push!(plain, BROADCAST);
    let sent = eager.push(BROADCAST, broadcast(2));
    assert_reply!(eager, sent, "ok", {});
    assert_push!(eager, BROADCAST, { "payload": { "n": 2 } });
    assert_push!(plain, BROADCAST, { "payload": { "n": 2 } });
}

#[tokio::test(start_paused = true)]
async fn the_server_broadcasts_to_public_and_private_channels_apart() {
    let endpoint = serve(supabase().with_policy(policy_fn(|_, _| Grants::ALL)));
    let (one, other) = (connect(&endpoint, "sb_publishable_1").await, connect(&endpoint, "sb_publishable_1").await);
    let public = join(&one, "room", json!({})).await;
    let private = join(&other, "room", json!({ "private": true })).await;
    let handle = endpoint.handle();
    handle.broadcast(public_topic("room"), BROADCAST, json_broadcast("e", &json!({ "n": 1 })).unwrap()).unwrap();
    handle.broadcast(private_topic("room"), BROADCAST, json_broadcast("e", &json!({ "n": 2 })).unwrap()).unwrap();
    assert_push!(public, BROADCAST, { "payload": { "n": 1 } });
    assert_push!(private, BROADCAST, { "payload": { "n": 2 } });
    refute_push!(public, BROADCAST);
    refute_push!(private, BROADCAST);
}

#[tokio::test(start_paused = true)]
async fn a_topic_is_either_public_or_private_for_one_client() {
    let endpoint = serve(supabase().with_policy(policy_fn(|_, _| Grants::ALL)));
    let (socket, other) = (connect(&endpoint, "sb_publishable_1").await, connect(&endpoint, "sb_publishable_1").await);
    let public = join(&socket, "room", json!({})).await;
    let private = join(&socket, "room", json!({ "private": true })).await;
    assert_push!(public, "phx_close", {});
    let sender = join(&other, "room", json!({ "broadcast": { "ack": true } })).await;
    let sent = sender.push(BROADCAST, broadcast(1));
    assert_reply!(sender, sent, "ok", {});
    refute_push!(private, BROADCAST);
    let left = private.leave();
    assert_reply!(private, left, "ok", {});
    assert_push!(private, "phx_close", {});
}

#[tokio::test(start_paused = true)]
async fn joins_are_refused_with_a_reason() {
    let endpoint = serve(supabase());
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let long = "x".repeat(247);
    let other = "another secret, as long as the first one was";
    let forged = sign(other, &json!({ "role": "anon", "exp": u32::MAX })).unwrap();
    for (name, params, expected) in [
        ("", params(json!({}), None), "TopicNameRequired: You must provide a topic name"),
        (&long, params(json!({}), None), "TopicNameTooLong: "),
        (
            "a",
            params(json!({ "private": true }), None),
            "Unauthorized: You do not have permissions to read from this Channel topic: a",
        ),
        ("a", params(json!({}), Some("nonsense")), "MalformedJWT: The token provided is not a valid JWT"),
        ("a", params(json!({}), Some(&forged)), "JwtSignatureError: Failed to validate JWT signature"),
        (
            "a",
            params(json!({}), Some(&sign(SECRET, &json!({ "role": "anon", "exp": 1 })).unwrap())),
            "InvalidJWTToken: Token has expired ",
        ),
        ("a", params(json!({ "broadcast": { "replay": { "since": 1 } } }), None), "UnableToReplayMessages: "),
        ("a", params(json!({ "presence": { "key": "k".repeat(256) } }), None), "InvalidJoinPayload: "),
        ("a", params(json!({ "private": "yes" }), None), "InvalidJoinPayload: private is neither true nor false"),
        ("a", params(json!({ "private": 1 }), None), "Unauthorized: "),
        ("a", params(json!({ "private": "1" }), None), "Unauthorized: "),
        (
            "a",
            params(
                json!({ "postgres_changes": [{ "event": "*" }], "postgres_changes_options": { "wait": true } }),
                None,
            ),
            "UnableToSubscribeToPostgres: postgres_changes is not supported",
        ),
    ] {
        let reason = refusal(&socket, name, params).await;
        assert!(reason.starts_with(expected), "{reason}");
    }
    let strict = serve(supabase().with_private_only(true));
    let socket = connect(&strict, "sb_publishable_1").await;
    let reason = refusal(&socket, "a", params(json!({}), None)).await;
    assert_eq!(reason, "PrivateOnly: This project only allows private channels");
}

#[tokio::test(start_paused = true)]
async fn postgres_changes_get_ids_and_an_error() {
    let endpoint = serve(supabase());
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let filters = json!([
        { "event": "*", "schema": "public", "table": "messages" },
        { "event": "INSERT", "schema": "public", "filter": "id=eq.1" },
    ]);
    let joined = socket.join("realtime:a", params(json!({ "postgres_changes": filters }), None)).await;
    let (reply, channel) = joined.expect("admitted");
    let mut expected = filters;
    (expected[0]["id"], expected[1]["id"]) = (1.into(), 2.into());
    assert_eq!(reply.parse::<Value>().unwrap(), json!({ "postgres_changes": expected }));
    assert_push!(channel, "system", { "extension": "postgres_changes", "status": "error", "channel": "a" });
    let joined = socket.join("realtime:b", params(json!({}), None)).await;
    assert_eq!(joined.expect("admitted").0.parse::<Value>().unwrap(), json!({ "postgres_changes": [] }));
}

#[tokio::test(start_paused = true)]
async fn replication_ready_is_answered_with_an_error() {
    let endpoint = serve(supabase());
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let channel = join(&socket, "a", json!({ "broadcast": { "replication_ready": true } })).await;
    let told = assert_push!(channel, "system", { "extension": "system", "status": "error", "channel": "a" });
    let told = told.parse::<Value>().unwrap();
    assert!(told["message"].as_str().unwrap().starts_with("replication_ready is not supported"), "{told}");
    let channel = join(&socket, "b", json!({ "broadcast": { "replication_ready": false } })).await;
    refute_push!(channel, "system");
}

#[tokio::test(start_paused = true)]
async fn text_cut_within_an_emoji_is_broadcast_as_it_came() {
    let endpoint = serve(supabase());
    let (one, other) = (connect(&endpoint, "sb_publishable_1").await, connect(&endpoint, "sb_publishable_1").await);
    let raw = |json: &str| Payload::Json(serde_json::value::RawValue::from_string(json.to_owned()).unwrap());
    let config = r#"{"config":{"broadcast":{"ack":true},"presence":{"key":"ann \ud83d"}}}"#;
    let sender = one.join("realtime:room", raw(config)).await.expect("admitted").1;
    let hears = join(&other, "room", json!({ "presence": { "enabled": true } })).await;
    assert_push!(hears, "presence_state", {});
    let said = r#"{"event":"e\ud83d","payload":{"text":"hi \ud83d"},"type":"broadcast"}"#;
    let sent = sender.push(BROADCAST, raw(said));
    assert_reply!(sender, sent, "ok", {});
    let heard = assert_push!(hears, BROADCAST);
    assert_eq!(heard.as_json(), Some(said));
    let tracked = sender.push("presence", raw(r#"{"event":"track","payload":{"status":"\ude00"}}"#));
    assert_reply!(sender, tracked, "ok", {});
    assert_push!(hears, "presence_diff", { "joins": { "ann \u{FFFD}": { "metas": [{ "status": "\u{FFFD}" }] } } }, within = Duration::from_secs(5));
}

/// A policy that takes one second, as if it asked a database.
struct SlowPolicy;

impl Policy for SlowPolicy {
    async fn authorize(&self, claims: &Claims, name: &str) -> Grants {
        tokio::time::sleep(Duration::from_secs(1)).await;
        match (claims.sub(), name) {
            (Some("7"), _) => Grants::ALL,
            (Some("undecided"), _) => std::future::pending().await,
            (Some("8"), _) => Grants::READ,
            (Some("9"), _) => Grants::READ.with_broadcast(false, true),
            _ => Grants::NONE,
        }
    }
}

fn private(token: &str) -> Value {
    params(json!({ "private": true, "broadcast": { "ack": true, "self": true } }), Some(token))
}

#[tokio::test(start_paused = true)]
async fn a_policy_decides_who_sends_and_who_receives() {
    let endpoint = serve(supabase().with_policy(SlowPolicy));
    let socket = connect(&endpoint, "sb_publishable_1").await;
    assert!(refusal(&socket, "a", private(&token("1", 600))).await.starts_with("Unauthorized: "));
    let mut channels = Vec::new();
    for sub in ["7", "8", "9"] {
        let socket = connect(&endpoint, "sb_publishable_1").await;
        channels.push(socket.join("realtime:a", private(&token(sub, 600))).await.expect("admitted").1);
    }
    let [all, reader, writer] = &channels[..] else { panic!("three") };
    let sent = reader.push(BROADCAST, broadcast(1));
    assert_reply!(reader, sent, "error", { "reason": "unauthorized" });
    let tracked = reader.push("presence", json!({ "type": "presence", "event": "track", "payload": {} }));
    assert_reply!(reader, tracked, "error", { "reason": "unauthorized" });
    let sent = writer.push(BROADCAST, broadcast(2));
    assert_reply!(writer, sent, "ok", {});
    for hears in [all, reader] {
        assert_push!(hears, BROADCAST, { "payload": { "n": 2 } });
    }
    refute_push!(writer, BROADCAST);
}

#[tokio::test(start_paused = true)]
async fn a_new_token_counts_from_then_on() {
    let endpoint = serve(supabase().with_policy(SlowPolicy));
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let first = token("7", 20);
    let (_, channel) = socket.join("realtime:a", private(&first)).await.expect("admitted");
    for ignored in [json!(null), json!(first), json!(7)] {
        let renewed = channel.push("access_token", json!({ "access_token": ignored }));
        refute_reply!(channel, renewed, "ok");
    }
    channel.push("access_token", json!({ "access_token": token("8", 600) }));
    let sent = channel.push(BROADCAST, broadcast(1));
    assert_reply!(channel, sent, "error", { "reason": "unauthorized" }, within = Duration::from_secs(5));
    // The first token has expired by now, which must not matter any more.
    endpoint.run(tokio::time::sleep(Duration::from_secs(40))).await;
    refute_push!(channel, "system");
    channel.push("access_token", json!({ "access_token": token("9", 600) }));
    assert_push!(channel, "system", { "message": "You no longer have permission to read from this Channel topic: a" }, within = Duration::from_secs(5));
    assert_push!(channel, "phx_close", {});
}

#[tokio::test(start_paused = true)]
async fn a_sign_out_ends_private_channels_and_keeps_public_ones() {
    let policy = policy_fn(|claims, _| if claims.sub().is_some() { Grants::ALL } else { Grants::NONE });
    let endpoint = serve(supabase().with_policy(policy));
    let (socket, user) = (connect(&endpoint, "sb_publishable_1").await, token("7", 60));
    let (_, inbox) = socket.join("realtime:a", private(&user)).await.expect("admitted");
    let (_, public) = socket.join("realtime:b", params(json!({}), Some(&user))).await.expect("admitted");
    for channel in [&inbox, &public] {
        channel.push("access_token", json!({ "access_token": "sb_publishable_1" }));
    }
    assert_push!(inbox, "system", { "message": "You no longer have permission to read from this Channel topic: a" });
    assert_push!(inbox, "phx_close", {});
    // The user's token has expired by now, which must not matter any more.
    endpoint.run(tokio::time::sleep(Duration::from_secs(90))).await;
    refute_push!(public, "phx_close");
}

#[tokio::test(start_paused = true)]
async fn a_token_that_expires_ends_its_channel() {
    let endpoint = serve(supabase());
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let joined = socket.join("realtime:a", params(json!({}), Some(&token("7", 60)))).await;
    let (_, channel) = joined.expect("admitted");
    let stays = join(&socket, "b", json!({})).await;
    assert_push!(channel, "system", { "extension": "system", "status": "error", "channel": "a" }, within = Duration::from_mins(2));
    assert_push!(channel, "phx_close", {});
    refute_push!(stays, "phx_close");
}

#[tokio::test(start_paused = true)]
async fn an_expiry_does_not_wait_for_the_policy() {
    let endpoint = serve(supabase().with_policy(SlowPolicy));
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let (_, channel) = socket.join("realtime:a", private(&token("7", 60))).await.expect("admitted");
    channel.push("access_token", json!({ "access_token": token("undecided", 600) }));
    assert_push!(channel, "system", { "message": "Token has expired 0 seconds ago" }, within = Duration::from_secs(61));
    assert_push!(channel, "phx_close", {});
}

#[tokio::test(start_paused = true)]
async fn a_join_is_refused_if_its_token_expires_while_the_policy_decides() {
    struct LatePolicy;

    impl Policy for LatePolicy {
        async fn authorize(&self, _: &Claims, _: &str) -> Grants {
            tokio::time::sleep(Duration::from_secs(4)).await;
            Grants::ALL
        }
    }

    let endpoint = serve(supabase().with_policy(LatePolicy));
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let reason = refusal(&socket, "a", private(&token("7", 3))).await;
    assert!(reason.contains("Token has expired"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn an_event_that_has_waited_beyond_the_expiry_is_not_handled() {
    let endpoint = serve(supabase());
    let (one, other) = (connect(&endpoint, "sb_publishable_1").await, connect(&endpoint, "sb_publishable_1").await);
    let (_, ada) = one.join("realtime:a", params(json!({}), Some(&token("7", 60)))).await.expect("admitted");
    let bob = join(&other, "a", json!({})).await;
    // The worker does not run while the clock advances, so it then finds the push ahead of the expiry timer's message.
    ada.push(BROADCAST, broadcast(1));
    tokio::time::advance(Duration::from_secs(61)).await;
    assert_push!(ada, "phx_close", {});
    refute_push!(bob, BROADCAST);
}

#[tokio::test(start_paused = true)]
async fn a_disconnect_does_not_wait_for_the_policy() {
    let endpoint = serve(supabase().with_policy(SlowPolicy));
    let socket = connect(&endpoint, &token("7", 600)).await;
    let (_, ada) = socket.join("realtime:a", private(&token("7", 600))).await.expect("admitted");
    let tracked = ada.push("presence", track(json!({})));
    assert_reply!(ada, tracked, "ok", {});
    let renewed = ada.push("access_token", json!({ "access_token": token("undecided", 600) }));
    refute_reply!(ada, renewed, "ok");
    endpoint.handle().disconnect("user_socket:7").expect("the worker takes it");
    endpoint.run(tokio::time::sleep(Duration::from_millis(1))).await;
    assert_eq!(endpoint.handle().presence_count(&private_topic("a")).keys, 0);
}

#[tokio::test(start_paused = true)]
async fn a_bad_token_ends_a_live_channel() {
    let endpoint = serve(supabase());
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let channel = join(&socket, "a", json!({})).await;
    channel.push("access_token", json!({ "access_token": "nonsense" }));
    assert_push!(channel, "system", { "status": "error", "message": "The token provided is not a valid JWT" });
    assert_push!(channel, "phx_close", {});
}

#[tokio::test(start_paused = true)]
async fn messages_that_arrive_together_after_a_stall_do_not_end_the_channel() {
    let endpoint = serve(supabase().with_limits(Limits::new().with_max_events_per_second(10)));
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let channel = join(&socket, "a", json!({ "broadcast": { "ack": true } })).await;
    for seconds in [5, 30] {
        endpoint.run(tokio::time::sleep(Duration::from_secs(seconds))).await;
        let sent: Vec<_> = (0..10 * seconds).map(|n| channel.push(BROADCAST, broadcast(n))).collect();
        for sent in sent {
            assert_reply!(channel, sent, "ok", {});
        }
    }
    refute_push!(channel, "system");
}

#[tokio::test(start_paused = true)]
async fn a_client_that_stays_over_the_rate_loses_its_channel() {
    let endpoint = serve(supabase().with_limits(Limits::new().with_max_events_per_second(10)));
    // A new client has no accumulated allowance, however long the server has been running.
    endpoint.run(tokio::time::sleep(Duration::from_secs(100))).await;
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let channel = join(&socket, "a", json!({})).await;
    for n in 0..30 {
        channel.push(BROADCAST, broadcast(n));
        endpoint.run(tokio::time::sleep(Duration::from_millis(50))).await;
    }
    assert_push!(channel, "system", { "message": "Too many messages per second" });
    assert_push!(channel, "phx_close", {});
}

#[tokio::test(start_paused = true)]
async fn replaced_keys_verify_new_connections_and_leave_open_ones() {
    let supabase = supabase();
    let keys = supabase.keys();
    let endpoint = serve(supabase);
    let open = connect(&endpoint, "sb_publishable_1").await;
    keys.replace(Keys::new().with_api_key("sb_publishable_2", "anon"));
    connect(&endpoint, "sb_publishable_2").await;
    assert!(endpoint.connect::<RealtimeSocket<()>>(json!({ "apikey": "sb_publishable_1" })).await.is_err());
    join(&open, "a", json!({})).await;
    assert!(refusal(&open, "b", params(json!({}), Some(&token("7", 600)))).await.starts_with("JwtSignerError"));
}

#[tokio::test(start_paused = true)]
async fn limits_of_size_and_rate_are_reported_to_the_client() {
    let limits = Limits::new()
        .with_max_events_per_second(3)
        .with_max_joins_per_second(4)
        .with_client_presence(2, Duration::from_secs(10));
    let endpoint = serve(supabase().with_limits(limits.with_max_payload_bytes(200).with_max_presence_bytes(50, 10)));
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let first = join(&socket, "a", json!({})).await;
    let acked = join(&socket, "b", json!({ "broadcast": { "ack": true } })).await;
    let large = json!({ "type": "broadcast", "event": "e", "payload": { "text": "x".repeat(200) } });
    first.push(BROADCAST, large.clone());
    assert_push!(first, "system", { "extension": "broadcast", "message": "payload_size_exceeded" });
    let sent = acked.push(BROADCAST, large);
    assert_reply!(acked, sent, "error", { "reason": "payload_size_exceeded" });
    let sent = acked.push(BROADCAST, json!([1]));
    assert_reply!(acked, sent, "error", { "reason": "invalid_payload" });
    // The rate limit applies to all channels of a client together.
    first.push(BROADCAST, broadcast(4));
    assert_push!(first, "system", { "extension": "system", "message": "Too many messages per second" });
    assert_push!(first, "phx_close", {});
    // Presence messages count, too.
    endpoint.run(tokio::time::sleep(Duration::from_secs(1))).await;
    let track = |payload: Value| json!({ "type": "presence", "event": "TRACK", "payload": payload });
    acked.push("presence", track(json!({ "text": "x".repeat(50) })));
    assert_push!(acked, "system", { "message": "Track message size exceeded" });
    assert_push!(acked, "phx_close", {});
    endpoint.run(tokio::time::sleep(Duration::from_secs(1))).await;
    let restless = join(&socket, "c", json!({})).await;
    for payload in [json!(7), json!([])] {
        let tracked = restless.push("presence", track(payload));
        assert_reply!(restless, tracked, "error", { "reason": "Presence track payload must be a map" });
    }
    restless.push("presence", track(json!({})));
    assert_push!(restless, "system", { "message": "Client presence rate limit exceeded" });
    endpoint.run(tokio::time::sleep(Duration::from_secs(1))).await;
    // Joining again does not reset the limit.
    let again = join(&socket, "c", json!({})).await;
    again.push("presence", track(json!({})));
    assert_push!(again, "system", { "message": "Client presence rate limit exceeded" });
    for name in ["d", "f", "g"] {
        join(&socket, name, json!({})).await;
    }
    let reason = refusal(&socket, "e", params(json!({}), None)).await;
    assert_eq!(reason, "ClientJoinRateLimitReached: Too many joins per second");
}

#[tokio::test(start_paused = true)]
async fn broadcasts_need_an_event_and_lose_other_fields() {
    let endpoint = serve(supabase());
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let channel = join(&socket, "a", json!({ "broadcast": { "ack": true, "self": true } })).await;
    for (said, reason) in [
        (json!({}), "invalid_payload"),
        (json!(["e"]), "invalid_payload"),
        (json!({ "type": "broadcast", "event": 7, "payload": {} }), "invalid_payload"),
        (
            json!({ "event": "e", "payload": {}, "persist": true }),
            "This server does not keep the broadcasts of this channel, see Supabase::with_replay",
        ),
        (
            json!({ "event": "e", "payload": {}, "persist": { "ttl": 5 } }),
            "This server does not keep the broadcasts of this channel, see Supabase::with_replay",
        ),
    ] {
        let sent = channel.push(BROADCAST, said);
        assert_reply!(channel, sent, "error", { "reason": reason });
    }
    refute_push!(channel, BROADCAST);
    let sent = channel.push(
        BROADCAST,
        json!({ "type": "broadcast", "event": "e", "payload": { "n": 1 }, "meta": { "id": "mine" }, "persist": false }),
    );
    assert_reply!(channel, sent, "ok", {});
    let heard = assert_push!(channel, BROADCAST, {});
    assert_eq!(heard.parse::<Value>().unwrap(), json!({ "type": "broadcast", "event": "e", "payload": { "n": 1 } }));

    // The Dart client has no `payload`, so `meta` is the application's.
    let forged = json!({ "page": 2, "id": "mine", "replayed": true });
    for (meta, expected) in [(json!("text"), json!("text")), (forged, json!({ "page": 2 }))] {
        channel.push(BROADCAST, json!({ "event": "e", "meta": meta }));
        let heard = assert_push!(channel, BROADCAST, {});
        assert_eq!(heard.parse::<Value>().unwrap(), json!({ "event": "e", "meta": expected }));
    }
}

#[tokio::test(start_paused = true)]
async fn only_new_access_tokens_count_towards_the_limit() {
    let limits = Limits::new().with_max_joins_per_second(2).with_max_channels_per_client(2);
    let endpoint = serve(supabase().with_limits(limits));
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let own = token("7", 600);
    let joined = socket.join("realtime:a", params(json!({}), Some(&own))).await;
    let (_, channel) = joined.expect("admitted");
    for _ in 0..5 {
        channel.push("access_token", json!({ "access_token": own }));
    }
    refute_push!(channel, "system");
    for sub in ["8", "9", "10"] {
        channel.push("access_token", json!({ "access_token": token(sub, 600) }));
    }
    assert_push!(channel, "system", { "message": "Too many access tokens per second" });
    assert_push!(channel, "phx_close", {});
}

#[tokio::test(start_paused = true)]
async fn a_client_that_loses_the_presence_grant_leaves_the_presence() {
    let endpoint = serve(supabase().with_policy(SlowPolicy));
    let (one, other) = (connect(&endpoint, "sb_publishable_1").await, connect(&endpoint, "sb_publishable_1").await);
    let as_user = |sub: &str, key: &str| {
        let mut config = present(key);
        config["private"] = true.into();
        params(config, Some(&token(sub, 600)))
    };
    let (_, ada) = one.join("realtime:a", as_user("7", "ada")).await.expect("admitted");
    let (_, bob) = other.join("realtime:a", as_user("8", "bob")).await.expect("admitted");
    let tracked = ada.push("presence", track(json!({})));
    assert_reply!(ada, tracked, "ok", {});
    assert_push!(bob, "presence_diff", { "joins": { "ada": {} } });
    ada.push("access_token", json!({ "access_token": token("8", 600) }));
    assert_push!(bob, "presence_diff", { "joins": {}, "leaves": { "ada": {} } }, within = Duration::from_secs(5));
}

#[tokio::test(start_paused = true)]
async fn unknown_events_are_ignored() {
    let endpoint = serve(supabase());
    let socket = connect(&endpoint, "sb_publishable_1").await;
    let channel = join(&socket, "a", json!({})).await;
    let sent = channel.push("whatever", json!({}));
    refute_reply!(channel, sent, "ok");
    let sent = channel.push("presence", json!({ "event": "dance" }));
    assert_reply!(channel, sent, "error", {});
    let bytes = channel.push(BROADCAST, Payload::Binary(bytes::Bytes::from_static(b"\x01")));
    refute_reply!(channel, bytes, "ok");
    assert_push!(channel, "system", { "message": "invalid_payload" });
}

fn track(payload: Value) -> Value {
    json!({ "type": "presence", "event": "track", "payload": payload })
}

/// The join config of a client that has a callback for presence.
fn present(key: &str) -> Value {
    json!({ "presence": { "key": key, "enabled": true } })
}

#[tokio::test(start_paused = true)]
async fn a_tracked_client_is_present_until_it_leaves() {
    let endpoint = serve(supabase());
    let (one, other) = (connect(&endpoint, "sb_publishable_1").await, connect(&endpoint, "sb_publishable_1").await);
    let ada = join(&one, "room", present("ada")).await;
    assert_push!(ada, "presence_state", {});
    let tracked = ada.push("presence", track(json!({ "mood": "calm" })));
    assert_reply!(ada, tracked, "ok", {});
    assert_push!(ada, "presence_diff", { "joins": { "ada": { "metas": [{ "mood": "calm" }] } } });
    let bob = join(&other, "room", present("bob")).await;
    assert_push!(bob, "presence_state", { "ada": { "metas": [{ "mood": "calm" }] } });
    let again = ada.push("presence", track(json!({ "mood": "calm" })));
    assert_reply!(ada, again, "ok", {});
    refute_push!(bob, "presence_diff");
    ada.push("presence", track(json!({ "mood": "gay" })));
    assert_push!(bob, "presence_diff", {
        "joins": { "ada": { "metas": [{ "mood": "gay" }] } },
        "leaves": { "ada": { "metas": [{ "mood": "calm" }] } },
    });
    ada.push("presence", json!({ "event": "untrack" }));
    assert_push!(bob, "presence_diff", { "joins": {}, "leaves": { "ada": {} } });
    ada.push("presence", track(json!({})));
    assert_push!(bob, "presence_diff", { "joins": { "ada": {} } });
    ada.leave();
    assert_push!(bob, "presence_diff", { "joins": {}, "leaves": { "ada": {} } });
}

#[tokio::test(start_paused = true)]
async fn presence_events_are_sent_unless_the_client_disables_them() {
    let endpoint = serve(supabase());
    let mut channels = Vec::new();
    for presence in [json!({ "enabled": false }), json!({ "key": "" })] {
        let socket = connect(&endpoint, "sb_publishable_1").await;
        channels.push(join(&socket, "room", json!({ "presence": presence })).await);
    }
    let [spared, old] = &channels[..] else { panic!("two") };
    assert_push!(old, "presence_state", {});
    let tracked = spared.push("presence", track(json!({})));
    assert_reply!(spared, tracked, "ok", {});
    assert_push!(old, "presence_diff", { "leaves": {} });
    refute_push!(spared, "presence_state");
    refute_push!(spared, "presence_diff");
}

#[tokio::test(start_paused = true)]
async fn public_and_private_channels_have_separate_presences() {
    let endpoint = serve(supabase().with_policy(policy_fn(|_, _| Grants::ALL)));
    let (one, other) = (connect(&endpoint, "sb_publishable_1").await, connect(&endpoint, "sb_publishable_1").await);
    let mut hidden = present("ada");
    hidden["private"] = true.into();
    let private = join(&one, "room", hidden).await;
    let tracked = private.push("presence", track(json!({})));
    assert_reply!(private, tracked, "ok", {});
    assert_push!(private, "presence_diff", { "joins": { "ada": {} } });
    let public = join(&other, "room", present("bob")).await;
    public.push("presence", track(json!({})));
    assert_push!(public, "presence_diff", { "joins": { "bob": {} } });
    refute_push!(private, "presence_diff");
    assert_eq!(endpoint.handle().presence_count(&private_topic("room")).keys, 1);
}
