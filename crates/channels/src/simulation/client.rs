//! A client that joins the three topics again and again, and checks what it gets.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use wingbeat_phoenix::events;
use wingbeat_transport::OwnedMessage;

use super::world::{EVENT, JoinRecord, OrderWorld, SimulatedTopic};
use crate::testing::TestSocket;

pub(super) struct OrderClient {
    index: usize,
    socket: TestSocket,
    refs: u64,
    /// By topic: the ref of the current join, and the numbers of the messages that the client has received in that
    /// join.
    channels: BTreeMap<SimulatedTopic, (String, Vec<usize>)>,
    /// The highest number of a message that the client has received. A reply to a push also raises it, to the number of
    /// the message that the channel had broadcast before that reply.
    newest: Option<usize>,
    /// The last position that the history has sent, and the number of the first message that the next join must
    /// recover.
    position: Option<Value>,
    resumes_with: Option<usize>,
}

impl OrderClient {
    pub(super) fn new(index: usize, socket: TestSocket) -> Self {
        Self { index, socket, refs: 0, channels: BTreeMap::new(), newest: None, position: None, resumes_with: None }
    }

    /// Chooses a topic and joins it, or pushes to it if the client has joined it already.
    pub(super) fn send(&mut self, world: &mut OrderWorld) {
        self.refs += 1;
        let (kind, message_ref) = (world.choose_kind(), self.refs.to_string());
        if let Some((join_ref, _)) = self.channels.get(&kind) {
            return self.socket.send_text(&json!([join_ref, message_ref, kind.topic(), "act", {}]).to_string());
        }
        let payload =
            if kind == SimulatedTopic::History { json!({ "phx_history": { "at": self.position } }) } else { json!({}) };
        self.socket.send_text(&json!([message_ref, message_ref, kind.topic(), events::JOIN, payload]).to_string());
        let first = self.resumes_with.filter(|_| kind == SimulatedTopic::History);
        world.joins.insert((self.index, kind), JoinRecord { first, ..JoinRecord::default() });
        self.channels.insert(kind, (message_ref, Vec::new()));
    }

    /// Reads all that has arrived.
    pub(super) fn receive(&mut self, world: &mut OrderWorld) -> Result<(), String> {
        while let Some(OwnedMessage::Text(text)) = crate::testing::socket::memory_client(&self.socket).try_recv() {
            let frame = serde_json::from_str(&text).expect("the server sends JSON");
            self.handle_frame(frame, world).map_err(|broken| format!("client {}, at {text}: {broken}", self.index))?;
        }
        Ok(())
    }

    fn handle_frame(&mut self, frame: [Value; 5], world: &mut OrderWorld) -> Result<(), String> {
        let [_, message_ref, topic, event, payload] = frame;
        let (kind, event) =
            (SimulatedTopic::of(topic.as_str().unwrap_or_default()), event.as_str().unwrap_or_default());
        let number = |value: &Value| value.as_u64().map(|number| number as usize);
        if event == events::REPLY && self.channels.get(&kind).is_none_or(|(join_ref, _)| message_ref != *join_ref) {
            self.newest = self.newest.max(number(&payload["response"]["after"]));
            return Ok(());
        }
        let join = world.joins.get_mut(&(self.index, kind)).ok_or("the channel has ended")?;
        match (event, join.answered_at) {
            (events::REPLY, None) if payload["status"] == "ok" => join.answered_at = Some(world.sent.len()),
            (events::HISTORY, Some(_)) if payload["state"] != "gap" => self.position = Some(payload["at"].clone()),
            (events::CLOSE, Some(_)) if join.ended_at.is_some() => self.handle_close(kind, world)?,
            (EVENT, Some(answered_at)) => {
                let number = number(&payload["number"]).expect("each message has a number");
                // Messages that a room has held back for a join, or that a history replays, follow the reply to the
                // join. Newer messages of other topics may therefore arrive before them.
                let is_caught_up_on = join.first.is_some() && number < answered_at;
                match (is_caught_up_on, kind) {
                    (false, _) if self.newest >= Some(number) => {
                        return Err(format!("it came after {:?}", self.newest));
                    }
                    (false, _) => {}
                    (true, SimulatedTopic::Room) => {
                        _ = world.reached.insert("a change waits for the reply to a join");
                    }
                    (true, _) => drop(world.reached.insert("a history is replayed")),
                }
                self.newest = self.newest.max(Some(number));
                self.position = (kind == SimulatedTopic::History).then_some(message_ref).or(self.position.take());
                self.channels.entry(kind).or_default().1.push(number);
            }
            _ => return Err("nothing explains this message".into()),
        }
        Ok(())
    }

    fn handle_close(&mut self, kind: SimulatedTopic, world: &mut OrderWorld) -> Result<(), String> {
        self.check_join(kind, world)?;
        let ended_at = world.joins.remove(&(self.index, kind)).and_then(|join| join.ended_at);
        self.resumes_with = ended_at.filter(|_| kind == SimulatedTopic::History).or(self.resumes_with);
        self.channels.remove(&kind);
        Ok(())
    }

    /// Checks each join that has not ended. Call this when the worker is idle and the client has read all messages.
    pub(super) fn check_open_joins(&self, world: &OrderWorld) -> Result<(), String> {
        self.channels.keys().try_for_each(|kind| match &world.joins[&(self.index, *kind)] {
            JoinRecord { ended_at: Some(_), .. } => {
                Err(format!("client {} is still in {kind:?} after its end", self.index))
            }
            JoinRecord { waiting: Some(_), .. } => Ok(()),
            _ => self.check_join(*kind, world),
        })
    }

    /// Checks that a join has received exactly the messages that are due to it. If the server has promised no first
    /// message, the join may also receive messages that were sent before its reply.
    fn check_join(&self, kind: SimulatedTopic, world: &OrderWorld) -> Result<(), String> {
        let (join, (_, heard)) = (&world.joins[&(self.index, kind)], &self.channels[&kind]);
        let answered_at = join.answered_at.ok_or_else(|| format!("the join of {kind:?} has no reply"))?;
        let first = join.first.unwrap_or_else(|| heard.first().map_or(answered_at, |first| answered_at.min(*first)));
        let is_due = |number: &usize| [(kind, None), (kind, Some(self.index))].contains(&world.sent[*number]);
        let due: Vec<_> = (first..join.ended_at.unwrap_or(world.sent.len())).filter(is_due).collect();
        if *heard == due { Ok(()) } else { Err(format!("expected {due:?} in {kind:?}, got {heard:?}")) }
    }
}
