//! A socket whose messages use each kind of type and each attribute of serde that changes their JSON.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use wingbeat_channels::typescript::ChannelTypes;
use wingbeat_channels::{
    Channel, ConnectInfo, Context, Joined, Outcome, Params, Payload, RawEvent, Refusal, Reply, Routes, Socket, Topic,
};

/// A card on a board.
///
/// Its text may contain */ and `anything`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(super) struct Card {
    /// Below 2^53.
    card_id: u64,
    owner: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    colour: Option<Colour>,
    #[serde(default)]
    is_pinned: bool,
    #[serde(skip_serializing, default)]
    #[expect(dead_code, reason = "only its type matters")]
    password: String,
    #[serde(rename(serialize = "shown-at", deserialize = "at"))]
    at: Point,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct Point(f64, f64);

#[derive(Serialize, Deserialize, JsonSchema, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub(super) enum Colour {
    Red,
    /// With a comment, a variant gets a schema of its own.
    LightBlue,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct Page<T> {
    items: Vec<T>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct Group {
    children: Vec<Node>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum Node {
    Group(Group),
    Text { text: String },
    Rule,
}

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) enum External {
    Nothing,
    Count(u8),
    Pair { left: u8 },
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub(super) enum Id {
    Number(i64),
    Text(String),
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub(super) enum Link {
    Outer { address: String },
    Inner { card: u8 },
}

/// Its name is taken by the list of routes.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(rename = "Routes", transparent)]
pub(super) struct Größe(u8);

#[derive(Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "größe/1 %")]
pub(super) struct Odd {
    size: Größe,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(super) enum Edit {
    /// Adds a card.
    Add(Card),
    Typing,
    #[serde(rename = "tree:set")]
    Tree {
        root: Node,
    },
    Lists {
        pair: [u8; 2],
        ids: Vec<Option<Id>>,
        variants: Vec<External>,
        points: Page<Point>,
        colours: Page<Colour>,
        odd: Odd,
    },
    Maps {
        by_number: BTreeMap<u32, String>,
        by_colour: BTreeMap<Colour, u8>,
        anything: Value,
    },
    Flat {
        depth: u8,
        #[serde(flatten)]
        node: Node,
    },
    Optional {
        depth: u8,
        #[serde(flatten)]
        node: Option<Node>,
        #[serde(flatten)]
        link: Option<Link>,
    },
    Open {
        depth: u8,
        #[serde(flatten)]
        more: BTreeMap<String, String>,
    },
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(super) enum Heard {
    Cleared {},
    #[serde(untagged)]
    Edit(Edit),
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Person {
    name: String,
}

#[derive(Serialize, JsonSchema)]
struct Full {
    limit: u8,
}

pub(super) struct Typed;

impl Socket for Typed {
    type State = ();

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<Puppet>("board:lobby").with_types(ChannelTypes::new().with_join_reply::<Vec<String>>());
        let types = ChannelTypes::new().with_join_payload::<Person>().with_join_reply::<Page<Card>>();
        let types = types.with_pushes::<Edit>().with_reply::<Id>("add").with_error::<Full>();
        let types = types.with_question::<Full, Person>("who leaves");
        routes.channel::<Puppet>("board:*").with_types(types.with_events::<Heard>().with_meta::<Person>());
        routes.channel::<Puppet>("`${odd}\\:*");
    }

    async fn connect(_: &Params, _: &ConnectInfo<()>) -> Result<Self, Refusal> {
        Ok(Self)
    }
}

/// A channel that sends whatever its client asks for, whether or not it matches the declared types.
struct Puppet;

impl Channel for Puppet {
    type Socket = Typed;
    type In = RawEvent;

    async fn join(_: &Topic, payload: Payload, _: &mut Context<Self>) -> Result<Joined<Self>, Refusal> {
        Ok(Joined::with(Self, payload))
    }

    async fn handle_in(&mut self, RawEvent { payload, .. }: RawEvent, cx: &mut Context<Self>) -> Outcome {
        let (what, value): (String, Value) = payload.parse().unwrap();
        match what.as_str() {
            "ok" | "error" => return Reply::with(what, value).into(),
            "track" => drop(cx.track("ada", value).unwrap()),
            "who leaves" | "who stays" => drop(cx.ask::<Value>(&what, value).await),
            event => cx.push(event, value),
        }
        Outcome::error(json!({ "reason": "done" }))
    }
}
