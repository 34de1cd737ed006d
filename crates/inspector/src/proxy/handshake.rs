//! Creates the records of opening handshakes, with masked secrets. They show a request as the target gets it, and the
//! response before the proxy replaces addresses in it.

use std::net::SocketAddr;

use http::header::SEC_WEBSOCKET_PROTOCOL;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri, Version, response};
use wingbeat_transport::observer::Redaction;
use wingbeat_websocket::hooks::answer_faults;

use super::ProxyContext;
use super::commands::ProxyCommands;
use super::tunnel::TunnelRecording;
use crate::record::{Connection, Handshake, Timestamp};

/// The request of a client's handshake.
pub(super) struct HandshakeRequest {
    client: SocketAddr,
    method: Method,
    uri: Uri,
    version: Version,
    headers: HeaderMap,
}

impl HandshakeRequest {
    pub(super) fn new<B>(request: &Request<B>, client: SocketAddr) -> Self {
        Self {
            client,
            method: request.method().clone(),
            uri: request.uri().clone(),
            version: request.version(),
            headers: request.headers().clone(),
        }
    }

    /// Records an accepted WebSocket.
    pub(super) fn accepted(self, context: &ProxyContext, answer: &response::Parts) -> TunnelRecording {
        let commands = ProxyCommands::default();
        let connection = self.connection(context, answer, Vec::new());
        let shapers = context.options.faults.shapers(connection.handshake.response_header("sec-websocket-extensions"));
        let checks_protocol = true;
        let tape = context.recorder.open(connection, checks_protocol, Some(Box::new(commands.clone())));
        TunnelRecording { tape, commands, shapers, cause: None }
    }

    /// Records a refused WebSocket, with the body of the response.
    pub(super) fn refused(self, context: &ProxyContext, answer: &response::Parts, body: Vec<u8>) {
        let connection = self.connection(context, answer, body);
        let checks_protocol = true;
        if let Some(tape) = context.recorder.open(connection, checks_protocol, None) {
            tape.end(Timestamp::now(), Some(format!("the handshake was answered with {}", answer.status)));
        }
    }

    fn connection(self, context: &ProxyContext, answer: &response::Parts, body: Vec<u8>) -> Connection {
        let redaction = context.recorder.options().redaction.as_ref();
        let agreed = answer.headers.get(SEC_WEBSOCKET_PROTOCOL);
        let resource = match redaction {
            Some(redaction) => redaction.target(&self.uri, &[]),
            None => self.uri.to_string(),
        };
        let faults = if answer.status == StatusCode::SWITCHING_PROTOCOLS {
            answer_faults(&self.headers, &Response::from_parts(answer.clone(), ()))
        } else {
            Vec::new()
        };
        let handshake = Handshake {
            url: format!("{}{resource}", context.target.websocket_origin()),
            method: self.method.to_string(),
            version: format!("{:?}", self.version),
            request: fields(&self.headers, redaction, agreed),
            status: answer.status.as_u16(),
            response: fields(&answer.headers, redaction, agreed),
            body: String::from_utf8_lossy(&context.recorder.masked(body)).into_owned(),
            faults: faults.iter().map(ToString::to_string).collect(),
        };
        Connection { opened_at: Timestamp::now(), client: Some(self.client), handshake, ..Connection::default() }
    }
}

/// The headers with masked secrets.
fn fields(headers: &HeaderMap, redaction: Option<&Redaction>, agreed: Option<&HeaderValue>) -> Vec<(String, String)> {
    let shown = redaction.map(|redaction| redaction.headers(headers, agreed));
    let fields = shown.as_ref().unwrap_or(headers).iter();
    fields.map(|(name, value)| (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned())).collect()
}
