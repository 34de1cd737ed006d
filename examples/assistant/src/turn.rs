//! A message of the user with the assistant's answer, and the limits of a conversation.

use serde::{Deserialize, Serialize};

const MAX_ID_BYTES: usize = 64;
/// `page/assistant.js` has the same limit.
const MAX_PROMPT_BYTES: usize = 4_000;
/// A conversation of this size, as JSON, takes no further turn. That keeps its snapshot far below the limit of 4 MiB.
const MAX_CONVERSATION_BYTES: usize = 256_000;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Turn {
    /// The page chooses this ID, so that the room recognizes a repeated message. Older databases have none.
    pub(crate) id: Option<String>,
    pub(crate) prompt: String,
    pub(crate) answer: String,
    pub(crate) status: Status,
}

/// The state of a turn. Each `text` is the question that describes an action.
#[derive(Clone, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Status {
    /// The model has yet to answer.
    Working,
    Done,
    Failed {
        reason: String,
    },
    /// The assistant wants to act. No task waits for the decision, so the question can stay open for days without
    /// keeping the room in memory or delaying a deploy. A later message withdraws it.
    Question {
        text: String,
    },
    Declined {
        text: String,
    },
    /// The action may or may not have run yet.
    Approved {
        text: String,
    },
    Acted {
        text: String,
    },
    /// An incomplete answer in an older database.
    #[serde(alias = "streaming", alias = "stopped")]
    Interrupted,
}

impl Turn {
    pub(crate) fn is_unfinished(&self) -> bool {
        matches!(self.status, Status::Working | Status::Approved { .. })
    }
}

/// Checks that a new turn may follow `turns`. The page shows the error to the user.
pub(crate) fn check_space(turns: &[Turn], id: &str, prompt: &str) -> Result<(), String> {
    if id.len() > MAX_ID_BYTES {
        return Err(format!("expected an ID of at most {MAX_ID_BYTES} bytes, found {}", id.len()));
    }
    if !(1..=MAX_PROMPT_BYTES).contains(&prompt.len()) {
        return Err(format!("expected a message of 1 to {MAX_PROMPT_BYTES} bytes, found {}", prompt.len()));
    }
    if serde_json::json!(turns).to_string().len() >= MAX_CONVERSATION_BYTES {
        return Err("this conversation is full; please start a new chat".into());
    }
    Ok(())
}
