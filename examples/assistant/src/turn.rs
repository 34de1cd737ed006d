//! A message of the user with the model's answer, and the limits of both.

use serde::{Deserialize, Serialize};

const MAX_PROMPT_BYTES: usize = 4_000;
const MAX_ANSWER_BYTES: usize = 32_000;
/// A conversation of this size, as JSON, takes no further turn. That keeps its snapshot far below the limit of 4 MiB.
const MAX_CONVERSATION_BYTES: usize = 256_000;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Turn {
    /// What the user has written. After a [`Status::Question`], it is the reply.
    pub(crate) prompt: String,
    pub(crate) answer: String,
    pub(crate) status: Status,
}

/// The state of an answer.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(crate) enum Status {
    Streaming,
    Done,
    /// The model needs a reply to go on. The question is saved state, and no task waits for it. So it can stay open for
    /// days: it keeps no room in memory and delays no deploy.
    Question {
        text: String,
        choices: Vec<String>,
    },
    /// The user has stopped the answer.
    Stopped,
    Failed {
        reason: String,
    },
    /// The node was killed, or its drain could not wait any longer. The answer has the text that was saved by then.
    Interrupted,
}

impl Turn {
    pub(crate) fn new(prompt: String) -> Self {
        Self { prompt, answer: String::new(), status: Status::Streaming }
    }

    /// Adds `text` to the answer, or returns why it does not fit.
    pub(crate) fn append(&mut self, text: &str) -> Result<(), String> {
        if self.answer.len() + text.len() > MAX_ANSWER_BYTES {
            return Err("it has become too long".into());
        }
        self.answer.push_str(text);
        Ok(())
    }

    pub(crate) fn can_retry(&self) -> bool {
        matches!(self.status, Status::Stopped | Status::Failed { .. } | Status::Interrupted)
    }
}

/// Checks that a turn with `prompt` may follow `turns`. `page/assistant.js` words each error for the user.
pub(crate) fn check_space(turns: &[Turn], prompt: &str) -> Result<(), String> {
    if !(1..=MAX_PROMPT_BYTES).contains(&prompt.len()) {
        return Err(format!("expected a message of 1 to {MAX_PROMPT_BYTES} bytes, found {}", prompt.len()));
    }
    if serde_json::json!(turns).to_string().len() >= MAX_CONVERSATION_BYTES {
        return Err(format!(
            "the conversation has reached the limit of {MAX_CONVERSATION_BYTES} bytes; start a new one"
        ));
    }
    Ok(())
}
