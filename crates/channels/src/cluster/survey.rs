//! Collects the topics of all nodes, the members of one topic, or the connections of one user: one node asks, and the
//! others answer. Nodes that answer too late, or in a format that this node cannot read, are missing in the result.
//! Applications do not see these messages.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use wingbeat_base::{random_u64, warn_throttled};
use wingbeat_phoenix::{Payload, Topic};

use super::adapter::AdapterError;
use super::background;
use super::outbound::Cluster;
use super::subsystem::Subsystem;
use crate::delivery::UserConnections;
use crate::envelope::Envelope;
use crate::worker::{LocalDelivery, TopicCount, add_up, count_members, count_topics, list_connections};

/// How long a node may take to answer, beside the [travel time](super::nodes::Nodes::travel_time). The asking node
/// stops waiting as soon as all nodes that it knows have answered.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The most topics in a node's answer to a survey. The node chooses the topics with the most members.
const MAX_TOPICS: usize = 10_000;

/// The payload of a survey message. The topic of the envelope is the id of the question.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum SurveyMessage {
    Ask(()),
    /// For each topic: its name, the number of members, and the number of subscriptions.
    Answer(Vec<(String, usize, usize)>),
    /// Asks for an `Answer` with only the members of this topic.
    AskMembers(String),
    /// Asks for the `Connections` of the sockets with this id.
    AskConnections(String),
    Connections(UserConnections),
}

/// The name of a node, and its answer.
type NodeAnswer = (String, SurveyAnswer);

enum SurveyAnswer {
    Counts(Vec<TopicCount>),
    Connections(UserConnections),
}

/// The connections of one user, as the HTTP API returns them.
#[derive(Serialize)]
pub(crate) struct UserSurvey {
    #[serde(flatten)]
    list: UserConnections,
    /// The nodes whose connections are missing in the list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unanswered: Vec<String>,
}

impl UserSurvey {
    pub(crate) async fn on_this_node(local: &LocalDelivery, node: &str, id: &Topic) -> Self {
        let mut survey = Self { list: UserConnections::new(UserConnections::MAX_BYTES), unanswered: Vec::new() };
        match timeout(ANSWER_TIMEOUT, list_connections(local, id, UserConnections::MAX_BYTES)).await {
            Ok(Some(list)) => survey.list.merge(list),
            _ => survey.unanswered.push(node.to_owned()),
        }
        survey
    }
}

/// The number of channels in one topic.
pub(crate) struct MemberCount {
    pub(crate) members: usize,
    /// The nodes whose members are missing in the number.
    pub(crate) unanswered: Vec<String>,
}

impl MemberCount {
    pub(crate) async fn on_this_node(local: &LocalDelivery, node: &str, topic: &Topic) -> Self {
        match timeout(ANSWER_TIMEOUT, count_members(local, topic)).await {
            Ok(Some(members)) => Self { members, unanswered: Vec::new() },
            _ => Self { members: 0, unanswered: vec![node.to_owned()] },
        }
    }
}

/// Asks other nodes for the counts of their topics, and answers their requests.
pub(crate) struct Surveys {
    cluster: Arc<Cluster>,
    local: Arc<LocalDelivery>,
    /// The questions of this node that wait for answers, by id.
    questions: Mutex<HashMap<String, mpsc::UnboundedSender<NodeAnswer>>>,
}

/// A question of this node that waits for answers. Dropping it removes it from `Surveys::questions`.
struct OpenSurvey<'a> {
    surveys: &'a Surveys,
    id: String,
    answers: mpsc::UnboundedReceiver<NodeAnswer>,
    deadline: Instant,
}

impl OpenSurvey<'_> {
    /// Passes the answer of each `awaited` node to `add`, until all have answered or the time is over. Returns the
    /// nodes that have not answered.
    async fn collect(mut self, mut awaited: Vec<String>, mut add: impl FnMut(SurveyAnswer)) -> Vec<String> {
        while !awaited.is_empty()
            && let Ok(Some((node, answer))) = timeout_at(self.deadline, self.answers.recv()).await
        {
            if let Some(index) = awaited.iter().position(|other| *other == node) {
                awaited.swap_remove(index);
                add(answer);
            }
        }
        awaited
    }
}

impl Drop for OpenSurvey<'_> {
    fn drop(&mut self) {
        self.surveys.questions.lock().remove(&self.id);
    }
}

impl Surveys {
    /// Creates the `Surveys` of this node. It answers the requests of other nodes until it is dropped.
    pub(crate) fn new(cluster: Arc<Cluster>, local: Arc<LocalDelivery>) -> Arc<Self> {
        let surveys = Arc::new(Self { cluster, local, questions: Mutex::default() });
        let weak = Arc::downgrade(&surveys);
        surveys.cluster.register(Subsystem::Survey, move |envelope| {
            if let Some(surveys) = weak.upgrade() {
                surveys.handle_envelope(&envelope);
            }
        });
        surveys
    }

    /// All topics with members or subscriptions, on this node and on all that answer in time.
    pub(crate) async fn topics(&self) -> Vec<TopicCount> {
        let mut counts = count_topics(&self.local).await;
        if !self.cluster.adapter().is_connected() {
            return add_up(counts);
        }
        let question = self.ask(&SurveyMessage::Ask(()));
        let nodes = self.cluster.nodes();
        if !nodes.has_caught_up() {
            // This node has just connected, and the others are still announcing themselves.
            sleep(self.cluster.time_to_announce().min(ANSWER_TIMEOUT)).await;
        }
        let add = |answer| {
            if let SurveyAnswer::Counts(answer) = answer {
                counts.extend(answer);
            }
        };
        question.collect(nodes.names(|_| true), add).await;
        add_up(counts)
    }

