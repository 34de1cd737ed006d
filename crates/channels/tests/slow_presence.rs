//! Tests members that read too slowly for the presence diffs: who skips diffs, and that the list is right in the end.
//! Uses real sockets, so the diffs must exceed what the kernel buffers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::RwLock;
use wingbeat_channels::presence::{Presence, PresenceOptions, Presences, Tracked};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Delivery, Endpoint, EndpointHandle, Intercepted, Joined, LongPollOptions,
    MountOptions, Outcome, Params, Payload, RawEvent, Refusal, Routes, Socket, Topic, not_found,
};
use wingbeat_phoenix::PayloadRef;
use wingbeat_testkit::{block_on, eventually};

use crate::support::clock::Clock;
use crate::support::poller::Poller;
use crate::support::{Client, Started};

/// The size of a meta. A diff has the old meta and the new one.
const PAD: usize = 1000;

/// The number of diffs in a burst: 4 MB, which is more than the kernel buffers, and less than the server queues.
const BURST: usize = 2000;

/// The number of diffs that follow a burst once the client counts as slow.
const LATE: usize = 50;

struct User(String);

impl Socket for User {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Listing>("doc:*");
        routes.channel::<Listing>("fetched:*");
        routes.channel::<Intercepting>("seen:*");
    }

    async fn connect(params: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self(params.get("name").unwrap_or("anyone").into()))
    }

    fn id(&self) -> Option<String> {
        Some(self.0.clone())
    }

    fn scope(&self, name: &str, _: PayloadRef<'_>) -> Topic {
        scoped(name).into()
    }

    fn unscope(topic: &str) -> &str {
        topic.split_once('/').map_or(topic, |(_, name)| name)
    }
}

fn scoped(name: &str) -> String {
    format!("acme/{name}")
}

/// Sends the list, except in `doc:unlisted`.
struct Listing;

impl Channel for Listing {
    type Socket = User;
    type In = RawEvent;

    async fn join(topic: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        if !topic.ends_with("unlisted") {
            cx.push_presences().await;
        }
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

struct Intercepting;

impl Channel for Intercepting {
    type Socket = User;
    type In = RawEvent;
    const INTERCEPT: &'static [&'static str] = &["presence_diff"];

    async fn join(_: &Topic, _: Payload, cx: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        cx.push_presences().await;
        Ok(Self.into())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }

    async fn handle_out(&mut self, _: &Intercepted, _: &mut Context<Self>) -> Delivery {
        Delivery::Pass
    }
}

/// Delays each list with the key `anchor` while a test holds the gate. That key never changes, so no diff has it.
#[derive(Clone, Default)]
struct GatedFetch {
    gate: Arc<RwLock<()>>,
    lists: Arc<AtomicUsize>,
}

impl Presence for GatedFetch {
    fn options(&self) -> PresenceOptions {
        options()
    }

    async fn fetch(&self, _: &Topic, presences: &mut Presences) {
        if presences.find("anchor").is_some() {
            self.lists.fetch_add(1, Ordering::SeqCst);
            drop(self.gate.read().await);
        }
    }
}

/// Each change gets a diff of its own.
fn options() -> PresenceOptions {
    PresenceOptions::new().with_window(Duration::ZERO)
}

struct Server {
    running: Started,
    handle: EndpointHandle,
    fetch: GatedFetch,
}

fn serve() -> Server {
    let mut config = Config::new().with_listen(([127, 0, 0, 1], 0).into()).with_threads(1);
    config.transport.send_buffer_bytes = Some(32 << 10);
    let mount = MountOptions::new().with_timeout(None).with_longpoll(LongPollOptions::new());
    let fetch = GatedFetch::default();
    let endpoint = Endpoint::new(config)
        .socket_with::<User>("/socket", mount)
        .with_presence("acme/fetched:*", fetch.clone())
        .with_presence("*", options());
    let handle = endpoint.handle();
    Server { running: Started::of(endpoint.start(not_found()).expect("a loopback port")), handle, fetch }
}

impl Server {
    fn connect(&self, name: &str) -> Client {
        Client::connect(self.running.addr(), &format!("/socket/websocket?vsn=2.0.0&name={name}"))
    }

    /// A member that has read its first list, if it gets one.
    fn join(&self, name: &str, topic: &'static str) -> (Client, Page) {
        let mut client = self.connect(name);
        let mut page = Page::new(topic);
        join_topic(&mut client, "1", topic);
        if !topic.ends_with("unlisted") {
            page.read_until(&mut client, |page| page.lists == 1);
        }
        (client, page)
    }

    fn track(&self, topic: &str, key: &str) -> Tracked {
        let clock = self.running.clock();
        let _paused = clock.enter();
        self.handle.track(scoped(topic), key, json!({ "pad": "x".repeat(PAD) })).expect("there is space")
    }

    fn writer(&self, topic: &'static str) -> Writer {
        let tracked = self.track(topic, "writer");
        let (reader, page) = self.join("reader", topic);
        Writer { tracked, reader, page, clock: self.running.clock() }
    }

