//! Reads the messages that Playwright keeps in a file beside the HAR, as lines of JSON.

use wingbeat_base::text;

use super::message::HarMessage;
use crate::format::objects::leniently;
use crate::format::{ReadError, of_whole_objects};
use crate::record::Timestamp;

/// Returns the content of the file with this name, or says why it cannot.
pub(crate) type LoadFile<'a> = dyn FnMut(&str) -> Result<Vec<u8>, String> + 'a;

/// The [`LoadFile`] for a HAR of which only the content is known.
pub(crate) fn no_folder(_file: &str) -> Result<Vec<u8>, String> {
    Err("keep it in the folder of the HAR, and open the HAR with `wingbeat inspect PATH`".to_owned())
}

/// The messages in `file`.
pub(super) fn messages(file: &str, load: &mut LoadFile<'_>) -> Result<Vec<HarMessage<'static>>, ReadError> {
    let failed = |what: String| ReadError::Attached { file: file.to_owned(), what };
    let bytes = load(file).map_err(failed)?;
    let text =
        text::decode(&bytes).map_err(|_| failed("expected text in UTF-8 or UTF-16, found other bytes".to_owned()))?;
    let messages = of_whole_objects(&text, message).map_err(|error| failed(error.to_string()))?;
    // Playwright names a file only with its first message, so an empty file has lost its content.
    if messages.is_empty() {
        return Err(failed("expected at least one message, found none".to_owned()));
    }
    Ok(messages)
}

fn message(json: &str) -> Result<HarMessage<'static>, String> {
    let message: HarMessage<'static> = leniently(json, |json| serde_json::from_str(json))
        .map_err(|error| format!("expected a message with `type` and `data`: {error}"))?;
    // Check the message here, so that an error names its file and line.
    message.clone().entry(1, 1, Timestamp::default())?;
    Ok(message)
}
