//! The second room type of the tests. It uses tasks, a timer and binary payloads, and its socket authorizes its
//! members.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::sleep;
use wingbeat_channels::pubsub::Hub;
use wingbeat_channels::testing::TestChannel;
use wingbeat_channels::{Outcome, Payload, Refusal, Topic};
use wingbeat_rooms::{Access, Authorize, Bytes, Member, Room, RoomContext, RoomError, RoomOptions, RoomTask, call};

use super::{Node, Store, User, alone, run, value};

pub(crate) const JOB: &str = "job:1";

pub(crate) struct Job {
    steps: Vec<u64>,
    bytes: Option<Bytes>,
    task: Option<RoomTask>,
    ends_in_save: bool,
    store: Store,
}

#[derive(Serialize, Deserialize)]
#[serde(tag = "event", content = "payload", rename_all = "snake_case")]
pub(crate) enum Order {
    /// Starts a task that adds a step each second.
    Start {
        steps: u64,
        panics: bool,
    },
    /// Cancels the task after a wait.
    Cancel {
        ms: u64,
    },
    /// Sets the timer, which adds the step 0, or cancels it.
    Wake {
        ms: Option<u64>,
    },
    /// Removes the member with this name, between two broadcasts.
    Kick {
        name: String,
    },
    /// Removes the member with this name after a wait.
    SlowKick {
        name: String,
        ms: u64,
    },
    End,
    EndInSave,
    /// Starts tasks that each add a step at once, and waits a second.
    Flood {
        tasks: u64,
    },
    /// Starts a task that never ends, and holds a clone of the store's `token`.
    Hold,
    Steps,
    /// Stores the bytes as the room's binary snapshot, and replies with them.
    Put(Bytes),
    /// Passes a message to each method that sends, and replies with the number of `try_` methods that have failed.
    Relay {
        event: String,
        payload: Value,
    },
    /// Adds a step after a second.
    SlowStep,
    Trust {
        #[serde(skip_deserializing)]
        is_admin: bool,
    },
}

impl Room for Job {
    type State = Store;
    type In = Order;

    async fn load(topic: &Topic, cx: &mut RoomContext<Self>) -> Result<Self, RoomError> {
        let store = cx.state().clone();
        store.get().loads.push(cx.generation());
        let mut steps = store.get().lists.get(topic.as_str()).cloned().unwrap_or_default();
        match topic.subtopic() {
            "overdue" | "thrice" | "restless" | "late-overrun" => cx.set_timer(Duration::ZERO),
            "over" if steps.is_empty() => {
                steps.push(99);
                cx.end();
            }
            "over" => return Err(Refusal::reason("it is over").into()),
            _ => {}
        }
        Ok(Self { steps, bytes: None, task: None, ends_in_save: false, store })
    }

    /// A member with the name `closer` ends the room, and one with the name `usurper` kicks all other members.
    async fn handle_join(&mut self, member: &Member, cx: &mut RoomContext<Self>) -> Result<(), Refusal> {
        cx.skip_save();
        let name = &value(member.meta())["name"];
        if name == "closer" {
            cx.broadcast("last", json!({}));
            cx.end();
        } else if name == "usurper" {
            cx.broadcast("last", json!({}));
            cx.members().map(Member::id).collect::<Vec<_>>().into_iter().for_each(|id| cx.kick(id));
        }
        Ok(())
    }

    fn snapshot(&self, _: &Member) -> impl Serialize {
        json!({ "steps": self.steps })
    }

    fn binary_snapshot(&self, _: &Member) -> Option<Bytes> {
        self.bytes.clone()
    }

    async fn handle_call(&mut self, order: Order, from: Option<&Member>, cx: &mut RoomContext<Self>) -> Outcome {
        match order {
            Order::Start { steps, panics } => {
                self.task = Some(cx.spawn(async move |room| {
                    for n in 1..=steps {
                        sleep(Duration::from_secs(1)).await;
                        let length = room.update(move |job, cx| job.step(n, cx)).await;
                        assert!(length >= n as usize);
                    }
                    assert!(!panics, "a task panics");
                }));
            }
            Order::Cancel { ms } => {
                sleep(Duration::from_millis(ms)).await;
                self.task.as_ref().unwrap().cancel();
            }
            Order::Wake { ms: Some(ms) } => cx.set_timer(Duration::from_millis(ms)),
            Order::Wake { ms: None } => cx.cancel_timer(),
            Order::Kick { name } => {
                let id = member_named(&name, cx);
                cx.broadcast("before", json!({}));
                cx.kick(id);
                cx.broadcast("after", json!({}));
            }
            Order::SlowKick { name, ms } => {
                sleep(Duration::from_millis(ms)).await;
                cx.kick(member_named(&name, cx));
            }
            Order::End => {
                cx.end();
                self.step(99, cx);
            }
            Order::EndInSave => self.ends_in_save = true,
            Order::Flood { tasks } => {
                for n in 0..tasks {
                    cx.spawn(async move |room| _ = room.update(move |job, cx| job.step(n, cx)).await);
                }
                sleep(Duration::from_secs(1)).await;
            }
            Order::Hold => {
                let token = self.store.get().token.clone();
                cx.spawn(async move |_| {
                    let _token = token;
                    std::future::pending::<()>().await;
                });
            }
            Order::Steps => cx.skip_save(),
            Order::Put(bytes) => return Outcome::ok(Payload::Binary(self.bytes.insert(bytes).clone())),
            Order::Relay { event, payload } => return relay(&event, &payload, from.unwrap(), cx),
            Order::SlowStep => {
                sleep(Duration::from_secs(1)).await;
                self.step(1, cx);
            }
            Order::Trust { is_admin } => return Outcome::ok(json!({ "is_admin": is_admin })),
        }
        Outcome::ok(json!({ "steps": self.steps, "members": cx.members().len() }))
    }

