//! The mount behind [`Server::handler`](crate::Server::handler). It checks the handshake and the origin before it calls
//! the application, which thus never gets the request of a forbidden origin.

use std::sync::Arc;

use bytes::Bytes;

use crate::mount::accept::{Accept, AcceptDecision, OpenAnswer};
use crate::mount::handshake::Handshake;
use crate::mount::refusal::refuse;
use crate::mount::{Answer, Mount, Request, Upgrade};
use crate::options::SocketOptions;

pub(crate) struct RawMount<M> {
    pub(crate) options: Arc<SocketOptions>,
    /// The application's function, which accepts or refuses each request.
    pub(crate) open: M,
}

impl<M> Mount for RawMount<M>
where
    M: Fn(Request) -> OpenAnswer + Send + Sync + 'static,
{
    fn handle_request(&self, request: Request) -> Answer {
        let handshake = match Handshake::parse(&request.head) {
            Ok(handshake) => handshake,
            Err(error) => return Answer::Respond(error.response()),
        };
        if let Err(refusal) = check_origin(&request, &self.options) {
            return Answer::Respond(refusal);
        }
        let options = self.options.clone();
        match (self.open)(request) {
            OpenAnswer::Now(decision) => answer(decision, handshake, options),
            OpenAnswer::Later(decision) => {
                Answer::Later(Box::pin(async { answer(decision.await, handshake, options) }))
            }
        }
    }
}

fn answer(decision: AcceptDecision, handshake: Handshake, options: Arc<SocketOptions>) -> Answer {
    match decision.and_then(|accept| upgrade(accept, handshake, options)) {
        Ok(upgrade) => Answer::Upgrade(upgrade),
        Err(refusal) => Answer::Respond(refusal),
    }
}

pub(crate) fn check_origin(request: &Request, options: &SocketOptions) -> Result<(), http::Response<Bytes>> {
    if options.check_origin.allows(request) {
        Ok(())
    } else {
        Err(refuse(http::StatusCode::FORBIDDEN, "this origin may not connect"))
    }
}

/// Completes a handshake that the application has accepted.
pub(crate) fn upgrade(
    accept: Accept,
    handshake: Handshake,
    options: Arc<SocketOptions>,
) -> Result<Upgrade, http::Response<Bytes>> {
    let Accept { handler, subprotocol, headers, options: own } = accept;
    match Upgrade::accept(handshake, subprotocol.as_deref(), handler, own.unwrap_or(options)) {
        Ok(mut upgrade) => {
            upgrade.response.headers_mut().extend(headers);
            Ok(upgrade)
        }
        Err(error) => {
            tracing::error!(%error, "cannot accept a WebSocket with the response of the application");
            Err(error.response())
        }
    }
}
