//! Tests the state that a client sets in its presence, and the `watch` permission.

use super::*;

const TOPIC: &str = "team:1";

fn member(server: &Running, token: &str) -> User {
    let mut user = User::connect(server, token).unwrap();
    assert_eq!(user.join(TOPIC, None), "ok");
    user
}

fn token(age: i64, rights: &[&str], info: &Value) -> String {
    sign(age, json!({ "topics": { TOPIC: rights }, "info": info }))
}

fn set(user: &mut User, state: &Value) -> String {
    user.push(TOPIC, "phx_presence", &json!({ "state": state }))
}

/// Reads up to the next `event`, and returns its payload.
fn wait_for(user: &mut User, event: &str) -> Value {
    loop {
        let mut message: Value = serde_json::from_str(&user.peer.recv_text()).unwrap();
        if message[3] == event {
            return message[4].take();
        }
    }
}

fn list(server: &Running) -> Value {
    let request =
        format!("GET /api/presence?topic={TOPIC} HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer {API_KEY}\r\n\r\n");
    serde_json::from_str(&Peer::connect(server.local_addr()).ask(&request).body).unwrap()
}

/// The only meta of the user `7` in the list of the HTTP API.
fn meta(server: &Running) -> Value {
    let list = list(server);
    let metas = list["presences"]["7"]["metas"].as_array().unwrap_or_else(|| panic!("{list}"));
    assert_eq!(metas.len(), 1);
    metas[0].clone()
}

#[test]
fn a_state_is_listed_apart_from_the_signed_info_until_it_is_cleared() {
    let server = start(&[]);
    let mut user = member(&server, &token(NEW, &["presence", "send"], &json!({ "name": "Ann", "state": "CA" })));
    let forged = json!({ "name": "Bob", "state": "NY", "phx_ref": "x" });
    assert_eq!(set(&mut user, &forged), "ok");
    let listed = meta(&server);
    assert_eq!([&listed["name"], &listed["state"], &listed["phx_state"]], [&json!("Ann"), &json!("CA"), &forged]);
    assert_eq!(set(&mut user, &forged), "ok");
    assert_eq!(meta(&server), listed, "an unchanged state causes no diff");
    assert_eq!(set(&mut user, &Value::Null), "ok");
    assert_eq!(meta(&server).get("phx_state"), None);
}

#[test]
fn a_state_needs_both_permissions() {
    let server = start(&[]);
    for (rights, missing) in [("presence", "send"), ("send", "presence"), ("watch send", "presence")] {
        let reason = set(&mut member(&server, &with_right(NEW, rights)), &json!(1));
        assert_eq!(reason, format!("missing the permission {missing} in {TOPIC}"));
    }
}

#[test]
fn a_state_is_limited_in_size_depth_and_rate() {
    let server = start(&[]);
    let mut user = member(&server, &token(NEW, &["presence", "send"], &json!({ "n": "x".repeat(4088) })));
    let largest = json!("x".repeat(1022));
    assert_eq!(set(&mut user, &largest), "ok");
    let too_large = set(&mut user, &json!("x".repeat(1023)));
    assert_eq!(too_large, "expected at most 1024 bytes in the presence state, found 1025");
    assert!(set(&mut user, &(0..17).fold(json!(1), |inner, _| json!([inner]))).contains("16 levels"));
    for malformed in [json!({}), json!([1]), json!({ "away": true })] {
        assert!(user.push(TOPIC, "phx_presence", &malformed).starts_with("expected an object with the field state"));
    }
    assert_eq!(meta(&server)["phx_state"], largest);
    assert!((0..1_000).any(|number| set(&mut user, &json!(number)) == "rate_limited"));
    assert_eq!(user.right_in(TOPIC), "send", "other pushes have their own limit");
}

#[test]
fn a_state_survives_a_renewal_and_ends_with_the_permission() {
    let server = start(&[]);
    let mut user = member(&server, &token(OLD, &["presence", "send"], &json!({})));
    set(&mut user, &json!("here"));
    user.renew(&token(NEW, &["presence", "send"], &json!({ "name": "Ann" })));
    assert_eq!(user.right_in(TOPIC), "send");
    assert_eq!([&meta(&server)["name"], &meta(&server)["phx_state"]], ["Ann", "here"]);
    user.renew(&token(NEW, &["presence"], &json!({ "name": "Ann" })));
    assert_eq!(user.right_in(TOPIC), "join");
    assert_eq!(meta(&server).get("phx_state"), None);
}

#[test]
fn a_join_restores_only_a_state_that_a_push_could_set() {
    let server = start(&[]);
    let rejoin = |user: &mut User, state: &Value| {
        assert_eq!(user.push(TOPIC, "phx_join", &json!({ "phx_presence": { "state": state } })), "ok");
        // The reply to a later push shows that the steps after the join's reply are done.
        user.right_in(TOPIC);
        meta(&server)
    };
    let mut user = member(&server, &with_right(OLD, "presence send"));
    set(&mut user, &json!("here"));
    let before = meta(&server);
    assert_eq!(rejoin(&mut user, &json!("here")), before, "the others see no change");
    assert_eq!(rejoin(&mut user, &json!("x".repeat(2_000))).get("phx_state"), None);
    user.renew(&with_right(NEW, "presence"));
    assert_eq!(rejoin(&mut user, &json!("here")).get("phx_state"), None);
}

#[test]
fn a_watcher_gets_the_list_and_its_changes_without_being_in_it() {
    let server = start(&["--allow", "team:*=watch"]);
    let mut user = member(&server, &with_right(NEW, "presence send"));
    let mut watcher = member(&server, &sign(NEW, json!({ "sub": 8 })));
    let first = wait_for(&mut watcher, "presence_state");
    assert_eq!(Vec::from_iter(first.as_object().unwrap().keys()), ["7"]);
    set(&mut user, &json!("here"));
    while wait_for(&mut watcher, "presence_diff")["joins"]["7"]["metas"][0]["phx_state"] != "here" {}
    assert_eq!(list(&server)["presences"].get("8"), None);
}

#[test]
fn a_renewal_that_changes_what_a_member_sees_of_presence_ends_its_channel() {
    let server = start(&[]);
    for (before, after, expected) in [
        ("watch", "join", ""),
        ("join", "watch", ""),
        ("watch", "presence", ""),
        ("presence", "watch", ""),
        ("watch", "watch send", "send"),
    ] {
        let mut user = member(&server, &with_right(OLD, before));
        user.right_in(TOPIC);
        user.renew(&with_right(NEW, after));
        assert_eq!(user.right_in(TOPIC), expected, "{before} to {after}");
    }
}
