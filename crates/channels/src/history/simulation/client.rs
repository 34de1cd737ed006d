//! A simulated client with its connection, which checks that it gets the right messages.

use std::collections::{HashSet, VecDeque};

use serde_json::json;
use wingbeat_phoenix::IntoPayload as _;

use super::*;
use crate::delivery::{DeliveryLane, Interest, MemberIndex};
use crate::history::ReplayClient as Connection;
use crate::serializers::SerializerId;

/// What the server sends.
enum ServerFrame {
    Joined(HistoryAnswer),
    Message(Position, u64),
    Heartbeat(Position),
    Gap(Position),
    /// A frame of another topic. It only fills the connection.
    Other,
}

/// A connection with one join, which the worker answers later.
struct ClientLink {
    node: usize,
    worker: usize,
    member: Member,
    request: HistoryRequest,
    /// The worker's registration for the topic; set while `Channel::join` runs.
    interest: Option<Interest>,
    /// Set once the worker has handled the join.
    index: Option<MemberIndex>,
    /// Whether the client has got the answer to its request for the history.
    has_answer: bool,
    frames: VecDeque<ServerFrame>,
    /// The server has seen the connection congested, and waits for it to drain.
    is_congested: bool,
}

pub(super) struct HistoryClient {
    index: usize,
    topic: usize,
    /// The last position that the client got, which it sends when it joins again.
    at: Option<Position>,
    author: Option<Author>,
    /// The numbers of the messages that the client got since it last loaded its state.
    numbers: HashSet<u64>,
    /// How many messages had been sent when the client last loaded its state.
    loaded_after: u64,
    link: Option<ClientLink>,
    has_announcement: bool,
}

impl Connection for ClientLink {
    fn send_answer(&mut self, answer: HistoryAnswer) {
        self.frames.push_back(ServerFrame::Joined(answer));
    }

    fn send(&mut self, broadcast: &Broadcast) -> bool {
        let position = broadcast.stamp().expect("it has a history").position;
        self.frames.push_back(ServerFrame::Message(position, broadcast.event().parse().expect("a number")));
        true
    }

    fn send_gap(&mut self, at: Position) {
        self.frames.push_back(ServerFrame::Gap(at));
    }

    fn is_congested(&mut self) -> bool {
        self.is_congested |= self.frames.len() > 3;
        self.is_congested
    }
}

impl HistoryClient {
    pub(super) fn new(index: usize) -> Self {
        let (topic, numbers) = (index % TOPICS.len(), HashSet::new());
        Self { index, topic, at: None, author: None, numbers, loaded_after: 0, link: None, has_announcement: false }
    }

    pub(super) fn is_at(&self, node: usize) -> bool {
        self.link.as_ref().is_some_and(|link| link.node == node)
    }

    /// The node and the worker of the connection.
    pub(super) fn worker(&self) -> Option<(usize, usize)> {
        self.link.as_ref().map(|link| (link.node, link.worker))
    }

    pub(super) fn is_member(&self, member: MemberId) -> bool {
        self.link.as_ref().is_some_and(|link| link.member.id == member)
    }

    /// Cuts the connection. Frames that the client has not read are lost.
    pub(super) fn cut(&mut self, nodes: &[HistoryNode], world: &HistoryWorld) {
        if let Some(ClientLink { node, worker, member, index: Some(index), .. }) = self.link.take() {
            let (worker, topic) = (&nodes[node].workers[worker], &world.topics[self.topic]);
            worker.registry.unsubscribe(topic, index);
            worker.progress.forget(member.id);
        }
    }

    /// Sends a new message to the client, and returns whether it was sent. Every third client has a route that sends
    /// nothing while the connection is congested.
    pub(super) fn offer(&mut self, broadcast: &Broadcast) -> bool {
        let may_wait = self.index.is_multiple_of(3);
        self.link.as_mut().is_some_and(|link| !(may_wait && link.is_congested()) && link.send(broadcast))
    }

