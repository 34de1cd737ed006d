//! Packs the broadcasts of a batch into one envelope, so that another node gets all of them or none, whatever the
//! adapter does. The payload of the envelope is `{"messages":[[topic, event, payload], ..]}`.
//!
//! If the call has an idempotency key, the payload also has the call's [`id`](super::delivered), and even a single
//! message is sent in a bundle. A node that ignores the id delivers each retry of the call.

use std::borrow::Cow;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use wingbeat_phoenix::{Payload, PayloadRef, Topic};

use super::outbound::Cluster;
use super::subsystem::Subsystem;
use crate::envelope::{Envelope, EnvelopeError, TooLarge};

/// The topic of an envelope that holds a whole batch.
const TOPIC: &str = "phx_bundle";

/// The event of an envelope that holds a whole batch. No application can broadcast it. Presence messages have the same
/// event, but other topics.
const EVENT: &str = Subsystem::Presence.event();

/// One broadcast of a batch.
#[derive(Debug)]
pub(crate) struct BatchMessage {
    pub(crate) topic: Topic,
    pub(crate) event: String,
    /// A JSON object.
    pub(crate) payload: Box<RawValue>,
}

#[derive(Serialize, Deserialize)]
struct Bundle<'a> {
    #[serde(borrow)]
    messages: Vec<(Cow<'a, str>, Cow<'a, str>, &'a RawValue)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    id: Option<u64>,
}

impl BatchMessage {
    /// Encodes this broadcast as an envelope of its own, without the rest of its batch.
    pub(crate) fn envelope(&self, cluster: &Cluster) -> Result<Bytes, TooLarge> {
        cluster.envelope(&self.topic, &self.event, PayloadRef::Json(&self.payload))
    }
}

/// Returns the topic, the event and the payload of one envelope for `messages`.
pub(super) fn pack<'a>(messages: &'a [BatchMessage], id: Option<u64>) -> (&'static str, &'static str, Payload) {
    let parts = |message: &'a BatchMessage| (message.topic.as_str().into(), (&message.event).into(), &*message.payload);
    let bundle = Bundle { messages: messages.iter().map(parts).collect(), id };
    (TOPIC, EVENT, Payload::json(&bundle).expect("strings and JSON"))
}

/// Returns one envelope for `messages`, with its topic. A single message without an `id` needs no bundle.
pub(crate) fn encode<'a>(
    cluster: &Cluster,
    messages: &'a [BatchMessage],
    id: Option<u64>,
) -> Result<(&'a str, Bytes), TooLarge> {
    if let ([message], None) = (messages, id) {
        return Ok((&message.topic, message.envelope(cluster)?));
    }
    let (topic, event, payload) = pack(messages, id);
    Ok((topic, cluster.envelope(topic, event, payload.borrow())?))
}

pub(super) fn is_bundle(envelope: &Envelope) -> bool {
    envelope.event() == EVENT && envelope.topic() == TOPIC
}

/// Reads the messages and the id of a bundle; none of the messages if one is malformed.
pub(super) fn decode(envelope: &Envelope) -> Result<(Vec<BatchMessage>, Option<u64>), EnvelopeError> {
    let Bundle { messages, id } = envelope.payload().parse().map_err(|_| EnvelopeError::Payload)?;
    let message = |(topic, event, payload): (Cow<'_, str>, Cow<'_, str>, &RawValue)| {
        if !payload.get().starts_with('{') {
            return Err(EnvelopeError::Payload);
        }
        Ok(BatchMessage { topic: Topic::from(&*topic), event: event.into_owned(), payload: payload.to_owned() })
    };
    Ok((messages.into_iter().map(message).collect::<Result<_, _>>()?, id))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::cluster::Hub;
    use crate::delivery::BroadcastContext;
    use crate::worker::LocalDelivery;

    fn cluster() -> Cluster {
        Cluster::new(Arc::new(Hub::new().node("one")), Arc::new(LocalDelivery::new(BroadcastContext::default())))
    }

    #[test]
    fn the_layout_and_malformed_bundles() {
        let message = |topic: &str, json: &str| BatchMessage {
            topic: topic.into(),
            event: "e".into(),
            payload: RawValue::from_string(json.into()).unwrap(),
        };
        let messages = [message("a\"", r#"{"n":1.0,"cut":"\ud83d"}"#), message("b", "{}")];
        let (_, bytes) = encode(&cluster(), &messages, None).unwrap();
        let envelope = Envelope::decode(&bytes, usize::MAX).unwrap();
        let expected = r#"{"messages":[["a\"","e",{"n":1.0,"cut":"\ud83d"}],["b","e",{}]]}"#;
        assert_eq!((is_bundle(&envelope), envelope.payload().as_json()), (true, Some(expected)));
        assert_eq!(format!("{:?}", decode(&envelope).unwrap().0), format!("{messages:?}"));

        let (_, bytes) = encode(&cluster(), &messages[1..], Some(u64::MAX)).unwrap();
        let envelope = Envelope::decode(&bytes, usize::MAX).unwrap();
        assert_eq!(envelope.payload().as_json(), Some(r#"{"messages":[["b","e",{}]],"id":18446744073709551615}"#));
        assert_eq!(decode(&envelope).unwrap().1, Some(u64::MAX));

        for json in ["{}", r#"{"messages":[["a","e",{}],["a","e",1]]}"#, r#"{"messages":[["a","e"]]}"#] {
            let bytes = message(TOPIC, json).envelope(&cluster()).unwrap();
            assert!(decode(&Envelope::decode(&bytes, usize::MAX).unwrap()).is_err(), "{json}");
        }
    }
}