    /// Makes the members that don't read slow: they miss a burst, and are still behind when more diffs come.
    fn overwhelm(&self, writer: &mut Writer) {
        writer.change(BURST);
        self.running.clock().advance(Duration::from_secs(2));
        writer.change(LATE);
    }
}

/// Joins, and reads the reply.
fn join_topic(client: &mut Client, join_ref: &str, topic: &str) {
    client.send(&format!(r#"["{join_ref}","{join_ref}","{topic}","phx_join",{{}}]"#));
    let reply = client.recv();
    assert!(reply.ends_with(r#""phx_reply",{"response":{},"status":"ok"}]"#), "{reply}");
}

/// Changes a presence, and has a member that reads each diff at once.
struct Writer {
    tracked: Tracked,
    reader: Client,
    page: Page,
    clock: Clock,
}

impl Writer {
    fn change(&mut self, times: usize) {
        // A change is due by the clock of the thread that makes it.
        let _paused = self.clock.enter();
        for _ in 0..times {
            let phx_ref = self.tracked.update(json!({ "pad": "x".repeat(PAD) })).expect("it is tracked").to_string();
            self.page.read_until(&mut self.reader, |page| page.refs.contains(&phx_ref));
        }
        assert!(self.page.lists <= 1, "a member that reads gets diffs");
    }

    fn catch_up(&self, page: &mut Page, client: &mut Client) {
        page.read_until(client, |page| page.refs == self.page.refs);
    }
}

/// What a client knows about one topic.
#[derive(Default)]
struct Page {
    topic: &'static str,
    refs: BTreeSet<String>,
    lists: usize,
    diffs: usize,
    /// The `n` of each `news` broadcast.
    news: Vec<u64>,
    is_closed: bool,
}

impl Page {
    fn new(topic: &'static str) -> Self {
        Self { topic, ..Self::default() }
    }

    fn read_until(&mut self, client: &mut Client, is_done: impl Fn(&Self) -> bool) {
        while !is_done(self) {
            self.handle(&client.recv());
        }
    }

    fn handle(&mut self, text: &str) {
        let message: Value = serde_json::from_str(text).unwrap_or_else(|_| panic!("{text}"));
        if message[2] != scoped(self.topic) {
            return;
        }
        let payload = &message[4];
        match message[3].as_str().expect("an event") {
            "presence_state" => {
                assert!(message[0].is_string(), "a list has the ref of its join");
                self.lists += 1;
                self.refs = refs_in(payload);
            }
            "presence_diff" => {
                self.diffs += 1;
                self.refs.extend(refs_in(&payload["joins"]));
                for gone in refs_in(&payload["leaves"]) {
                    self.refs.remove(&gone);
                }
            }
            "news" => self.news.push(payload["n"].as_u64().expect("a number")),
            "phx_close" => self.is_closed = true,
            "phx_reply" => {}
            other => panic!("{other}"),
        }
    }
}

fn refs_in(presences: &Value) -> BTreeSet<String> {
    let entries = presences.as_object().expect("presences").values();
    let metas = entries.flat_map(|entry| entry["metas"].as_array().expect("metas"));
    metas.map(|meta| meta["phx_ref"].as_str().expect("a ref").to_owned()).collect()
}

#[test]
fn slow_members_get_one_list_in_place_of_diffs_and_all_other_messages() {
    let server = serve();
    let mut writer = server.writer("doc:1");
    let slow = [(); 4].map(|()| server.join("slow", "doc:1"));
    server.overwhelm(&mut writer);
    // These diffs alone would exceed the queue of a connection.
    for n in 0..8 {
        server.handle.broadcast(scoped("doc:1"), "news", json!({ "n": n })).unwrap();
        writer.change(BURST);
    }
    for (mut client, mut page) in slow {
        writer.catch_up(&mut page, &mut client);
        assert_eq!(page.lists, 2);
        assert!(page.diffs <= BURST, "{}", page.diffs);
        assert_eq!(page.news, Vec::from_iter(0..8));

        writer.change(1);
        writer.catch_up(&mut page, &mut client);
        assert_eq!(page.lists, 2, "the diffs continue");
        client.expect_silence();
    }
}

#[test]
fn a_short_burst_costs_no_diff() {
    let server = serve();
    let mut writer = server.writer("doc:1");
    let (mut client, mut page) = server.join("busy", "doc:1");
    writer.change(BURST);
    writer.catch_up(&mut page, &mut client);
    assert_eq!((page.lists, page.diffs), (1, BURST));
}

#[test]
fn a_burst_that_would_fill_the_queue_is_replaced_at_once() {
    let server = serve();
    let mut writer = server.writer("doc:1");
    let (mut client, mut page) = server.join("slow", "doc:1");
    writer.change(8 * BURST);
    writer.catch_up(&mut page, &mut client);
    assert_eq!(page.lists, 2);
}

#[test]
fn a_large_list_on_its_way_causes_no_further_list() {
    let server = serve();
    let _crowd = Vec::from_iter((0..4000).map(|n| server.track("doc:1", &n.to_string())));
    let mut writer = server.writer("doc:1");
    let mut client = server.connect("slow");
    let mut page = Page::new("doc:1");
    join_topic(&mut client, "1", "doc:1");
    for _ in 0..3 {
        server.running.clock().advance(Duration::from_secs(2));
        writer.change(200);
    }
    writer.catch_up(&mut page, &mut client);
    client.expect_silence();
    assert_eq!(page.lists, 1);
}

#[test]
fn a_member_gets_every_diff_if_its_channel_intercepts_them_or_has_sent_no_list() {
    for topic in ["seen:1", "doc:unlisted"] {
        let server = serve();
        let mut writer = server.writer(topic);
        let (mut client, mut page) = server.join("slow", topic);
        let lists = page.lists;
        server.overwhelm(&mut writer);
        writer.catch_up(&mut page, &mut client);
        client.expect_silence();
        assert_eq!((page.lists, page.diffs), (lists, BURST + LATE), "{topic}");
    }
}

#[test]
fn each_stale_topic_of_a_connection_gets_its_list() {
    let server = serve();
    let mut writers = ["doc:1", "doc:2"].map(|topic| server.writer(topic));
    let (mut client, first) = server.join("slow", "doc:1");
    let mut pages = [first, Page::new("doc:2")];
    join_topic(&mut client, "2", "doc:2");
    pages[1].read_until(&mut client, |page| page.lists == 1);
    server.overwhelm(&mut writers[0]);
    writers[1].change(LATE);
    while pages.iter().zip(&writers).any(|(page, writer)| page.refs != writer.page.refs) {
        let text = client.recv();
        pages.iter_mut().for_each(|page| page.handle(&text));
    }
    assert_eq!(pages.map(|page| page.lists), [2, 2]);
}

#[test]
fn a_member_that_leaves_or_rejoins_while_it_is_behind_gets_no_extra_list() {
    for (event, lists) in [("phx_leave", 1), ("phx_join", 2)] {
        let server = serve();
        let mut writer = server.writer("doc:1");
        let (mut client, mut page) = server.join("slow", "doc:1");
        server.overwhelm(&mut writer);
        let join_ref = if event == "phx_join" { "2" } else { "1" };
        client.send(&format!(r#"["{join_ref}","2","doc:1","{event}",{{}}]"#));
        server.running.clock().advance(Duration::from_millis(100));
        page.read_until(&mut client, |page| page.is_closed && page.lists == lists);
        client.expect_silence();
    }
}

/// Makes `slow` skip diffs and catch up, and calls `meanwhile` while `fetch` delays its new list.
fn with_delayed_list(meanwhile: impl FnOnce(&Server, &mut Writer)) -> (Server, Writer, Client, Page, Tracked) {
    let server = serve();
    let anchor = server.track("fetched:1", "anchor");
    let mut writer = server.writer("fetched:1");
    let (mut client, mut page) = server.join("slow", "fetched:1");
    server.overwhelm(&mut writer);

    let gate = block_on(server.fetch.gate.clone().write_owned());
    let lists = server.fetch.lists.load(Ordering::SeqCst);
    server.handle.broadcast(scoped("fetched:1"), "news", json!({ "n": 0 })).unwrap();
    page.read_until(&mut client, |page| !page.news.is_empty());
    eventually("the list is being built", || server.fetch.lists.load(Ordering::SeqCst) > lists);
    meanwhile(&server, &mut writer);
    drop(gate);
    (server, writer, client, page, anchor)
}

#[test]
fn diffs_that_are_newer_than_the_list_follow_it() {
    // The larger number of diffs is too much to hold, and needs another list.
    for (changes, lists) in [(3, 2), (2 * BURST, 3)] {
        let (_server, writer, mut client, mut page, _anchor) = with_delayed_list(|_, writer| writer.change(changes));
        page.read_until(&mut client, |page| page.lists == lists);
        writer.catch_up(&mut page, &mut client);
        client.expect_silence();
    }
}

#[test]
fn a_member_that_is_kicked_while_its_list_is_built_does_not_get_it() {
    let (server, _writer, mut client, mut page, _anchor) = with_delayed_list(|server, _| {
        server.handle.kick("slow", scoped("fetched:1")).unwrap();
        server.running.clock().advance(Duration::from_millis(100));
    });
    page.read_until(&mut client, |page| page.is_closed);
    server.running.clock().advance(Duration::from_millis(100));
    client.expect_silence();
    assert_eq!(page.lists, 1);
}

#[test]
fn a_slow_long_poll_client_gets_a_list_too() {
    let server = serve();
    let mut writer = server.writer("doc:1");
    let poller = Poller::open(server.running.addr(), "/socket/longpoll?vsn=2.0.0");
    let mut page = Page::new("doc:1");
    let poll = |page: &mut Page| poller.poll().messages().iter().for_each(|text| page.handle(text));
    assert_eq!(poller.post(r#"["1","1","doc:1","phx_join",{}]"#), 200);
    while page.lists == 0 {
        poll(&mut page);
    }
    server.overwhelm(&mut writer);
    while page.refs != writer.page.refs {
        poll(&mut page);
    }
    assert_eq!(page.lists, 2);
}
