//! The output of `--verbose` while a connection opens, in the format of curl: `*` for steps, `>` for the request, `<`
//! for the response. People paste this output into bug reports, so it has `***` in place of secrets.

use axum::http::Response;
use wingbeat::client::ConnectEvent;
use wingbeat::websocket::hooks::redact;

use crate::console::Remarks;

/// Prints the handshake on standard error. Prints nothing without `--verbose`.
pub(super) struct HandshakeLog {
    remarks: Remarks,
    is_verbose: bool,
}

impl HandshakeLog {
    pub(super) fn new(remarks: Remarks, is_verbose: bool) -> Self {
        Self { remarks, is_verbose }
    }

    pub(super) fn handle_event(&self, event: ConnectEvent<'_>) {
        if !self.is_verbose {
            return;
        }
        match event {
            ConnectEvent::Step(step) => self.remarks.say(&format!("* {step}")),
            ConnectEvent::Request(request) => {
                for line in &redact::request_lines(request) {
                    self.remarks.say(&format!("> {line}"));
                }
            }
            _ => {}
        }
    }

    /// Prints the status and the headers of the response.
    pub(super) fn show<B>(&self, response: &Response<B>) {
        if !self.is_verbose {
            return;
        }
        self.remarks.say(&format!("< {:?} {}", response.version(), response.status()));
        for (name, value) in response.headers() {
            self.remarks.say(&format!("< {name}: {}", redact::response_header(name.as_str(), value.as_bytes())));
        }
    }
}
