//! The settings that a node announces, and how two nodes differ in them. Nodes of different releases exchange them as
//! JSON, so a new field needs a default. This file does no IO.

use serde::{Deserialize, Serialize};

use crate::history::HistorySummary;

/// The settings that a node announces to the other nodes, such as its version and its histories.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Profile {
    pub(crate) version: String,
    pub(crate) histories: Vec<HistorySummary>,
    pub(crate) reads_log: bool,
    pub(crate) sends_by_topic: bool,
    pub(crate) subscribes_by_topic: bool,
    /// The fingerprint of the secret; `None` if the node has no configured secret.
    pub(crate) secret: Option<String>,
    /// Whether the node has checked, since it last connected, for other nodes that lack one of its histories. If so, it
    /// takes care of reporting the gaps that their broadcasts cause.
    pub(crate) has_caught_up: bool,
    /// Whether the node keeps a user out of a topic for which the user's tokens are revoked.
    pub(crate) enforces_topic_revocations: bool,
    /// Whether the node rejects the tokens of a revoked session.
    #[serde(default)]
    pub(crate) enforces_session_revocations: bool,
    /// The size of the shared log that the node relies on, once it has chosen one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) share_bytes: Option<usize>,
}

/// The name of a setting, a function that formats its value, and the advice to log if two nodes differ in it.
type Setting = (&'static str, fn(&Profile) -> String, &'static str);

impl Profile {
    /// Whether a history of the node keeps this broadcast.
    pub(super) fn keeps(&self, topic: &str, event: &str) -> bool {
        self.histories.iter().any(|history| history.keeps(topic, event))
    }

    /// Whether the node has the topics and events of `history`, perhaps in several histories.
    pub(super) fn has(&self, history: &HistorySummary) -> bool {
        self.histories.iter().any(|own| own.spans(history))
    }

    /// A warning for each setting in which `other` differs.
    pub(super) fn differences(&self, other: &Self) -> Vec<String> {
        let settings: [Setting; 4] = [
            ("release of Wingbeat", |node| node.version.clone(), "That is normal during a deploy"),
            (
                "histories",
                Self::describe_histories,
                "A broadcast through a node that lacks its history is not kept, and clients that were away are told of a \
                 gap. Give all nodes the same histories",
            ),
            ("routing", Self::describe_routing, "Finish the switch, or give all nodes the same routing"),
            (
                "secret",
                Self::describe_secret,
                "Each node refuses the tokens of the other. Give all nodes the same WINGBEAT_SECRET",
            ),
        ];
        let warning = |(name, describe, advice): Setting| {
            let own = describe(self);
            let other = describe(other);
            (own != other)
                .then(|| format!("nodes differ in their {name}: this node has {own}, another has {other}. {advice}"))
        };
        settings.into_iter().filter_map(warning).collect()
    }

    fn describe_histories(&self) -> String {
        let mut histories = Vec::from_iter(self.histories.iter().map(HistorySummary::to_string));
        histories.sort_unstable();
        if histories.is_empty() { "none".into() } else { histories.join(" and ") }
    }

    fn describe_routing(&self) -> String {
        match (self.sends_by_topic, self.subscribes_by_topic) {
            (true, _) => "by-topic".into(),
            (false, true) => "switching".into(),
            (false, false) => "all-nodes".into(),
        }
    }

    fn describe_secret(&self) -> String {
        match &self.secret {
            Some(secret) => format!("one with the fingerprint {secret}"),
            None => "a random one".into(),
        }
    }
}
