//! Collects the topics of all nodes: one node asks, and the others answer. Nodes that answer too late, or in a format
//! that this node cannot read, are missing in the result. Applications do not see these messages.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};
use wingbeat_base::{random_u64, warn_throttled};
use wingbeat_phoenix::Payload;

use super::adapter::AdapterError;
use super::background;
use super::outbound::Cluster;
use super::subsystem::Subsystem;
use crate::envelope::Envelope;
use crate::worker::{LocalDelivery, TopicCount, add_up, count_topics};

/// How long a node waits for answers. It always waits this long, because it does not know how many nodes there are.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(300);

/// The most topics in a node's answer to a survey. The node chooses the topics with the most members.
const MAX_TOPICS: usize = 10_000;

/// The payload of a survey message. The topic of the envelope is the id of the question.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum SurveyMessage {
    Ask(()),
    /// For each topic: its name, the number of members, and the number of subscriptions.
    Answer(Vec<(String, usize, usize)>),
}

/// Asks other nodes for the counts of their topics, and answers their requests.
pub(crate) struct Surveys {
    cluster: Arc<Cluster>,
    local: Arc<LocalDelivery>,
    /// The questions of this node that wait for answers, by id.
    questions: Mutex<HashMap<String, mpsc::UnboundedSender<Vec<TopicCount>>>>,
}

/// A guard that removes a pending request from `Surveys::questions` when it is dropped.
struct SurveyGuard<'a> {
    surveys: &'a Surveys,
    id: String,
}

impl Drop for SurveyGuard<'_> {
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
        let (sender, mut answers) = mpsc::unbounded_channel();
        let question = SurveyGuard { surveys: self, id: random_u64().to_string() };
        self.questions.lock().insert(question.id.clone(), sender);
        if let Err(error) = self.send(None, &question.id, &SurveyMessage::Ask(())) {
            tracing::warn!(%error, "cannot ask other nodes for their topics");
        }
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        while let Ok(Some(answer)) = timeout_at(deadline, answers.recv()).await {
            counts.extend(answer);
        }
        add_up(counts)
    }

    fn handle_envelope(self: Arc<Self>, envelope: &Envelope) {
        match envelope.payload().parse() {
            Ok(SurveyMessage::Ask(())) => self.send_answer(envelope.origin().to_owned(), envelope.topic().to_owned()),
            Ok(SurveyMessage::Answer(counts)) => {
                let count = |(topic, members, subscriptions): (String, _, _)| TopicCount {
                    topic: topic.into(),
                    members,
                    subscriptions,
                };
                if let Some(question) = self.questions.lock().get(envelope.topic()) {
                    let _ = question.send(counts.into_iter().map(count).collect());
                }
            }
            Err(error) => {
                warn_throttled!(node = envelope.origin(), %error, "ignoring a malformed question of another node");
            }
        }
    }

    /// Sends the counts of this node's topics to `node`. A task does that, because counting has to wait for the
    /// workers.
    fn send_answer(self: Arc<Self>, node: String, question: String) {
        let Some(workers) = self.local.workers().cloned() else { return };
        let answer = async move {
            let mut counts = count_topics(&self.local).await;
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
