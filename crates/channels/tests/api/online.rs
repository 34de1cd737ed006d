//! Tests the pages of `GET /api/online`, and the option for `GET /api/user`.

use std::time::Duration;

use wingbeat_channels::online::{Change, Reporter, Retry};
use wingbeat_channels::pubsub::Hub;
use wingbeat_testkit::eventually;

use super::*;

/// A backend that is down must not keep the list from changing.
struct Down;

impl Reporter for Down {
    async fn report(&self, _: &Change) -> Result<(), Retry> {
        Err(Retry::new())
    }
}

fn with_list() -> Endpoint<App> {
    without_api(config()).with_api(ApiOptions::new().with_key(KEY).with_online_list())
}

fn connect(node: &Node, user: usize) -> Client {
    Client::connect(node.address, &format!("/socket/websocket?vsn=2.0.0&uid={user}"))
}

#[test]
fn the_pages_have_each_user_once_until_the_user_goes_offline() {
    let node = Node::start(with_list().with_online(Duration::ZERO, Down));
    let page = |query| node.get(&format!("/api/online?{query}")).body;
    eventually("the node has started", || page("") == json!({ "users": [], "next": null }));
    let mut clients = Vec::from([7, 10, 7, 8, 9].map(|user| connect(&node, user)));
    eventually("all are listed", || page("")["users"] == json!(["users:10", "users:7", "users:8", "users:9"]));
    assert_eq!(page("limit=2"), json!({ "users": ["users:10", "users:7"], "next": "users:7" }));
    assert_eq!(page("limit=2&after=users%3A7"), json!({ "users": ["users:8", "users:9"], "next": null }));
    assert_eq!(outcome(&node.get("/api/online?limit=1001")), json!([400, "invalid", "limit"]));
    assert_eq!(outcome(&node.ask("GET /api/online HTTP/1.1\r\nhost: h\r\n\r\n"))[0], 401);
    clients.truncate(1);
    eventually("the others leave", || page("") == json!({ "users": ["users:7"], "next": null }));
}

#[test]
fn a_node_lists_the_users_of_others_but_nobody_without_its_broker() {
    let hub = Hub::new();
    let adapters = ["a", "b"].map(|name| hub.node(name));
    let [one, other] =
        adapters.clone().map(|it| Node::start(with_list().with_online(Duration::ZERO, Down).with_adapter(it)));
    let _client = connect(&one, 7);
    eventually("the user is listed", || other.get("/api/online").body["users"] == json!(["users:7"]));
    wingbeat_channels::Adapter::shutdown(&adapters[1]);
    eventually("there is no list", || outcome(&other.get("/api/online")) == json!([503, "unavailable", null]));
}

#[test]
fn the_route_names_what_it_needs_and_leaves_an_application_its_own() {
    let answer = Node::start(with_list()).get("/api/online");
    assert_eq!(outcome(&answer), json!([404, "not_found", "path"]));
    assert!(answer.body["message"].as_str().unwrap().contains("--webhook"));
    let endpoint = endpoint(config()).with_online(Duration::ZERO, Down);
    let node = Node::start_in(endpoint, |api| api.route("/api/online", get(async || "[7]")));
    assert_eq!(node.get("/api/online").body, json!([7]));
}

#[test]
fn the_route_for_one_user_exists_only_with_its_option() {
    let node = Node::start_in(endpoint(config()), |api| api.route("/api/user", get(async || "[7]")));
    assert_eq!(node.get("/api/user?id=users:7").body, json!([7]));

    let node = Node::start(without_api(config()).with_api(ApiOptions::new().with_key(KEY).with_user_info()));
    let _client = connect(&node, 7);
    let connections = || node.get("/api/user?id=users:7").body["connections"].clone();
    eventually("the user is listed", || connections()[0]["transport"] == "websocket");
    assert_eq!(connections()[0]["expires_at"], json!(null));
}
