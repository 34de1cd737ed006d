//! Generated TypeScript, and the kit's check against the same types. `conformance/packages/package` gives `channels.ts`
//! and `values.json` of this folder to `tsc`, which must accept and refuse the same values as the kit does here.

mod app;

use std::fs;
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Value, json};
use wingbeat_channels::testing::TestEndpoint;
use wingbeat_channels::typescript::{self, ChannelTypes};
use wingbeat_channels::{
    Channel, Config, ConnectInfo, Context, Endpoint, Joined, Outcome, Params, Payload, RawEvent, Refusal, Routes,
    Socket, Topic,
};
use wingbeat_phoenix::{FromEvent, Name};

use app::{Edit, Heard, Typed};

#[derive(Deserialize)]
struct Values {
    pushed: Vec<(String, Value)>,
    /// The events of `pushed`, as the server writes them.
    sent: Vec<(String, Value)>,
    wrong: Vec<(String, Value, String)>,
}

fn values() -> Values {
    serde_json::from_str(include_str!("values.json")).unwrap()
}

/// The text of the panic of `run`, if there is one.
fn panic_of(run: impl FnOnce()) -> Option<String> {
    catch_unwind(AssertUnwindSafe(run)).err().map(|panic| *panic.downcast().unwrap())
}

/// Joins a board with the reply `joined`, and makes its channel send `value` as the reply or event `what`. Reads
/// nothing after the join. Returns the test kit's panic message, if there is one.
fn kit_says(joined: Value, what: &str, value: &Value) -> Option<String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build().unwrap();
    panic_of(|| {
        runtime.block_on(async {
            let endpoint = TestEndpoint::start(Endpoint::new(Config::new()).socket::<Typed>("/socket"));
            let socket = endpoint.connect::<Typed>(json!({})).await.unwrap();
            let (_, board) = socket.join("board:1", joined).await.unwrap();
            board.push("add", json!([what, value]));
            endpoint.run(tokio::time::sleep(std::time::Duration::from_secs(1))).await;
        });
    })
}

fn empty() -> Value {
    json!({ "items": [] })
}

fn folder(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("types-{name}-{}", std::process::id()));
    let _ = fs::remove_dir_all(&folder);
    folder
}

#[test]
fn the_file_for_tsc_is_current() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/typescript/channels.ts");
    if std::env::var_os("UPDATE_TYPES").is_some() {
        typescript::write::<Typed>(path).unwrap();
    }
    typescript::assert_current::<Typed>(path);
}

#[test]
fn all_that_serde_writes_fits() {
    let Values { pushed, sent, .. } = values();
    assert_eq!(pushed.len(), sent.len());
    for ((event, payload), sent) in pushed.iter().zip(sent) {
        let edit = Edit::from_event(&Name::from(&**event), Payload::json(payload).unwrap().borrow()).unwrap();
        let RawEvent { event, payload } = RawEvent::new(Heard::Edit(edit)).unwrap();
        assert_eq!((event, payload.parse().unwrap()), sent);
        assert_eq!(kit_says(empty(), &sent.0, &sent.1), None);
    }
}

#[test]
fn the_kit_names_the_field_of_an_event_that_does_not_fit() {
    let rounded = json!({ "cardId": 1_u64 << 53, "owner": null, "isPinned": false, "shown-at": [1, 2] });
    let rounded = ("add".to_owned(), rounded, "payload.cardId: JavaScript rounds 9007199254740992".to_owned());
    for (event, payload, expected) in values().wrong.into_iter().chain([rounded]) {
        let said = kit_says(empty(), &event, &payload).unwrap_or_default();
        assert!(said.contains("route board:*") && said.contains(&expected), "{payload}: {said:?}");
    }
}

#[test]
fn the_kit_checks_replies_questions_and_metas() {
    for (what, right, wrong, expected) in [
        ("ok", json!("id"), json!(true), "with_reply(\"add\")"),
        ("error", json!({ "limit": 1 }), json!({ "code": 1 }), "with_error"),
        ("who leaves", json!({ "limit": 1 }), json!({ "limit": "1" }), "with_question(\"who leaves\")"),
        (
            "track",
            json!({ "name": "Ada" }),
            json!({ "name": 1 }),
            "payload.name: expected a string, got 1; see with_meta",
        ),
    ] {
        assert_eq!(kit_says(empty(), what, &right), None);
        let said = kit_says(empty(), what, &wrong).unwrap_or_default();
        assert!(said.contains(expected), "{what}: {said:?}");
    }
    let said = kit_says(empty(), "who stays", &json!({})).unwrap_or_default();
    assert!(said.contains("with_question has no event \"who stays\""), "{said:?}");
    let said = kit_says(json!({}), "ok", &json!(1)).unwrap_or_default();
    assert!(said.contains("payload.items: it is missing; see with_join_reply"), "{said:?}");
}

