//! Checks each message that a test's client receives against the types that its route declares. The compiler cannot do
//! this, because a channel may pass any serializable value as a reply or a meta.

use std::cell::RefCell;
use std::collections::HashMap;

use serde_json::Value;
use wingbeat_phoenix::events;

use super::frame::ServerMessage;
use crate::delivery::DROPPED;
use crate::presence::{PRESENCE_COUNT, PRESENCE_DIFF, PRESENCE_STATE};
use crate::socket::Socket;
use crate::typescript::catalog::{Catalog, RouteShapes};
use crate::typescript::shape::Shape;
use crate::typescript::{self, mismatch};

/// Checks the messages of one client against the types that the routes of its socket declare.
#[derive(Debug)]
pub(super) struct TypeCheck {
    catalog: Catalog,
    /// The events that the client has sent, by their ref as JSON.
    sent: RefCell<HashMap<String, String>>,
}

impl TypeCheck {
    /// Creates the check for a client of the socket `S`; `None` if no route of `S` has types.
    ///
    /// # Panics
    /// If the types are declared wrongly.
    #[track_caller]
    pub(super) fn new<S: Socket>() -> Option<Self> {
        let catalog = match typescript::catalog::<S>() {
            Ok(catalog) => catalog,
            Err(error) => panic!("{error}"),
        };
        catalog.routes.iter().any(|route| route.is_typed).then(|| Self { catalog, sent: RefCell::default() })
    }

    pub(super) fn note_sent(&self, message_ref: &str, event: &str) {
        self.sent.borrow_mut().insert(Value::from(message_ref).to_string(), event.to_owned());
    }

    /// # Panics
    /// If the frame does not fit the types of its route. Bytes and replies with a custom status have no types, so they
    /// always fit.
    pub(super) fn assert_fits(&self, frame: &ServerMessage) {
        let route = self.catalog.routes.iter().find(|route| route.pattern.matches(&frame.topic));
        let Some(route) = route.filter(|route| route.is_typed) else { return };
        let Ok(payload) = frame.payload.parse() else { return };
        let checked = match frame.is_reply {
            true => self.check_reply(route, frame, &payload),
            false => self.check_event(route, &frame.event, payload),
        };
        if let Err(fault) = checked {
            panic!("a message does not fit the types of the route {}: {fault}\n  {frame}", route.pattern);
        }
    }

    fn check_reply(&self, route: &RouteShapes, frame: &ServerMessage, payload: &Value) -> Result<(), String> {
        let sent = self.sent.borrow();
        match (frame.event.as_str(), sent.get(&frame.message_ref).map(String::as_str)) {
            // Any error with a string `reason` is a refusal, which needs no declared type. It may have further fields.
            ("error", _) if payload["reason"].is_string() => Ok(()),
            ("error", _) => self.check(payload, &route.error, "with_error"),
            ("ok", Some(events::JOIN)) => self.check(payload, &route.join_reply, "with_join_reply"),
            ("ok", Some(event)) => {
                self.check(payload, route.replies.get(event).unwrap_or(&Shape::Any), &format!("with_reply({event:?})"))
            }
            _ => Ok(()),
        }
    }

    fn check_event(&self, route: &RouteShapes, event: &str, mut payload: Value) -> Result<(), String> {
        match (event, &route.events) {
            (PRESENCE_STATE, _) => self.check_metas(route, payload),
            (PRESENCE_DIFF, _) => {
                for part in ["joins", "leaves"] {
                    let presences = payload.get_mut(part).map(Value::take).unwrap_or_default();
                    self.check_metas(route, presences)?;
                }
                Ok(())
            }
            (events::ASK, _) => self.check_question(route, &payload),
            (PRESENCE_COUNT | DROPPED | events::CLOSE | events::ERROR | events::HISTORY, _) | (_, None) => Ok(()),
            (_, Some(events)) => match events.get(event) {
                Some(declared) => self.check(&payload, &declared.shape, "with_events"),
                None => Err(format!("with_events has no event {event:?}")),
            },
        }
    }

    fn check_question(&self, route: &RouteShapes, question: &Value) -> Result<(), String> {
        let event = question["event"].as_str().unwrap_or_default();
        match route.questions.get(event) {
            Some(declared) => self.check(&question["payload"], &declared.payload, &format!("with_question({event:?})")),
            None if route.questions.is_empty() => Ok(()),
            None => Err(format!("with_question has no event {event:?}")),
        }
    }

    fn check_metas(&self, route: &RouteShapes, presences: Value) -> Result<(), String> {
        let Some(shape) = &route.meta else { return Ok(()) };
        let Value::Object(presences) = presences else { return Ok(()) };
        let metas = presences.values().filter_map(|entry| entry["metas"].as_array()).flatten();
        for mut meta in metas.filter_map(Value::as_object).cloned() {
            // The server adds `phx_ref` and `phx_ref_prev` to each meta. The browser client's types include them, so
            // the declared type need not.
            meta.retain(|name, _| !matches!(name.as_str(), "phx_ref" | "phx_ref_prev"));
            self.check(&meta.into(), shape, "with_meta")?;
        }
        Ok(())
    }

    fn check(&self, value: &Value, shape: &Shape, declared_by: &str) -> Result<(), String> {
        mismatch::check(value, shape, &self.catalog.output).map_err(|mismatch| format!("{mismatch}; see {declared_by}"))
    }
}