    pub(super) fn send_gap(&mut self, at: Position) {
        self.link.iter_mut().for_each(|link| link.send_gap(at));
    }

    pub(super) fn hear_announcement(&mut self) {
        self.has_announcement = true;
    }

    pub(super) fn check_announcement(
        &mut self,
        node: usize,
        topic: usize,
        world: &mut HistoryWorld,
    ) -> Result<(), String> {
        let has_heard = std::mem::take(&mut self.has_announcement);
        let link = self.link.as_ref().filter(|link| link.node == node && link.index.is_some() && self.topic == topic);
        world.reach.announced_while_congested += u64::from(link.is_some_and(|link| link.is_congested));
        match link.is_some() && !has_heard {
            true => Err(format!("{} has joined, but missed a broadcast that no history keeps", self.index)),
            false => Ok(()),
        }
    }

    /// Broadcasts a message to all other clients, or to all.
    pub(super) fn say(&self, nodes: &mut [HistoryNode], world: &mut HistoryWorld) {
        let Some(link) = self.link.as_ref().filter(|link| link.has_answer) else { return };
        // A node remembers a sender for only a minute, and the outages of `give_ups` can delay a read for longer.
        let is_for_others = !world.has_give_ups && world.random.chance(50);
        let from = is_for_others.then_some((self.index, SubscriberId::channel(link.member.id, link.request.author)));
        nodes[link.node].broadcast(self.topic, from, world);
    }

    /// Simulates a heartbeat, whose reply gives the client a position. Before the worker has handled the join, that
    /// position stands for another topic of the same connection.
    pub(super) fn beat(&mut self, nodes: &[HistoryNode]) {
        let Some(link) = &mut self.link else { return };
        let node = &nodes[link.node];
        let at = node.workers[link.worker].progress.position(&node.feed, link.member.id..=link.member.id);
        link.frames.extend(at.map(ServerFrame::Heartbeat));
    }

    /// Advances the join by one step: the client connects and sends it, the worker begins it, or the worker finishes
    /// it.
    pub(super) fn join(&mut self, nodes: &mut [HistoryNode], world: &mut HistoryWorld) {
        let Some(link) = &mut self.link else { return self.connect(nodes, world) };
        let HistoryNode { feed, interests, workers, .. } = &mut nodes[link.node];
        let Worker { progress, registry, timer, .. } = &mut workers[link.worker];
        if link.index.is_some() {
            return;
        }
        // A node that is not ready refuses the join, unless it has stopped being ready while `Channel::join` ran.
        if progress.delivered(feed).is_none() && world.random.chance(80) {
            return self.link = None;
        }
        let (topic, request) = (&world.topics[self.topic], link.request);
        let Some(interest) = link.interest.take() else {
            return link.interest = Some(interests.add(topic, link.worker));
        };
        let history = feed.patterns().find(topic).expect("it has one");
        let replay = Replay { feed, progress, registry, topic, member: link.member };
        link.index = Some(replay.join(history, &request, interest, link, world.now));
        if let Some(at) = progress.take_timer() {
            *timer = Some(at);
            world.reach.ahead += 1;
        }
    }

    fn connect(&mut self, nodes: &[HistoryNode], world: &mut HistoryWorld) {
        let node = world.random.index(nodes.len());
        let worker = world.random.index(nodes[node].workers.len());
        let author = self.author.filter(|_| !world.has(HistoryFault::ForgetsAuthor)).map(|author| author.to_string());
        let history = json!({ "at": self.at.map(|at| at.to_string()), "self": author, "last": self.index % 2 * 9 });
        let payload = json!({ "phx_history": history }).into_payload().expect("JSON");
        let request = HistoryRequest::read(payload.borrow()).expect("it is right").expect("it asks");
        let member = Member {
            id: world.new_member(),
            serializer: SerializerId::all().next().expect("one"),
            lane: DeliveryLane::FAST,
            list: None,
        };
        let frames = (0..world.random.index(2) * 4).map(|_| ServerFrame::Other).collect();
        let interest = world.random.chance(50).then(|| nodes[node].interests.add(&world.topics[self.topic], worker));
        self.link = Some(ClientLink {
            node,
            worker,
            member,
            request,
            interest,
            index: None,
            has_answer: false,
            frames,
            is_congested: false,
        });
    }

