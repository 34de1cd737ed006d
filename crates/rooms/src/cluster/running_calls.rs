//! Passes the calls of members on other nodes to their rooms, one of each member at a time.
//!
//! `held_calls.rs` decides when a member's next call may run. This file tells it of each event, and carries out its
//! decision. The call that the room has got is the member's *running call*.

use tokio::time::Instant;
use wingbeat_channels::Payload;

use super::caller::{AnswerReport, GuestCaller};
use super::fair_queue::SendLane;
use super::held_calls::{HeldCalls, Release};
use super::host::{EnvelopeHandler, HostedMember, QueuedRequest};
use super::wire::SessionId;
use crate::Map;
use crate::call::Call;
use crate::request::{CallOrigin, RoomRequest, WaitingCaller};
use crate::slot::OfferResult;

/// The running calls of all members, and those whose answers wait for a save. The key is the session and the call's id;
/// the value is the member's id.
#[derive(Default)]
pub(super) struct RunningCalls(Map<(SessionId, u64), u64>);

impl RunningCalls {
    pub(super) fn end_session(&mut self, session: SessionId) {
        self.0.retain(|(other, _), _| *other != session);
    }
}

/// The methods that pass the calls in line to their rooms, one of each member at a time.
impl EnvelopeHandler<'_> {
    fn hosted(&mut self, session: SessionId, member: u64) -> Option<&mut HostedMember> {
        self.members.get_mut(&session)?.get_mut(&member)
    }

    fn held_calls(&mut self, session: SessionId, member: u64) -> Option<&mut HeldCalls> {
        self.hosted(session, member)?.held.as_deref_mut()
    }

    /// Adds a call to its member's line. It goes to the room at once if no earlier call is in its way.
    pub(super) fn hold(&mut self, session: SessionId, topic: &str, member: u64, id: u64, payload: Payload) {
        let owner = &self.cluster.owner;
        let Some(hosted) = self.hosted(session, member) else {
            self.caller(session, SendLane::of(topic), id).miss();
            return;
        };
        hosted.held.get_or_insert_with(|| Box::new(HeldCalls::new(owner.held_bytes.clone()))).push(id, payload);
        self.release_calls(session, member);
    }

    /// Handles a report on the answer to a call. If that ends a running call, the member's next call may run.
    pub(super) fn handle_answer(&mut self, report: AnswerReport) {
        let (session, request, progress) = match report {
            AnswerReport::Progress { session, request, progress } => (session, request, progress),
            AnswerReport::Barrier(passed) => return drop(passed),
        };
        let Some(&member) = self.running_calls.0.get(&(session, request)) else { return };
        let mut is_awaited = false;
        if let Some(held) = self.held_calls(session, member).filter(|held| held.awaits(request)) {
            held.handle_progress(request, progress);
            is_awaited = held.awaits(request);
        }
        if !is_awaited {
            self.running_calls.0.remove(&(session, request));
        }
        self.release_calls(session, member);
    }

    /// Handles a guest's report that it has delivered replies of this size to the member's client.
    pub(super) fn handle_delivered(&mut self, session: SessionId, member: u64, bytes: usize) {
        if let Some(held) = self.held_calls(session, member) {
            held.handle_delivered(bytes);
            self.release_calls(session, member);
        }
    }

    /// Handles a guest's report that the member no longer waits for `call`.
    pub(super) fn handle_giving_up(&mut self, session: SessionId, member: u64, call: u64) {
        if let Some(held) = self.held_calls(session, member) {
            held.handle_giving_up(call);
            self.release_calls(session, member);
        }
    }

    /// Refuses the held calls of a member that leaves.
    pub(super) fn refuse_held_calls(&mut self, session: SessionId, member: u64) {
        if let Some(held) = self.held_calls(session, member) {
            held.stop();
            self.release_calls(session, member);
        }
    }

    /// Stops waiting for the running calls whose deadline has passed.
    pub(super) fn end_late_calls(&mut self) {
        let now = Instant::now();
        for ((session, call), member) in std::mem::take(&mut self.running_calls.0) {
            let Some(held) = self.held_calls(session, member).filter(|held| held.awaits(call)) else { continue };
            held.handle_time(now);
            if held.awaits(call) {
                self.running_calls.0.insert((session, call), member);
            }
            self.release_calls(session, member);
        }
    }

    /// Hands the member's next call to the room if no earlier call is in its way, or refuses the calls that must not
    /// run.
    fn release_calls(&mut self, session: SessionId, member: u64) {
        let Some(hosted) = self.members.get_mut(&session).and_then(|members| members.get_mut(&member)) else { return };
        let HostedMember { topic, removal, held: Some(held) } = hosted else { return };
        let owner = &self.cluster.owner;
        let lane = SendLane::of(topic);
        let caller = |id| GuestCaller { owner: owner.clone(), session, lane, id };
        while let Some(release) = held.poll_release() {
            let call = match release {
                Release::Run(call) => call,
                Release::Miss(id) => {
                    caller(id).miss();
                    continue;
                }
            };
            let id = call.id;
            let call = if call.has_waited { Call::Held(Box::new(call)) } else { Call::Serialized(call.payload) };
            let request = RoomRequest::Call(CallOrigin::Member(member), call, WaitingCaller::Guest(caller(id)));
            let Some(slot) = self.node.find(topic) else {
                request.miss(None);
                held.stop();
                continue;
            };
            let deadline = Instant::now() + slot.kind.options.timeout;
            self.running_calls.0.insert((session, id), member);
            if removal.as_ref().is_some_and(|removal| removal.is_removed(&self.node.endpoint, topic)) {
                held.handle_removal(id, deadline);
                return;
            }
            held.begin_call(id, deadline);
            match slot.post(request) {
                OfferResult::Queued(ticket) => self.queued.push(QueuedRequest { deadline, slot, ticket }),
                // No later call may run after a skipped one, unless the application has set its own limit for calls.
                OfferResult::Refused if !slot.kind.options.has_own_call_limit => held.stop(),
                OfferResult::Started | OfferResult::Refused => {}
            }
        }
    }
}
