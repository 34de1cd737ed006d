//! From a request to a connected socket, in Phoenix's order: method, query, origin, auth token, subprotocol, version,
//! the application's `connect`, and only then the upgrade (protocol.md, "Connecting").

pub(crate) mod handshake;
mod openers;
mod query;
pub(crate) mod refused;
pub(crate) mod subprotocols;

use std::any::{Any, type_name};
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use bytes::Bytes;
use http::request::Parts;
use http::{Method, StatusCode, Version as HttpVersion};
use parking_lot::Mutex;
use wingbeat_base::LogThrottle;
use wingbeat_phoenix::hooks::TopicPattern;
use wingbeat_phoenix::{Serializer, Version};
use wingbeat_transport::mount::{Answer, Handshake, Mount, Request, Upgrade};
use wingbeat_transport::{Handler, SocketOptions};

use crate::access::LoginTime;
use crate::access::renewal::ReconnectWatch;
use crate::callback::{catch, poll_once};
use crate::error::Error;
use crate::handle::{EndpointHandle, EndpointState};
use crate::limits::{CountedConnection, Limit, MountLimits, RateLimits};
use crate::multiplexer::listing::list;
use crate::multiplexer::{AcceptedClient, Multiplexer};
use crate::params::{Param, Params};
use crate::refusal::Refusal;
use crate::serializers::SerializerId;
use crate::socket::{
    ConnectInfo, KeptRequest, LoggedIn, MountOptions, MountState, RouteTable, Routes, SessionHook, Socket, Transport,
    log_in, name_user,
};
use crate::sse;
use crate::telemetry::{ConnectWatch, Histogram, ObservedLimit, PeerIp, Verdict, logged_id, story};
use query::{CatchesUp, take_catch_up};
use refused::RefusalHandler;
#[cfg(feature = "testing")]
pub(crate) use subprotocols::offer_token;
use subprotocols::{SubprotocolChoice, agree, forget_tokens, offers};

/// A socket that is mounted at a path.
pub(crate) struct SocketMount<S: Socket>(Arc<MountState>, PhantomData<fn(S)>);

impl<S: Socket> Clone for SocketMount<S> {
    fn clone(&self) -> Self {
        Self(self.0.clone(), PhantomData)
    }
}

impl<S: Socket> SocketMount<S> {
    /// The patterns whose channels intercept broadcasts.
    pub(crate) fn intercepting(&self) -> impl Iterator<Item = &TopicPattern> {
        self.0.routes.intercepting()
    }

    pub(crate) fn new(options: MountOptions, endpoint: Arc<EndpointState<S::State>>) -> Result<Self, Error> {
        let handle = endpoint.handle.clone();
        let routes = Routes::<S>::declared();
        handle.listing().add::<S>(list::<S>);
        let state = MountState::new(routes, options, handle, &endpoint.rate_limits, endpoint.clone())?;
        Ok(Self(state, PhantomData))
    }
}

impl MountState {
    fn new(
        routes: RouteTable,
        options: MountOptions,
        endpoint: EndpointHandle,
        rate_limits: &RateLimits,
        state: Arc<dyn Any + Send + Sync>,
    ) -> Result<Arc<Self>, Error> {
        if options.is_unguarded() {
            return Err(Error::UnguardedSession);
        }
        let socket_name = routes.socket_name();
        let drainer = options.drainer.to_transport(socket_name, options.log, endpoint.telemetry());
        let socket_options = Arc::new(options.to_transport().with_drainer(drainer));
        let polled_options = match &options.longpoll {
            Some(longpoll) => Arc::new(longpoll.socket_options(&socket_options)),
            None => socket_options.clone(),
        };

        let serializers = endpoint.pubsub().serializers().clone();
        let version = |(serializer, requirement): &(Arc<dyn Serializer>, String)| {
            Ok((requirement.parse()?, serializers.intern(serializer)?))
        };
        let versions = options.serializers.iter().map(version).collect::<Result<_, Error>>()?;

        let telemetry = endpoint.telemetry().clone();
        let rates = options.rate_limits.clone().unwrap_or_else(|| rate_limits.clone());
        let limits = MountLimits::new(rates, options.max_connections_per_id);
        // The rate limit buckets of a topic outlive its channel. So allow buckets for four times as many topics as a
        // client may join: the joined ones, and those that it has left recently.
        let max_buckets =
            options.max_channels_per_transport.saturating_mul(4).saturating_mul(routes.max_buckets_per_topic());
        let limits_messages = limits.rates.messages.is_some() || routes.are_limited();
        Ok(Arc::new(Self {
            routes,
            limits_messages,
            max_buckets,
            unmatched_log: LogThrottle::per_second(),
            reconnects: ReconnectWatch::new(socket_name),
            limits,
            options,
            access: endpoint.pubsub().access().clone(),
            endpoint,
            state,
            telemetry,
            connect_durations: Histogram::of_connect(socket_name),
            serializers,
            versions,
            socket_options,
            polled_options,
            started_at: tokio::time::Instant::now(),
        }))
    }
}

