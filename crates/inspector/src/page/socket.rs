//! The socket of the inspector's page. All data of the inspector goes through it, so it checks who may connect. The
//! origin of the request was checked before.

use std::marker::PhantomData;
use std::sync::Arc;

use wingbeat_channels::{ConnectInfo, Params, Refusal, Routes, Socket};

use super::PageContext;
use super::access::AccessRequest;
use super::channel::InspectorChannel;

/// A connected page. `A` is the state type of the application's endpoint. The inspector does not use it.
pub(super) struct InspectorSocket<A> {
    pub(super) context: Arc<PageContext>,
    _state: PhantomData<fn() -> A>,
}

impl<A: Send + Sync + 'static> Socket for InspectorSocket<A> {
    type State = A;

    fn channels(routes: &mut Routes<Self>) {
        routes.channel::<InspectorChannel<A>>("inspector");
    }

    async fn connect(params: &Params, cx: &ConnectInfo<A>) -> Result<Self, Refusal> {
        let Some(context) = cx.value::<Arc<PageContext>>() else {
            return Err(Refusal::reason("mount this socket with Inspector::mount"));
        };
        let uri = cx.uri();
        let visitor = AccessRequest {
            peer: cx.peer_addr(),
            host: uri.authority().map(http::uri::Authority::as_str),
            is_forwarded: cx.proxy_headers().next().is_some(),
        };
        if !context.access.allows_data(&visitor, params.get("token")) {
            return Err(Refusal::reason("the inspector is for this machine, or for who knows its token"));
        }
        Ok(Self { context: context.clone(), _state: PhantomData })
    }
}
