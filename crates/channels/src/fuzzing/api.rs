//! Checks the parser for request bodies of the HTTP API. Each message that it accepts is valid to broadcast, and is
//! parsed to the same values as part of a batch. serde reads the same messages from each body that the scan accepts.

use serde_json::json;

use crate::api::request::{
    ApiMessage, InvalidField, answers, batch, broadcast, disconnect, kick, parse_batch, parse_broadcast, revoke,
    scan_batch, scan_broadcast,
};

const MAX_BYTES: usize = 512 << 10;

/// The input: the body of a request to the HTTP API.
pub fn api(data: &[u8]) {
    if let Ok(request) = revoke(data) {
        assert!(request.ids.iter().all(|id| !id.is_empty()));
        assert!(request.count() <= 1_000);
        assert!(request.topics.iter().flatten().all(|topic| !topic.is_empty() && !topic.ends_with('*')));
    }
    compare_scan_with_serde(&String::from_utf8_lossy(data));
    let single = broadcast(data, MAX_BYTES);
    let others =
        [answers(data).map(|_| Vec::new()), disconnect(data).map(|_| Vec::new()), kick(data).map(|_| Vec::new())];
    let results: Vec<_> = [single, batch(data)].into_iter().chain(others).collect();
    assert!(results.iter().flatten().count() <= 1, "a body fits one route");
    for result in results {
        match result {
            Ok(messages) => messages.iter().for_each(check),
            Err(InvalidField { field, why, .. }) => assert!(field.len() + why.len() < 1_000, "an error repeats little"),
        }
    }
}

fn compare_scan_with_serde(body: &str) {
    let single = (scan_broadcast(body, MAX_BYTES), parse_broadcast(body, MAX_BYTES));
    for (scanned, parsed) in [single, (scan_batch(body), parse_batch(body))] {
        if scanned.is_some() {
            assert_eq!(format!("{scanned:?}"), format!("{:?}", parsed.ok()));
        }
    }
}

fn check(ApiMessage { topic, event, payload }: &ApiMessage) {
    assert!(!topic.is_empty() && !event.is_empty() && !event.starts_with("phx_") && event != "disconnect");
    assert!(payload.get().starts_with('{'));
    let body = format!(
        r#"{{"messages":[{{"payload":{payload},"event":{},"topic":{}}}]}}"#,
        json!(event),
        json!(topic.as_str())
    );
    let again = batch(body.as_bytes()).expect("we read what we write").remove(0);
    assert_eq!((&again.topic, &again.event, again.payload.get()), (topic, event, payload.get()));
}
