//! The state of an open socket. There may be millions of idle clients, so state that few of them need belongs in
//! [`RareSocketState`].

use std::cell::Cell;
use std::sync::Arc;
use std::time::SystemTime;

use wingbeat_base::bucket::Bucket;
use wingbeat_phoenix::Topic;
use wingbeat_transport as transport;

use super::AcceptedClient;
use super::any_socket::AnySocket;
use super::backpressure::Backpressure;
use super::expiry::Expiry;
use super::first_joins::FirstJoins;
use super::forwarding::Forwarders;
use super::late_kicks::LateKicks;
use super::listing::unix_seconds;
use super::open_questions::OpenQuestions;
use super::slots::TopicSlots;
use crate::access::CurrentSession;
use crate::delivery::{DeliveryLane, Member, MemberId, MemberIndex, SOCKET};
use crate::limits::{Buckets, CountedConnection};
use crate::online::OnlineSocket;
use crate::pubsub::PubSub;
use crate::socket::{Client, story};
use crate::telemetry::client_span;
use crate::worker::Deliveries;

/// The state of a client's open connection.
pub(super) struct SocketState {
    pub(super) slots: TopicSlots,
    /// The last instance number that was given to a join. Each join of this client gets a new number, which identifies
    /// its channel. [`SOCKET`] is reserved for the socket itself.
    instances: u32,
    /// The socket's membership in the topic whose name is the socket's id. Logouts and kicks are broadcast to that
    /// topic.
    member_index: Option<MemberIndex>,
    /// The number of channels in which the client gets positions. With it, a heartbeat visits no channel.
    history_count: Cell<u32>,
    /// The token bucket for the rate limit of this client's joins.
    joins: Bucket,
    first_joins: FirstJoins,
    rare: Option<Box<RareSocketState>>,
}

/// A client and the fields of its [`SocketState`], borrowed for one event.
///
/// This view hides the type of the application's socket, so that applications do not compile the view's methods again.
/// Trait objects in the state would hide the type too, but their wide pointers would make every idle client larger.
pub(super) struct OpenSocket<'a> {
    pub(super) client: &'a Client,
    pub(super) socket: &'a dyn AnySocket,
    pub(super) slots: &'a mut TopicSlots,
    pub(super) instances: &'a mut u32,
    pub(super) member_index: &'a mut Option<MemberIndex>,
    pub(super) history_count: &'a Cell<u32>,
    pub(super) joins: &'a mut Bucket,
    pub(super) first_joins: &'a mut FirstJoins,
    pub(super) rare: &'a mut Option<Box<RareSocketState>>,
    /// Set when all channels have ended with the connection. The `Multiplexer` then drops the socket's state after the
    /// current event.
    pub(super) has_ended: bool,
    /// Set when a first join has found no memory. The client is sent away at the end of the current event, because the
    /// callers of a join expect the slots to stay.
    pub(super) must_leave: bool,
}

/// State that few clients need. It is boxed to save memory for the other clients. Its larger fields are boxed too,
/// because most clients with this state need only one of the fields.
#[derive(Default)]
pub(super) struct RareSocketState {
    /// The number of malformed messages.
    pub(super) malformed: u32,
    /// Whether the log already has the reason for which the connection is closing.
    pub(super) has_logged_end: bool,
    /// Counts the channels that have left their topics and still run `terminate`: each of them holds a clone of this
    /// `Arc`.
    pub(super) ending: Option<Arc<()>>,
    /// The token buckets for the rate limits of this client's messages and refusals.
    buckets: Option<Box<Buckets>>,
    /// Counts this connection towards `max_connections_per_id`, if that limit is set.
    pub(super) counted: Option<Box<CountedConnection>>,
    /// Counts the user as online while this socket exists, if the endpoint reports who is online.
    pub(super) _online: Option<OnlineSocket>,
    pub(super) expiry: Option<Box<Expiry>>,
    pub(super) backpressure: Option<Box<Backpressure>>,
    pub(super) seldom: Option<Box<SeldomState>>,
}