impl<S: Socket> Mount for SocketMount<S> {
    fn handle_request(&self, mut request: Request) -> Answer {
        self.0.note_request(&request);
        let CheckedRequest { params, agreed, serializer } = match self.0.check(&mut request) {
            Ok(checked) => checked,
            Err(status) => return respond(status, ""),
        };
        if let Err(refusal) = self.0.admit(&request, Transport::WebSocket.name()) {
            return self.0.refuse(&refusal, &request.head, agreed.subprotocol.as_deref());
        }
        let info = self.0.connect_info(request, &params, agreed.auth_token);
        let mounted = self.0.clone();
        let mut answer = Box::pin(async move {
            let subprotocol = agreed.subprotocol.as_deref();
            match mounted.connect::<S>(Transport::WebSocket, &params, serializer, &info).await {
                Some(Ok(multiplexer)) => {
                    let options = mounted.socket_options.clone();
                    let socket_id = story::is_enabled().then(|| multiplexer.socket_id().map(str::to_owned));
                    let answer = accept(&info.head, subprotocol, Box::new(multiplexer), options);
                    if let Some(socket_id) = socket_id
                        && !matches!(answer, Answer::Upgrade(_))
                    {
                        let reason = Some("invalid WebSocket handshake");
                        let peer = PeerIp::new(info.peer_addr);
                        story::refused_connection(socket_id.as_deref(), reason, Transport::WebSocket.name(), peer);
                    }
                    answer
                }
                Some(Err(refusal)) => mounted.refuse(&refusal, &info.head, subprotocol),
                None => respond(StatusCode::INTERNAL_SERVER_ERROR, ""),
            }
        });
        // A `connect` that does not wait needs no task.
        match poll_once(&mut answer) {
            Poll::Ready(answer) => answer,
            Poll::Pending => Answer::Later(answer),
        }
    }
}

/// A request that has passed the checks before the application's `connect`.
struct CheckedRequest {
    params: Params,
    agreed: SubprotocolChoice,
    serializer: SerializerId,
}

impl MountState {
    /// Calls the application's `connect`; `None` if it panicked.
    async fn connect<S: Socket>(
        self: &Arc<Self>,
        transport: Transport,
        params: &Params,
        serializer: SerializerId,
        info: &ConnectInfo<S::State>,
    ) -> Option<Result<Multiplexer<S>, Refusal>> {
        self.telemetry.recorder.detect();
        let _stopwatch = self.telemetry.recorder.stopwatch(|| Some(&self.connect_durations));
        let connecting = ConnectWatch::begin(&self.telemetry, type_name::<S>(), self.options.log);
        let connected = pin!(Some(connecting.within(async {
            let LoggedIn { socket, id, expires_at, login } = log_in::<S>(params, info).await?;
            let expiry = expires_at.map(|at| Box::new((at, KeptRequest::of(info))));
            let counted = self.count_connection(id.as_deref()).map_err(|refusal| name_user(refusal, id.as_deref()))?;
            let mounted = self.clone();
            let peer = PeerIp::new(info.peer_addr);
            let login_time = info.login_time;
            let catches_up = info.extensions().get::<CatchesUp>().is_some();
            let accepted = AcceptedClient {
                mounted,
                id,
                peer,
                serializer,
                transport,
                catches_up,
                counted,
                expiry,
                login_time,
                session: login.session,
            };
            Ok(Multiplexer::new(accepted, socket))
        })));
        let connected: Option<Result<_, Refusal>> = catch(connected).await;
        if let Some(Err(refusal)) = &connected {
            refusal.log("connect", type_name::<S>(), None);
        }
        let serializer = &**self.serializers.get(serializer);
        let socket_id = connected.as_ref().and_then(|connected| match connected {
            Ok(multiplexer) => multiplexer.socket_id(),
            Err(refusal) => refusal.socket_id().map(logged_id),
        });
        let name = if info.is_sse() { sse::NAME } else { transport.name() };
        connecting.end(
            name,
            PeerIp::new(info.peer_addr),
            params,
            serializer,
            socket_id,
            Verdict::of(connected.as_ref()),
        );
        connected
    }

