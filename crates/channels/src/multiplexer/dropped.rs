//! Reports the broadcasts that were dropped for a slow client, to the client and to observers.

use serde_json::json;
use wingbeat_phoenix::{IntoPayload as _, Outgoing, Topic};
use wingbeat_transport as transport;

use super::open_socket::OpenSocket;
use super::slots::ActiveJoin;
use crate::delivery::DROPPED;

impl OpenSocket<'_> {
    /// Call this when a slow client reads again. Reports the number of dropped broadcasts in each topic to the
    /// observers, and to the client if the topic's route asks for that.
    pub(super) fn report_dropped(&mut self, cx: &mut transport::Context<'_>) {
        while let Some((instance, count)) = cx.take_missed() {
            let Some(topic) = self.note_dropped(instance, count) else { continue };
            let policy = self.client.mounted.routes.slow(self.socket.unscope(&topic));
            if policy.is_some_and(|policy| policy.reports_drops) {
                self.send_dropped_count(instance, &topic, count, cx);
            }
        }
    }

    /// Reports dropped broadcasts only to the observer, because the client has disconnected.
    pub(super) fn count_dropped(&mut self, cx: &mut transport::Context<'_>) {
        while let Some((instance, count)) = cx.take_missed() {
            self.note_dropped(instance, count);
        }
    }

    /// Reports dropped broadcasts to the observer. Returns their topic, or `None` if the client has left it.
    fn note_dropped(&self, instance: u32, count: u64) -> Option<Topic> {
        let index = self.slots.find_instance(instance)?;
        let topic = self.slots[index].topic.clone();
        let connection = self.client.connection.id();
        self.client.telemetry().notify_observers(|observer| observer.handle_drop(connection, &topic, count));
        Some(topic)
    }

    fn send_dropped_count(&self, instance: u32, topic: &Topic, count: u64, cx: &mut transport::Context<'_>) {
        let Some(index) = self.slots.find_instance(instance) else { return };
        let Some(ActiveJoin { join_ref, .. }) = self.slots[index].join() else { return };
        let Ok(payload) = json!({ "count": count }).into_payload() else { return };
        let join_ref = join_ref.stamp().as_ref();
        let topic = topic.as_str();
        self.send(&Outgoing::Push { join_ref, topic, event: DROPPED, payload: &payload }, cx);
    }
}