/// State that exists only after a room has kicked this client, the application has asked it a question, or it has
/// entered a room on another node. The fields share one box to keep [`RareSocketState`] small, because every client
/// with an expiry or a rate limit has a `RareSocketState`.
#[derive(Default)]
pub(super) struct SeldomState {
    pub(super) late_kicks: LateKicks,
    pub(super) questions: OpenQuestions,
    pub(super) forwarders: Forwarders,
}

/// Checks the size of a field that every client has, because there may be millions of idle clients.
const _: () = assert!(size_of::<Option<MemberIndex>>() == 4);
const _: () = assert!(size_of::<SocketState>() <= 56);

impl SocketState {
    pub(super) fn new(accepted: AcceptedClient, cx: &mut transport::Context<'_>) -> (Client, Self) {
        let AcceptedClient { mounted, id, peer, serializer, transport, catches_up, counted, expiry, session, .. } =
            accepted;
        let connection = cx.handle();
        let member_index = id.as_deref().map(|id| {
            let id_of_socket = MemberId { connection: connection.id(), instance: SOCKET };
            let member = Member::new(id_of_socket, serializer, DeliveryLane::FAST);
            let interest = mounted.endpoint.pubsub().add_interest(id, connection.id().worker());
            Deliveries::of(cx.turn()).add_member(&Topic::from(id), member, interest)
        });
        let expiry = expiry.map(|expiry| {
            let (expires_at, request) = *expiry;
            Box::new(Expiry::new(expires_at, request, cx))
        });
        let online = mounted.endpoint.online().and_then(|online| {
            let _client = client_span(peer, id.as_deref()).entered();
            online.sockets.count(id.as_deref()?)
        });

        let client = Client {
            id: id.map(Into::into),
            peer,
            serializer,
            transport,
            catches_up,
            logged_out: false.into(),
            session: CurrentSession::new(session),
            checked: mounted.access.removals.up_to_now(),
            heartbeat_ms: 0.into(),
            connected_at: unix_seconds(SystemTime::now()),
            connection,
            mounted,
        };
        client.note_heartbeat();
        story::connected(&client);

        let counted = counted.map(Box::new);
        let rare = if counted.is_some() || online.is_some() || expiry.is_some() {
            Some(Box::new(RareSocketState { counted, _online: online, expiry, ..RareSocketState::default() }))
        } else {
            None
        };
        let state = Self {
            slots: TopicSlots::default(),
            instances: SOCKET,
            member_index,
            history_count: Cell::new(0),
            joins: Bucket::default(),
            first_joins: FirstJoins::now(&client),
            rare,
        };
        (client, state)
    }

    #[inline]
    pub(super) fn view<'a>(&'a mut self, client: &'a Client, socket: &'a dyn AnySocket) -> OpenSocket<'a> {
        let Self { slots, instances, member_index, history_count, joins, first_joins, rare } = self;
        OpenSocket {
            client,
            socket,
            slots,
            instances,
            member_index,
            history_count,
            joins,
            first_joins,
            rare,
            has_ended: false,
            must_leave: false,
        }
    }
}

impl OpenSocket<'_> {
    /// The index of the slot whose topic the client calls `name`. The name differs from the topic if the socket
    /// overrides `Socket::scope`.
    pub(super) fn find_slot(&self, name: &str) -> Option<usize> {
        self.socket.find_slot(self.slots, name)
    }

    pub(super) fn rare(&mut self) -> &mut RareSocketState {
        self.rare.get_or_insert_default()
    }

    pub(super) fn seldom(&mut self) -> &mut SeldomState {
        self.rare().seldom.get_or_insert_default()
    }

    pub(super) fn buckets(&mut self) -> &mut Buckets {
        self.rare().buckets.get_or_insert_default()
    }

    pub(super) fn pubsub(&self) -> &PubSub {
        self.client.mounted.endpoint.pubsub()
    }
}
