//! Writes each line as one flat JSON object. The format of `tracing-subscriber` nests the fields of spans, so a search
//! for one client would need several keys.

use std::fmt::Debug;
use std::io::Write as _;

use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::MakeWriter as _;
use tracing_subscriber::layer::{Context, Layer};
use tracing_subscriber::registry::{LookupSpan, Scope};

use super::{LineWriterFactory, now};

/// The keys that begin each line.
const OWN_KEYS: [&str; 3] = ["timestamp", "level", "target"];

pub(super) struct JsonLines;

/// The fields of a line or a span. Each name occurs once, because some log collectors refuse duplicate keys.
#[derive(Default)]
pub(super) struct JsonFields(Vec<(&'static str, Value)>);

impl JsonFields {
    pub(super) fn set(&mut self, name: &'static str, value: impl Into<Value>) {
        match self.0.iter_mut().find(|(other, _)| *other == name) {
            Some((_, old)) => *old = value.into(),
            None => self.0.push((name, value.into())),
        }
    }

    /// Formats the fields as one line of JSON, with its line feed.
    pub(super) fn into_line(self, level: Level, target: &str) -> String {
        let mut line = format!(r#"{{"timestamp":"{}","level":"{level}","target":{}"#, now(), Value::from(target));
        for (name, value) in self.0 {
            let key = if OWN_KEYS.contains(&name) { format!("field_{name}") } else { name.to_owned() };
            line += &format!(",{}:{value}", Value::from(key));
        }
        line + "}\n"
    }
}

impl Visit for JsonFields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.set(field.name(), format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.set(field.name(), value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.set(field.name(), value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.set(field.name(), value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.set(field.name(), value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.set(field.name(), value);
    }
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for JsonLines {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, cx: Context<'_, S>) {
        let mut fields = JsonFields::default();
        attributes.record(&mut fields);
        if let Some(span) = cx.span(id) {
            span.extensions_mut().insert(fields);
        }
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, cx: Context<'_, S>) {
        if let Some(span) = cx.span(id)
            && let Some(fields) = span.extensions_mut().get_mut::<JsonFields>()
        {
            values.record(fields);
        }
    }

    fn on_event(&self, event: &Event<'_>, cx: Context<'_, S>) {
        let mut fields = JsonFields::default();
        // Reserve the first position for the message, so that it comes before the fields of the spans.
        fields.set("message", "");
        for span in cx.event_scope(event).into_iter().flat_map(Scope::from_root) {
            let extensions = span.extensions();
            let Some(JsonFields(of_span)) = extensions.get() else { continue };
            for (name, value) in of_span {
                fields.set(name, value.clone());
            }
        }
        event.record(&mut fields);
        // A line from the crate `log` has its target and its source location in fields named `log.*`. Remove these
        // fields, and use only the target.
        let of_log: Vec<_> = fields.0.extract_if(.., |(name, _)| name.starts_with("log.")).collect();
        let target = of_log.iter().find(|(name, _)| *name == "log.target").and_then(|(_, target)| target.as_str());
        let metadata = event.metadata();
        let line = fields.into_line(*metadata.level(), target.unwrap_or(metadata.target()));
        let _ = LineWriterFactory.make_writer_for(metadata).write_all(line.as_bytes());
    }
}