    /// Takes the next frame. Returns `false` if there is none.
    pub(super) fn receive(&mut self, nodes: &[HistoryNode], world: &mut HistoryWorld) -> Result<bool, String> {
        let Some(link) = &mut self.link else { return Ok(false) };
        let Some(frame) = link.frames.pop_front() else { return Ok(false) };
        if link.frames.len() <= 1 && std::mem::take(&mut link.is_congested) && !world.has(HistoryFault::NeverDrains) {
            let HistoryNode { feed, workers, .. } = &nodes[link.node];
            let Worker { progress, registry, .. } = &workers[link.worker];
            Replay { feed, progress, registry, topic: &world.topics[self.topic], member: link.member }.resume(link);
        }
        if let ServerFrame::Joined(HistoryAnswer { author, .. }) = frame {
            (self.author, link.has_answer) = (Some(author), true);
        }
        match frame {
            ServerFrame::Gap(_) if world.has(HistoryFault::HidesGap) => {}
            ServerFrame::Gap(at)
            | ServerFrame::Joined(HistoryAnswer { state: RecoveryState::Gap | RecoveryState::New, at, .. }) => {
                // The client is new or has got a gap, so it loads the application's state, which includes all messages
                // so far.
                self.at = Some(at);
                self.numbers.clear();
                self.loaded_after = world.messages.len() as u64;
                world.reach.gaps += 1;
            }
            ServerFrame::Joined(HistoryAnswer { at, .. }) => {
                self.move_to(at, None, world)?;
                world.reach.recovered += 1;
            }
            ServerFrame::Message(position, number) => {
                if !self.numbers.insert(number) {
                    return Err(format!("{} heard {number} again", self.index));
                }
                self.move_to(position, Some(number), world)?;
                world.reach.heard += 1;
            }
            ServerFrame::Heartbeat(at) if link.has_answer || world.has(HistoryFault::EagerHeartbeat) => {
                self.move_to(at, None, world)?;
            }
            ServerFrame::Heartbeat(_) | ServerFrame::Other => {}
        }
        Ok(true)
    }

    /// Moves the client to the position `to`, which came with the message `heard`. Fails if the log has any other
    /// message for this client between the two positions.
    fn move_to(&mut self, to: Position, heard: Option<u64>, world: &HistoryWorld) -> Result<(), String> {
        let (index, Some(from)) = (self.index, self.at.replace(to)) else { return Err("no answer".into()) };
        let mut due =
            world.truth.between(from, to).ok_or_else(|| format!("{index} went from {from} to {to} without a gap"))?;
        due.retain(|number| self.is_due(*number, world));
        match due == heard.as_slice() {
            true => Ok(()),
            false => Err(format!("{index} heard {heard:?} between {from} and {to}, expected {due:?}")),
        }
    }

    fn is_due(&self, number: u64, world: &HistoryWorld) -> bool {
        let (topic, author) = world.messages[number as usize];
        topic == self.topic && author != Some(self.index)
    }

    /// Checks that the client has got a message that the broker has confirmed or a node has given up, or else a gap.
    /// This holds even if the log lost the message before any node had read it.
    pub(super) fn check_confirmed(&self, number: u64, world: &HistoryWorld) -> Result<(), String> {
        match self.is_due(number, world) && number >= self.loaded_after && !self.numbers.contains(&number) {
            true => Err(format!("{} lacks the confirmed message {number}, without a gap", self.index)),
            false => Ok(()),
        }
    }

    pub(super) fn check_all_heard(&mut self, world: &HistoryWorld) -> Result<(), String> {
        let end = world.truth.end().ok_or("the log is still empty")?;
        self.move_to(end, None, world).map_err(|broken| format!("in the end, {broken}"))
    }
}
