//! Packs the broadcasts of a batch into one envelope, so that another node gets all of them or none, whatever the
//! adapter does. The payload of the envelope is `{"messages":[[topic, event, payload], ..]}`.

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

/// The event of an envelope that holds a whole batch. It reuses the event of presence messages, which no application
/// can broadcast. Nodes up to `8addc163` drop such an envelope with a warning; with a new event, they would deliver
/// the envelope to the clients of the topic.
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
}

impl BatchMessage {
    /// Encodes this broadcast as an envelope of its own, without the rest of its batch.
    pub(crate) fn envelope(&self, cluster: &Cluster) -> Result<Bytes, TooLarge> {
        cluster.envelope(&self.topic, &self.event, PayloadRef::Json(&self.payload))
    }
}

/// Returns one envelope for `messages`, with its topic. A single message needs no bundle.
pub(crate) fn encode<'a>(cluster: &Cluster, messages: &'a [BatchMessage]) -> Result<(&'a str, Bytes), TooLarge> {
    if let [message] = messages {
        return Ok((&message.topic, message.envelope(cluster)?));
    }
    let parts = |message: &'a BatchMessage| (message.topic.as_str().into(), (&message.event).into(), &*message.payload);
    let payload = Payload::json(&Bundle { messages: messages.iter().map(parts).collect() }).expect("strings and JSON");
    Ok((TOPIC, cluster.envelope(TOPIC, EVENT, payload.borrow())?))
}

pub(super) fn is_bundle(envelope: &Envelope) -> bool {
    envelope.event() == EVENT && envelope.topic() == TOPIC
}

/// Reads the messages of a bundle; none of them if one is malformed.
pub(super) fn decode(envelope: &Envelope) -> Result<Vec<BatchMessage>, EnvelopeError> {
    let Bundle { messages } = envelope.payload().parse().map_err(|_| EnvelopeError::Payload)?;
    let message = |(topic, event, payload): (Cow<'_, str>, Cow<'_, str>, &RawValue)| {
        if !payload.get().starts_with('{') {
            return Err(EnvelopeError::Payload);
        }
        Ok(BatchMessage { topic: Topic::from(&*topic), event: event.into_owned(), payload: payload.to_owned() })
    };
    messages.into_iter().map(message).collect()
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
        let (_, bytes) = encode(&cluster(), &messages).unwrap();
        let envelope = Envelope::decode(&bytes, usize::MAX).unwrap();
        let expected = r#"{"messages":[["a\"","e",{"n":1.0,"cut":"\ud83d"}],["b","e",{}]]}"#;
        assert_eq!((is_bundle(&envelope), envelope.payload().as_json()), (true, Some(expected)));
        assert_eq!(format!("{:?}", decode(&envelope).unwrap()), format!("{messages:?}"));
        for json in ["{}", r#"{"messages":[["a","e",{}],["a","e",1]]}"#, r#"{"messages":[["a","e"]]}"#] {
            let bytes = message(TOPIC, json).envelope(&cluster()).unwrap();
            assert!(decode(&Envelope::decode(&bytes, usize::MAX).unwrap()).is_err(), "{json}");
        }
    }
}
