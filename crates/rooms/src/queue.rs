//! The requests that wait for one room. Each request has a ticket, with which a caller that gives up can withdraw it.
//!
//! A call of a channel or a route on this node therefore stays only as long as its caller waits, and the caller's own
//! limits bound its memory. Only the requests of other nodes need a limit in bytes in this queue.

use std::collections::VecDeque;

use crate::request::RoomRequest;

/// The total size of the requests of other nodes that may wait for one room, in bytes. A single request may be larger.
const MAX_BYTES: usize = 32 << 20;

/// The place of a request in its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QueueTicket(u64);

/// The requests that wait for one room. An empty queue has no allocation, because most rooms are idle.
#[derive(Default)]
pub(crate) struct RoomQueue {
    /// The ticket of the first request.
    first: u64,
    waiting: Option<Box<QueuedRequests>>,
}

#[derive(Default)]
struct QueuedRequests {
    requests: VecDeque<RoomRequest>,
    bytes: usize,
    /// The number of queued requests that come from the room's own tasks. They do not count towards the limit of the
    /// queue.
    of_tasks: usize,
}

impl RoomQueue {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &RoomRequest> {
        self.waiting.iter().flat_map(|waiting| &waiting.requests)
    }

    /// Queues a request, or returns it if `max_requests` or too many bytes already wait. Only joins and calls are
    /// refused. The other requests are bounded anyway: a member leaves only once, and a task waits for its update.
    pub(crate) fn push(&mut self, request: RoomRequest, max_requests: usize) -> Result<QueueTicket, RoomRequest> {
        let (QueuedRequests { requests, bytes, of_tasks }, more) =
            (&mut **self.waiting.get_or_insert_default(), request.bytes());
        let is_full = requests.len() - *of_tasks >= max_requests || *bytes > 0 && more > 0 && *bytes + more > MAX_BYTES;
        if is_full && request.has_caller() {
            return Err(request);
        }
        *bytes += more;
        *of_tasks += usize::from(request.is_of_task());
        requests.push_back(request);
        Ok(QueueTicket(self.first + requests.len() as u64 - 1))
    }

    pub(crate) fn pop(&mut self) -> Option<RoomRequest> {
        let waiting = self.waiting.as_mut()?;
        let Some(request) = waiting.requests.pop_front() else {
            self.waiting = None;
            return None;
        };
        waiting.bytes -= request.bytes();
        waiting.of_tasks -= usize::from(request.is_of_task());
        self.first += 1;
        Some(request)
    }

    pub(crate) fn contains(&self, ticket: QueueTicket) -> bool {
        ticket.0 >= self.first
    }

    /// Takes a join or a call out of the queue, unless the room has already begun it. A [`RoomRequest::Withdrawn`]
    /// stays at its position.
    pub(crate) fn withdraw(&mut self, ticket: QueueTicket) -> Option<RoomRequest> {
        let waiting = self.waiting.as_mut()?;
        let request = waiting.requests.get_mut(ticket.0.checked_sub(self.first)? as usize)?;
        let member = match request {
            RoomRequest::Call(origin, ..) => origin.member(),
            RoomRequest::Join(..) => None,
            _ => return None,
        };
        waiting.bytes -= request.bytes();
        Some(std::mem::replace(request, RoomRequest::Withdrawn(member)))
    }
}