    /// Counts the members of `topic` on all nodes; `None` while this node does not know the others.
    pub(crate) async fn members(&self, topic: &Topic) -> Option<MemberCount> {
        let awaited = self.cluster.other_nodes(|_| true).await?;
        let question = self.ask(&SurveyMessage::AskMembers(topic.to_string()));
        let mut count = MemberCount::on_this_node(&self.local, self.cluster.adapter().node_name(), topic).await;
        let add = |answer| {
            if let SurveyAnswer::Counts(answer) = answer
                && let Some(other) = answer.first()
            {
                count.members = count.members.saturating_add(other.members);
            }
        };
        count.unanswered.extend(question.collect(awaited, add).await);
        count.unanswered.sort_unstable();
        Some(count)
    }

    /// Lists the connections of the user `id` on all nodes; `None` while this node does not know the others.
    pub(crate) async fn connections(&self, id: &Topic) -> Option<UserSurvey> {
        let awaited = self.cluster.other_nodes(|_| true).await?;
        let question = self.ask(&SurveyMessage::AskConnections(id.to_string()));
        let mut survey = UserSurvey::on_this_node(&self.local, self.cluster.adapter().node_name(), id).await;
        let add = |answer| {
            if let SurveyAnswer::Connections(list) = answer {
                survey.list.merge(list);
            }
        };
        survey.unanswered.extend(question.collect(awaited, add).await);
        survey.unanswered.sort_unstable();
        Some(survey)
    }

    /// Sends `message` to all other nodes, under a new id.
    fn ask(&self, message: &SurveyMessage) -> OpenSurvey<'_> {
        let (sender, answers) = mpsc::unbounded_channel();
        let id = random_u64().to_string();
        self.questions.lock().insert(id.clone(), sender);
        if let Err(error) = self.send(None, &id, message) {
            warn_throttled!(%error, "cannot ask the other nodes for their topics or connections");
        }
        let deadline = Instant::now() + ANSWER_TIMEOUT + self.cluster.nodes().travel_time();
        OpenSurvey { surveys: self, id, answers, deadline }
    }

    fn handle_envelope(self: Arc<Self>, envelope: &Envelope) {
        match envelope.payload().parse() {
            Ok(SurveyMessage::Ask(())) => self.send_answer(envelope, None),
            Ok(SurveyMessage::AskMembers(topic)) => self.send_answer(envelope, Some(topic.into())),
            Ok(SurveyMessage::Answer(counts)) => {
                let count = |(topic, members, subscriptions): (String, _, _)| TopicCount {
                    topic: topic.into(),
                    members,
                    subscriptions,
                };
                self.handle_answer(envelope, SurveyAnswer::Counts(counts.into_iter().map(count).collect()));
            }
            Ok(SurveyMessage::AskConnections(id)) => self.send_connections(envelope, id.into()),
            Ok(SurveyMessage::Connections(list)) => self.handle_answer(envelope, SurveyAnswer::Connections(list)),
            Err(error) => {
                warn_throttled!(node = envelope.origin(), %error, "ignoring a malformed question of another node");
            }
        }
    }

    fn handle_answer(&self, envelope: &Envelope, answer: SurveyAnswer) {
        if let Some(question) = self.questions.lock().get(envelope.topic()) {
            let _ = question.send((envelope.origin().to_owned(), answer));
        }
    }

    /// Answers with the connections of the user `id`, as far as they fit into one message of the broker.
    fn send_connections(self: Arc<Self>, asked: &Envelope, id: Topic) {
        let Some(workers) = self.local.workers().cloned() else { return };
        let node = asked.origin().to_owned();
        let question = asked.topic().to_owned();
        let answer = async move {
            let max_bytes = self.cluster.max_payload_bytes(Subsystem::Survey, &question);
            let Some(list) = list_connections(&self.local, &id, max_bytes).await else { return };
            if let Err(error) = self.send(Some(&node), &question, &SurveyMessage::Connections(list)) {
                warn_throttled!(node, %error, "cannot tell another node the connections of a user");
            }
        };
        background::start(&workers, None, Box::pin(answer));
    }

    /// Answers with the counts of this node's topics, or `only` of one. A task does that, because counting has to wait
    /// for the workers.
    fn send_answer(self: Arc<Self>, asked: &Envelope, only: Option<Topic>) {
        let Some(workers) = self.local.workers().cloned() else { return };
        let node = asked.origin().to_owned();
        let question = asked.topic().to_owned();
        let answer = async move {
            let mut counts = match only {
                Some(topic) => {
                    let Some(members) = count_members(&self.local, &topic).await else { return };
                    vec![TopicCount { topic, members, subscriptions: 0 }]
                }
                None => count_topics(&self.local).await,
            };
            counts.sort_by_key(|count| std::cmp::Reverse(count.members));
            counts.truncate(MAX_TOPICS);
            let count = |count: TopicCount| (count.topic.to_string(), count.members, count.subscriptions);
            let answer = SurveyMessage::Answer(counts.into_iter().map(count).collect());
            if let Err(error) = self.send(Some(&node), &question, &answer) {
                warn_throttled!(node, %error, "cannot tell another node its topics");
            }
        };
        background::start(&workers, None, Box::pin(answer));
    }

    fn send(&self, to: Option<&str>, question: &str, message: &SurveyMessage) -> Result<(), AdapterError> {
        let payload = Payload::json(message).expect("strings and numbers");
        self.cluster.send(Subsystem::Survey, to, question, payload.borrow())
    }
}
