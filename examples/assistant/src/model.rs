//! The model. This one is a mock: replace the body of [`answer`] with a request to a real one.

use std::time::Duration;

use crate::turn::{Status, Turn};

/// The mock takes this long, which gives you time to reload the page or to stop the server.
const DELAY: Duration = Duration::from_millis(1500);

const HELP: &str = "I am a mock, so I understand only “Delete my drafts” and “Email the report”. I keep working if you \
    close this tab, and I continue after a restart of the server.";

/// Sets the answer and the status of `turn`.
///
/// With a real model:
///
/// - Send each earlier turn as a message of the user and one of the assistant.
/// - Offer your actions as tools. Don't run a tool call here: return it as a [`Status::Question`].
/// - Limit the request's time and the answer's length. The user sees the reason of a [`Status::Failed`], so keep a
///   provider's details out of it.
/// - After a crash, this function can run again for the same turn.
pub(crate) async fn answer(earlier: &[Turn], turn: &mut Turn) {
    tokio::time::sleep(DELAY).await;
    let has_skipped_question = earlier.last().is_some_and(|turn| matches!(turn.status, Status::Question { .. }));
    let ask = |text: &str| Status::Question { text: text.into() };
    let (answer, status) = match turn.prompt.to_lowercase().trim_end_matches('.') {
        "delete my drafts" => ("I have found 3 drafts. Deleting them cannot be undone.", ask("Delete 3 drafts?")),
        "email the report" => ("The report is ready, and 12 people are on the list.", ask("Send 12 emails?")),
        _ if has_skipped_question => ("I have done nothing. I act only when you press Yes.", Status::Done),
        _ => (HELP, Status::Done),
    };
    turn.answer = answer.into();
    turn.status = status;
}