    /// Starts the endpoint's `PubSub` if it has not started yet. Call this for every request, before any check.
    fn note_request(&self, request: &Request) {
        self.endpoint.pubsub().start(&request.workers);
    }

    /// Checks the rate limit for connections, before the application's `connect` runs.
    fn admit(&self, request: &Request, transport: &str) -> Result<(), Refusal> {
        let Err(retry_after) = self.limits.take_connect(request, self.started_at) else { return Ok(()) };
        let is_dry = self.note_limit(Limit::Connects, None);
        if is_dry {
            return Ok(());
        }
        story::refused_connection(None, Some("rate_limited"), transport, PeerIp::new(request.peer_addr));
        Err(Refusal::rate_limited(retry_after))
    }

    /// Counts the connection for its socket id, if the connections per id are limited.
    fn count_connection(&self, id: Option<&str>) -> Result<Option<CountedConnection>, Refusal> {
        let Some(ids) = &self.limits.ids else { return Ok(None) };
        let Some(id) = id else { return Ok(None) };
        if let Some(counted) = ids.take(id) {
            return Ok(Some(counted));
        }
        let is_dry = self.note_limit(Limit::ConnectionsPerId, Some(id));
        if is_dry { Ok(ids.take_anyway(id)) } else { Err(Refusal::too_many("too many connections")) }
    }

    /// Reports to the log, the counters and the observers that a connecting client has exceeded `limit`. Returns `true`
    /// in a dry run, in which the client is accepted anyway.
    fn note_limit(&self, limit: Limit, socket_id: Option<&str>) -> bool {
        let is_dry = self.limits.rates.dry_run;
        // The line needs no `peer` field, because the span of the request has the client's address.
        self.limits.log(limit, None, None::<&str>, socket_id.map(logged_id));
        self.telemetry.note_limit(&ObservedLimit { connection: None, limit, topic: None, event: None, is_dry });
        is_dry
    }

    /// Checks a request before the application's `connect` runs. The error is the status for a response without a body.
    /// If the client has sent an auth token as a subprotocol, removes the token from the request.
    fn check(&self, request: &mut Request) -> Result<CheckedRequest, StatusCode> {
        // Over HTTP/1.1 the method is GET, over HTTP/2 it is an extended CONNECT (RFC 8441 §5).
        if request.head.method != Method::GET && request.protocol().is_none() {
            return Err(StatusCode::BAD_REQUEST);
        }
        let params = Params::of(request).map_err(|error| {
            tracing::debug!(%error, "a query cannot be read");
            StatusCode::BAD_REQUEST
        })?;
        if !self.options.check_origin.allows(request) {
            return Err(StatusCode::FORBIDDEN);
        }
        let agreed = agree(&mut request.head.headers, &self.options)?;
        let serializer = self.choose(params.param("vsn")).ok_or(StatusCode::FORBIDDEN)?;
        Ok(CheckedRequest { params, agreed, serializer })
    }

