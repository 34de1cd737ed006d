//! The requests that wait for one room. Each request has a ticket, with which a caller that gives up can withdraw it.
//!
//! A call of a channel or a route on this node therefore stays only as long as its caller waits, and the caller's own
//! limits bound its memory. Only the requests of other nodes need a limit in bytes in this queue.

use std::collections::VecDeque;
use std::sync::Arc;

use wingbeat_transport::hooks::QueueAccount;

use crate::request::RoomRequest;

/// The total size of the requests of other nodes that may wait for one room, in bytes. A single request may be larger.
const MAX_BYTES: usize = 32 << 20;

/// This many bytes may always wait for a room, however full the queues of other rooms are. Busy rooms therefore do not
/// stop a quiet one.
const MIN_BYTES: usize = 4 << 10;

/// The place of a request in its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QueueTicket(u64);

/// The requests that wait for one room. An empty queue has no allocation, because most rooms are idle.
pub(crate) struct RoomQueue {
    /// The size of the requests of other nodes, for all rooms together.
    account: Arc<QueueAccount>,
    /// The ticket of the first request. Tickets are consecutive, so a ticket minus this is the index of its request.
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
    pub(crate) fn new(account: Arc<QueueAccount>) -> Self {
        Self { account, first: 0, waiting: None }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &RoomRequest> {
        self.waiting.iter().flat_map(|waiting| &waiting.requests)
    }

    /// Queues a request, or returns it if `max_requests` or too many bytes already wait. Only joins and calls are
    /// refused. The other requests are bounded anyway: a member leaves only once, and a task waits for its update.
    pub(crate) fn push(&mut self, request: RoomRequest, max_requests: usize) -> Result<QueueTicket, RoomRequest> {
        let QueuedRequests { requests, bytes, of_tasks } = &mut **self.waiting.get_or_insert_default();
        let more = request.bytes();
        let is_full = requests.len() - *of_tasks >= max_requests || !has_space(&self.account, *bytes, more);
        if is_full && request.has_caller() {
            return Err(request);
        }
        if more > 0 {
            *bytes += more;
            self.account.add(more);
        }
        if request.is_of_task() {
            *of_tasks += 1;
        }
        requests.push_back(request);
        Ok(QueueTicket(self.first + requests.len() as u64 - 1))
    }

    pub(crate) fn pop(&mut self) -> Option<RoomRequest> {
        let waiting = self.waiting.as_mut()?;
        let Some(request) = waiting.requests.pop_front() else {
            self.waiting = None;
            return None;
        };
        waiting.release(request.bytes(), &self.account);
        if request.is_of_task() {
            waiting.of_tasks -= 1;
        }
        self.first += 1;
        Some(request)
    }

    /// Whether the room has not yet taken the request with this ticket. That is also true if it was withdrawn.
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
        let request = std::mem::replace(request, RoomRequest::Withdrawn(member));
        waiting.release(request.bytes(), &self.account);
        Some(request)
    }
}

impl QueuedRequests {
    fn release(&mut self, bytes: usize, account: &QueueAccount) {
        // Local requests do not touch the account, because all threads share it.
        if bytes > 0 {
            self.bytes -= bytes;
            account.remove(bytes);
        }
    }
}

/// Whether a room whose queue has `bytes` may add `more` bytes. Its queue may grow until it is as large as the memory
/// that is still free for all rooms.
fn has_space(account: &QueueAccount, bytes: usize, more: usize) -> bool {
    if more == 0 || bytes + more <= MIN_BYTES {
        return true;
    }
    let free_bytes = account.max_bytes().saturating_sub(account.bytes());
    bytes < free_bytes && (bytes == 0 || bytes + more <= MAX_BYTES)
}

#[cfg(test)]
mod tests {
    use wingbeat_transport::hooks::ServerMemory;

    use super::*;

    #[test]
    fn all_rooms_share_one_limit_and_each_leaves_space_for_the_next() {
        let account = ServerMemory::new(64 << 20).queue();
        let fill = |()| {
            (0..).take_while(|mib| has_space(&account, mib << 20, 1 << 20)).inspect(|_| account.add(1 << 20)).count()
        };
        assert_eq!([(); 5].map(fill), [4, 2, 1, 1, 0]);
        assert!(has_space(&account, 100, 100));
    }
}
