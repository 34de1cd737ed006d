//! Formats the message and the fields of a log line or a span, and escapes control characters. `tracing-subscriber`
//! does not escape a field that is logged with `%`, so a client's text in such a field could forge a log line.

use std::fmt;

use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use wingbeat_base::escaped::EscapingWriter;

/// The default format, with control characters escaped, and therefore without styles.
pub(super) struct EscapedFields;

impl<'w> FormatFields<'w> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, writer: Writer<'w>, fields: R) -> fmt::Result {
        DefaultFields::new().format_fields(Writer::new(&mut EscapingWriter(writer)), fields)
    }
}