    async fn handle_timer(&mut self, cx: &mut RoomContext<Self>) {
        let steps = self.step(0, cx);
        match cx.topic().subtopic() {
            "twice" if steps < 2 => cx.set_timer(Duration::ZERO),
            "thrice" if steps < 3 => cx.set_timer(Duration::ZERO),
            "restless" if steps < 1000 => cx.set_timer(Duration::ZERO),
            "overrun" | "late-overrun" => {
                cx.set_timer(Duration::from_millis(100));
                sleep(Duration::from_secs(1)).await;
            }
            "last" => cx.end(),
            _ => {}
        }
    }

    async fn handle_leave(&mut self, member: &Member, cx: &mut RoomContext<Self>) {
        cx.skip_save();
        cx.broadcast("left", member.meta().clone());
    }

    async fn save(&mut self, cx: &mut RoomContext<Self>) -> Result<(), RoomError> {
        self.store.wait().await?;
        self.store.get().lists.insert(cx.topic().to_string(), self.steps.clone());
        if self.ends_in_save {
            cx.end();
        }
        Ok(())
    }
}

impl Job {
    fn step(&mut self, n: u64, cx: &mut RoomContext<Self>) -> usize {
        self.steps.push(n);
        cx.broadcast("step", json!({ "n": n }));
        self.steps.len()
    }
}

fn relay(event: &str, payload: &Value, from: &Member, cx: &mut RoomContext<Job>) -> Outcome {
    cx.broadcast(event, payload);
    cx.broadcast_from(from, event, payload);
    cx.push(from.id(), event, payload);
    cx.broadcast_event(payload);
    cx.broadcast_event_from(from, payload);
    cx.push_event(from.id(), payload);
    let results = [
        cx.try_broadcast(event, payload),
        cx.try_broadcast_from(from, event, payload),
        cx.try_push(from.id(), event, payload),
    ];
    Outcome::ok(json!({ "errors": results.iter().filter(|result| result.is_err()).count() }))
}

fn member_named(name: &str, cx: &RoomContext<Job>) -> u64 {
    cx.members().find(|member| value(member.meta())["name"] == name).unwrap().id()
}

impl Drop for Job {
    fn drop(&mut self) {
        self.store.get().drops += 1;
    }
}

impl Authorize<Job> for User {
    async fn authorize(&self, _: &Topic, payload: Payload, _: &Store) -> Result<Access<Job>, Refusal> {
        let params: Value = payload.parse()?;
        let name = params["name"].as_str().ok_or(Refusal::reason("no name"))?;
        let access = Access::new(json!({ "name": name }));
        Ok(if name == "reader" { access.with_call_filter(|order| matches!(order, Order::Steps)) } else { access })
    }
}

impl Store {
    pub(crate) fn steps(&self) -> Vec<u64> {
        self.get().lists.get(JOB).cloned().unwrap_or_default()
    }
}

impl Node {
    pub(crate) async fn enter(&self, name: &str) -> TestChannel {
        self.try_join(JOB, json!({ "name": name })).await.unwrap().1
    }

    pub(crate) async fn order(&self, order: Order) -> Value {
        value(&call::<Job>(self.0.handle(), JOB, order).await.unwrap())
    }
}

/// Runs a test with two nodes, of which the first has loaded the job.
pub(crate) fn job_elsewhere(options: RoomOptions, test: impl AsyncFnOnce(Node, Node, Store)) {
    run(async {
        let (hub, store) = (Hub::new(), Store::default());
        let [owner, guest] = ["owner", "guest"].map(|name| Node::on(hub.node(name), &store, &options));
        owner.order(Order::Steps).await;
        test(owner, guest, store).await;
    });
}

/// Runs a test twice: on a single node, and on a node that finds the job loaded on another node.
pub(crate) fn job_here_and_elsewhere(options: RoomOptions, test: impl AsyncFn(Node, Store)) {
    alone(options.clone(), &test);
    println!("the room is on another node");
    job_elsewhere(options, async |_owner, guest, store| test(guest, store).await);
}