    fn connect_info<A: Send + Sync + 'static>(
        &self,
        mut request: Request,
        params: &Params,
        auth_token: Option<String>,
    ) -> ConnectInfo<A> {
        // Take the time of the login before the session hook runs. The hook may check the login, and a logout during
        // that check must count as later than the login.
        let login_time = request.head.extensions.get().copied().unwrap_or_else(LoginTime::now);
        forget_tokens(&mut request.head.headers);
        take_catch_up(&mut request.head);
        let headers = &request.head.headers;
        let find = |hook: &SessionHook| hook.find(headers, params.get("_csrf_token"), self.options.check_csrf);
        let session = self.options.session.as_ref().and_then(find);
        let values = self.options.values.clone();
        let endpoint = self.state();
        let Request { head, peer_addr, scheme, path_params, .. } = request;
        let login = Mutex::default();
        ConnectInfo { endpoint, head, peer_addr, scheme, path_params, auth_token, session, values, login_time, login }
    }

    /// The serializer for the protocol version in a client's parameter `vsn`.
    fn choose(&self, vsn: Option<&Param>) -> Option<SerializerId> {
        let version = match vsn {
            None => Ok(Version::DEFAULT),
            Some(Param::Text(vsn)) => vsn.parse(),
            Some(Param::List(_) | Param::Map(_)) => {
                tracing::warn!("refused a client: it sent more than one vsn");
                return None;
            }
        };
        let version = match version {
            Ok(version) => version,
            Err(error) => {
                tracing::warn!(%error, "refused a client: its vsn is invalid");
                return None;
            }
        };

        let found = self.versions.iter().find(|(requirement, _)| requirement.matches(version));
        if found.is_none() {
            let expected: Vec<_> = self.versions.iter().map(|(requirement, _)| requirement.to_string()).collect();
            // Clients ask for MessagePack with this version, as the docs of `Msgpack` recommend.
            let is_msgpack = version.to_string().starts_with("3.");
            let hint =
                is_msgpack.then_some("MessagePack needs the `msgpack` feature and `MountOptions::with_serializer`");
            tracing::warn!(vsn = %version, ?expected, hint, "refused a client: no serializer supports its vsn");
        }
        found.map(|(_, serializer)| *serializer)
    }

    /// Answers a refused client with an HTTP response, or with a WebSocket that closes at once; see `refused.rs`.
    fn refuse(&self, refusal: &Refusal, head: &Parts, subprotocol: Option<&str>) -> Answer {
        if self.options.tells_refusals {
            return accept(head, subprotocol, Box::new(RefusalHandler::new(refusal)), self.socket_options.clone());
        }
        if matches!(refusal.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            let offered = offers(&head.headers).find(|offered| *offered == refused::SUBPROTOCOL);
            let mut pairs = head.uri.query().unwrap_or_default().split('&');
            if offered.is_some() || pairs.any(|pair| pair == refused::QUERY_PAIR) {
                let handler = Box::new(RefusalHandler::on_request(refusal, self.options.has_public_reasons));
                return accept(head, offered.or(subprotocol), handler, self.socket_options.clone());
            }
        }
        Answer::Respond(match &self.options.error_handler {
            Some(handler) if refusal.payload().is_some() => with_retry_after(handler(refusal), refusal),
            _ => plain_response(refusal),
        })
    }
}

fn plain_response(refusal: &Refusal) -> http::Response<Bytes> {
    with_retry_after(empty(refusal.status()), refusal)
}

fn with_retry_after(mut response: http::Response<Bytes>, refusal: &Refusal) -> http::Response<Bytes> {
    refusal.add_retry_after(&mut response);
    response
}

fn accept(head: &Parts, subprotocol: Option<&str>, handler: Box<dyn Handler>, options: Arc<SocketOptions>) -> Answer {
    let error = match Handshake::parse(head).and_then(|request| Upgrade::accept(request, subprotocol, handler, options))
    {
        Ok(upgrade) => return Answer::Upgrade(upgrade),
        Err(error) => error,
    };
    // Phoenix has no text for the requests that it accepts although RFC 6455 forbids them: those with an invalid key,
    // two hosts, or a body.
    let of_phoenix = if head.version <= HttpVersion::HTTP_11 { handshake::refusal(&head.headers) } else { None };
    respond(StatusCode::BAD_REQUEST, &of_phoenix.unwrap_or_else(|| error.to_string()))
}

fn respond(status: StatusCode, body: &str) -> Answer {
    Answer::Respond(empty(status).map(|_| Bytes::copy_from_slice(body.as_bytes())))
}

fn empty(status: StatusCode) -> http::Response<Bytes> {
    let mut response = http::Response::new(Bytes::new());
    *response.status_mut() = status;
    response
}
