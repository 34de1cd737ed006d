//! Checks the rate limits, and the memory of messages that wait. This happens once for each message, before any channel
//! is woken. A `phx_leave` is never refused here, because the client would believe that it has left.

use std::time::Duration;

use wingbeat_phoenix::{Message, events};
use wingbeat_transport as transport;

use super::backpressure::SMALL_BYTES;
use super::open_socket::OpenSocket;
use crate::limits::{BucketKey, Limit, Rate, rate};
use crate::refusal::Refusal;
use crate::socket::story;
use crate::telemetry::{ObservedLimit, logged_id};

/// The number of tokens that one message takes from a token bucket.
const ONE_TOKEN: usize = 1;

/// Whether a message may be handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Admitted,
    /// The message has been answered with an error, or dropped.
    Refused,
    /// Too many messages were refused, so the connection must be closed.
    TooMany,
}

/// One rate limit of a route that applies to a message.
struct RouteLimit<'a> {
    limit: Limit,
    /// The event whose token bucket counts the message; `None` for the bucket of the whole topic.
    event: Option<&'a str>,
    rate: Rate,
}

impl OpenSocket<'_> {
    /// Decides whether the message may be handled.
    #[inline]
    pub(super) fn admit(&mut self, message: &Message<'_>, cx: &mut transport::Context<'_>) -> Admission {
        let mounted = &self.client.mounted;
        if mounted.limits_messages || message.event.as_str() == Some(events::JOIN) {
            let admission = self.admit_by_rate(message, cx);
            if admission != Admission::Admitted {
                return admission;
            }
        }
        if message.len() > SMALL_BYTES { self.admit_large(message, cx) } else { Admission::Admitted }
    }

    /// Whether pushes may skip [`admit`](Self::admit), because the mount has neither a rate limit for them nor
    /// `max_waiting_bytes`.
    #[inline]
    pub(super) fn admits_every_push(&self) -> bool {
        let mounted = &self.client.mounted;
        !mounted.limits_messages && mounted.options.max_waiting_bytes == usize::MAX
    }

    /// Call this after a message of `bytes` bytes was handled. If it is large, checks whether to pause reading from the
    /// client, because a waiting callback may still hold the message in memory.
    #[inline]
    pub(super) fn apply_backpressure_if_large(&mut self, bytes: usize, cx: &mut transport::Context<'_>) {
        if bytes > SMALL_BYTES {
            self.apply_backpressure(cx);
        }
    }

    /// Refuses a large message if the client's waiting messages would then exceed `max_waiting_bytes`. Even a message
    /// for an idle channel can stay in memory, because its callback may have to wait.
    fn admit_large(&mut self, message: &Message<'_>, cx: &mut transport::Context<'_>) -> Admission {
        if message.event.as_str() == Some(events::LEAVE) || self.has_space_for(message) {
            return Admission::Admitted;
        }
        self.refuse_as_busy(message, cx);
        Admission::Refused
    }

    fn admit_by_rate(&mut self, message: &Message<'_>, cx: &mut transport::Context<'_>) -> Admission {
        let Some((limit, retry_after)) = self.exceeded_limit(message) else { return Admission::Admitted };
        let client = self.client;
        let limits = &client.mounted.limits;
        let is_dry = limits.rates.dry_run;
        let topic = message.topic.as_str();
        let event = message.event.as_str();
        limits.log(limit, topic, client.peer.field(), client.id.as_deref().map(logged_id));
        let connection = Some(client.connection.id());
        client.telemetry().note_limit(&ObservedLimit { connection, limit, topic, event, is_dry });
        // In a dry run, exceeded limits are only reported.
        if is_dry {
            return Admission::Admitted;
        }

        // Refusals have a rate limit of their own. A client that exceeds it, too, is disconnected.
        if let Some(refusal_rate) = limits.rates.refusals
            && self
                .buckets()
                .refusals
                .take(refusal_rate.refill(), ONE_TOKEN, rate::now(client.mounted.started_at))
                .is_err()
        {
            let limit = Limit::Refusals;
            limits.log(limit, topic, client.peer.field(), client.id.as_deref().map(logged_id));
            client.telemetry().note_limit(&ObservedLimit { connection, limit, topic, event, is_dry });
            return Admission::TooMany;
        }
        if !message.message_ref.is_null() {
            let refusal = Refusal::rate_limited(retry_after);
            self.reply(&message.join_ref, message, "error", refusal.payload(), cx);
        } else if story::is_enabled() {
            self.log_refusal(message, Refusal::rate_limited(retry_after).payload());
        }
        Admission::Refused
    }

    /// Returns the limit that the message exceeds, and how long the client has to wait. If the message exceeds no
    /// limit, counts it towards all limits that apply. The clock is read only if a limit applies.
    fn exceeded_limit(&mut self, message: &Message<'_>) -> Option<(Limit, Duration)> {
        let mounted = &self.client.mounted;
        let topic = message.topic.as_str();
        let event = message.event.as_str();
        let message_rate = mounted.limits.rates.messages;
        let now = || rate::now(mounted.started_at);

        if event == Some(events::LEAVE) {
            // A leave counts towards the rate limit of messages, but is handled even if it exceeds that limit.
            if let Some(message_rate) = message_rate {
                let _ = self.buckets().messages.take(message_rate.refill(), ONE_TOKEN, now());
            }
            return None;
        }

        // Only check the bucket of messages here. A message that another limit refuses must not take a token from it.
        if let Some(message_rate) = message_rate
            && let Err(retry_after) = self.buckets().messages.check(message_rate.refill(), ONE_TOKEN, now())
        {
            return Some((Limit::Messages, retry_after));
        }

        if event == Some(events::JOIN) {
            if let Some(join_rate) = mounted.limits.rates.joins
                && let Err(retry_after) = self.joins.take(join_rate.refill(), ONE_TOKEN, now())
            {
                return Some((Limit::Joins, retry_after));
            }
        } else if let Some(event) = event
            && let Some(topic) = topic
            && let Some(exceeded) = self.exceeded_route_limit(topic, event)
        {
            return Some(exceeded);
        }

        if let Some(message_rate) = message_rate {
            let _ = self.buckets().messages.take(message_rate.refill(), ONE_TOKEN, now());
        }
        None
    }

    /// Like [`exceeded_limit`](Self::exceeded_limit), for the limits of the topic's route. Messages to topics that the
    /// client has not joined do not count, because they are refused anyway.
    fn exceeded_route_limit(&mut self, topic: &str, event: &str) -> Option<(Limit, Duration)> {
        let mounted = &self.client.mounted;
        let options = mounted.routes.options(topic)?;
        let of_event =
            options.event_rate(event).map(|rate| RouteLimit { limit: Limit::Event, event: Some(event), rate });
        let of_topic = match event {
            // Renewals have a bucket of their own, so that a client that pushes too often does not expire as well.
            events::REAUTH if of_event.is_some() => None,
            events::REAUTH => {
                options.topic_rate().map(|rate| RouteLimit { limit: Limit::Topic, event: Some(event), rate })
            }
            _ => options.topic_rate().map(|rate| RouteLimit { limit: Limit::Topic, event: None, rate }),
        };
        if of_event.is_none() && of_topic.is_none() {
            return None;
        }
        // Stop here if the client has not joined the topic.
        self.find_slot(topic)?;

        let now = rate::now(mounted.started_at);
        let buckets = self.buckets();
        let with_key = |RouteLimit { limit, event, rate }| (limit, BucketKey::new(topic, event), rate);
        let limits = [of_event.map(with_key), of_topic.map(with_key)];
        // Check both buckets before taking from either, so that a refused message takes no token.
        for (limit, key, rate) in limits.into_iter().flatten() {
            if let Err(retry_after) = buckets.check(key, rate, mounted.max_buckets, now) {
                return Some((limit, retry_after));
            }
        }
        for (_, key, rate) in limits.into_iter().flatten() {
            let _ = buckets.take(key, rate, now);
        }
        None
    }
}