#[test]
fn a_stale_or_missing_file_fails_the_test() {
    let folder = folder("stale");
    let path = folder.join("src/channels.ts");
    let said = || panic_of(|| typescript::assert_current::<Typed>(&path));
    assert!(said().unwrap().contains("channels.ts cannot be read"));
    typescript::write::<Typed>(&path).unwrap();
    assert_eq!(said(), None);

    let written = fs::read_to_string(&path).unwrap();
    let from_windows = format!("\u{FEFF}{}\r\n", written.replace('\n', "\r\n"));
    fs::write(&path, &from_windows).unwrap();
    typescript::write::<Typed>(&path).unwrap();
    assert_eq!((said(), fs::read_to_string(&path).unwrap()), (None, from_windows), "a current file stays untouched");

    fs::write(&path, written.replace("cardId", "id")).unwrap();
    let stale = said().unwrap();
    assert!(stale.contains("expected:   cardId: number;\n     found:   id: number;"), "{stale}");
    typescript::write::<Typed>(&path).unwrap();
    assert_eq!(said(), None);
    fs::remove_dir_all(folder).unwrap();
}

#[test]
fn a_file_of_the_user_is_not_overwritten() {
    let folder = folder("foreign");
    let path = folder.join("main.ts");
    fs::create_dir_all(&folder).unwrap();
    fs::write(&path, "start();\n").unwrap();
    let error = typescript::write::<Typed>(&path).unwrap_err().to_string();
    assert!(error.ends_with("main.ts exists and has no generated types; delete it or choose another file"), "{error}");
    assert_eq!(fs::read_to_string(&path).unwrap(), "start();\n");
    fs::remove_dir_all(folder).unwrap();
}

/// A socket with one route, whose pushes and events are `T`, with a reply to `say`.
struct Declared<T>(PhantomData<fn() -> T>);

impl<T: JsonSchema + 'static> Socket for Declared<T> {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        let types = ChannelTypes::new().with_pushes::<T>().with_reply::<u8>("say").with_events::<T>();
        routes.channel::<Self>("room:*").with_types(types);
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Err(Refusal::plain())
    }
}

impl<T: JsonSchema + 'static> Channel for Declared<T> {
    type Socket = Self;
    type In = RawEvent;

    async fn join(_: &Topic, _: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Err(Refusal::plain())
    }

    async fn handle_in(&mut self, _: RawEvent, _: &mut Context<Self>) -> Outcome {
        Outcome::NoReply
    }
}

#[test]
#[expect(dead_code, reason = "only the types matter")]
fn a_wrong_declaration_is_an_error() {
    #[derive(JsonSchema)]
    enum Untagged {
        Say { text: String },
    }
    #[derive(JsonSchema)]
    #[serde(tag = "event")]
    enum WithoutContent {
        Say { text: String },
    }
    #[derive(JsonSchema)]
    #[serde(tag = "event", content = "payload", rename_all = "snake_case")]
    enum Text {
        Say(String),
    }
    #[derive(JsonSchema)]
    #[serde(tag = "event", content = "payload")]
    enum Capital {
        Say,
    }
    let path = folder("wrong").join("channels.ts");
    let tags = "route room:*: expected an enum with #[serde(tag = \"event\", content = \"payload\")]";
    for (written, expected) in [
        (typescript::write::<Declared<Untagged>>(&path), tags),
        (typescript::write::<Declared<WithoutContent>>(&path), tags),
        (
            typescript::write::<Declared<Capital>>(&path),
            "for \"say\", expected one of the events of with_pushes: [\"Say\"]",
        ),
    ] {
        let error = written.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    assert!(!path.exists());
    typescript::write::<Declared<Text>>(&path).expect("an event may carry any JSON");
    assert!(std::fs::read_to_string(&path).unwrap().contains("say: string"));
}
