//! Answers those requests of a page that need no waiting. `src/ui/protocol.d.ts` describes most answers.

use std::fmt;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use wingbeat_websocket::CloseCode;

use super::request::{HoldVerdict, InspectorRequest, SentKind};
use super::traffic::Traffic;
use super::{PageContext, RecordingSource, detail, json};
use crate::faults::Rules;
use crate::recorder::{Decision, RemoteError};

/// An error message for the page.
#[derive(Debug)]
pub(super) struct PageError(String);

impl PageError {
    pub(super) fn new(why: impl fmt::Display) -> Self {
        Self(why.to_string())
    }
}

impl fmt::Display for PageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl From<RemoteError> for PageError {
    fn from(error: RemoteError) -> Self {
        Self::new(error)
    }
}

/// Answers the requests of one page. It stores results that are expensive to compute.
pub(super) struct RequestHandler {
    context: Arc<PageContext>,
    traffic: Option<Traffic>,
}

impl RequestHandler {
    pub(super) fn new(context: Arc<PageContext>) -> Self {
        Self { context, traffic: None }
    }

    pub(super) fn answer(&mut self, request: InspectorRequest) -> Result<Value, PageError> {
        let recorder = &self.context.recorder;
        let done = |()| json!({});
        match request {
            InspectorRequest::Connections {} => Ok(self.connections()),
            InspectorRequest::Connection { id } => {
                let connection =
                    recorder.connection(id).ok_or_else(|| PageError::new("there is no such connection"))?;
                Ok(json::with_handshake(&connection, recorder.is_live(id)))
            }
            InspectorRequest::Frame { connection, number } => detail::of_frame(recorder, connection, number),
            InspectorRequest::Send { connection, from, kind, text, base64 } => {
                let payload = payload(kind, text, base64)?;
                let sent = recorder.with_remote(connection, |remote| remote.send(from.into(), kind.into(), &payload));
                Ok(sent.map(done)?)
            }
            InspectorRequest::SendRaw { connection, from, hex } => {
                let bytes = bytes_of(&hex)?;
                Ok(recorder.with_remote(connection, |remote| remote.send_raw(from.into(), &bytes)).map(done)?)
            }
            InspectorRequest::Close { connection, code, reason } => {
                let refused =
                    || PageError::new(format!("{code} is not a close code to send: 1000-1003, 1007-1014, 3000-4999"));
                let code = CloseCode::new(code).ok_or_else(refused)?;
                Ok(recorder.with_remote(connection, |remote| remote.close(code, &reason)).map(done)?)
            }
            InspectorRequest::Topics {} => Ok(self.traffic().topics()),
            InspectorRequest::Statistics { connection } => Ok(match connection {
                None => self.traffic().statistics(),
                only => Traffic::new(recorder, only).updated().statistics(),
            }),
            InspectorRequest::Clear {} => {
                recorder.clear();
                Ok(json!({}))
            }
            InspectorRequest::Faults {} => self.rules(None),
            InspectorRequest::SetFaults { rules } => self.rules(Some(&rules)),
            InspectorRequest::Held {} => Ok(self.held()),
            InspectorRequest::Decide { connection, held, decision, text, base64 } => {
                let decision = match decision {
                    HoldVerdict::Pass => Decision::Pass,
                    HoldVerdict::Drop => Decision::Drop,
                    HoldVerdict::Replace => Decision::Replace(payload(SentKind::Binary, text, base64)?),
                };
                Ok(recorder.with_remote(connection, |remote| remote.decide(held, decision)).map(done)?)
            }
            InspectorRequest::Next { .. }
            | InspectorRequest::Watch { .. }
            | InspectorRequest::Export(_)
            | InspectorRequest::Import(_)
            | InspectorRequest::Kick { .. }
            | InspectorRequest::Disconnect { .. } => {
                unreachable!("answered by the channel")
            }
        }
    }

    fn connections(&mut self) -> Value {
        let recorder = &self.context.recorder;
        let rtts = self.traffic.as_ref().map(Traffic::round_trips).unwrap_or_default();
        let connections = recorder.connections();
        let connections = connections
            .iter()
            .map(|connection| json::connection(connection, recorder.is_live(connection.id), rtts.get(&connection.id)));
        json!({
            "connections": connections.collect::<Vec<_>>(),
            "unrecorded": recorder.unrecorded(),
            "hasHttpClients": recorder.has_http_clients(),
            "bytes": recorder.bytes(),
            "maxBytes": recorder.options().max_bytes,
        })
    }

    /// Returns the current statistics, and creates them on first use.
    fn traffic(&mut self) -> &Traffic {
        self.traffic.get_or_insert_with(|| Traffic::new(&self.context.recorder, None)).updated()
    }

    fn rules(&self, new: Option<&[String]>) -> Result<Value, PageError> {
        let RecordingSource::Proxy(faults) = &self.context.source else {
            return Err(PageError::new("only a proxy can apply fault rules"));
        };
        if let Some(rules) = new {
            faults.set(rules.join("\n").parse::<Rules>().map_err(PageError::new)?);
        }
        let rules = faults.rules().to_string();
        Ok(json!({ "rules": rules.lines().collect::<Vec<_>>() }))
    }

    fn held(&self) -> Value {
        let recorder = &self.context.recorder;
        let open = recorder.connections().into_iter().filter(|connection| connection.end.is_none());
        let held = open.flat_map(|connection| {
            let held = recorder.with_remote(connection.id, |remote| Ok(remote.held())).unwrap_or_default();
            held.into_iter().map(move |held| json::held(connection.id, &held))
        });
        json!({ "held": held.collect::<Vec<_>>() })
    }
}

pub(super) fn payload(kind: SentKind, text: Option<String>, base64: Option<String>) -> Result<Vec<u8>, PageError> {
    match (text, base64) {
        (Some(text), None) => Ok(text.into_bytes()),
        (None, Some(base64)) => {
            STANDARD.decode(base64).map_err(|error| PageError::new(format!("expected base64: {error}")))
        }
        _ => Err(PageError::new(format!("a {kind:?} message is either text or base64").to_lowercase())),
    }
}

/// Parses pairs of hexadecimal digits. Spaces are ignored.
fn bytes_of(hex: &str) -> Result<Vec<u8>, PageError> {
    let digits: Vec<_> = hex.chars().filter(|letter| !letter.is_whitespace()).collect();
    let digit = |letter: char| {
        letter.to_digit(16).ok_or_else(|| PageError::new(format!("expected hexadecimal digits, found `{letter}`")))
    };
    if digits.len() % 2 == 1 {
        return Err(PageError::new("expected two hexadecimal digits for each byte, found one for the last"));
    }
    digits.chunks(2).map(|pair| Ok((digit(pair[0])? * 16 + digit(pair[1])?) as u8)).collect()
}
