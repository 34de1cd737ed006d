//! The payloads that the backend and the users send.

use serde_json::{Value, json};

/// Returns payloads from 40 bytes to 7 KB in turn. Most are small, as in real traffic.
pub(crate) struct Payloads {
    texts: Vec<String>,
    sent: usize,
}

impl Payloads {
    pub(crate) fn new() -> Self {
        let mut all = vec![invoice(8), invoice(70)];
        for number in 0..7 {
            all.extend([progress(number), mention(number), mention(number + 7)]);
        }
        Self { texts: all.iter().map(Value::to_string).collect(), sent: 0 }
    }

    /// The JSON of the next payload.
    pub(crate) fn take(&mut self) -> &str {
        self.sent += 1;
        &self.texts[self.sent % self.texts.len()]
    }
}

fn progress(number: usize) -> Value {
    json!({ "job": number * 1013, "percent": 12.5, "done": false })
}

fn mention(number: usize) -> Value {
    let text = format!("Zoë wrote: \"see you\"\n{}", "Could you look at this draft? ".repeat(number));
    json!({ "type": "mention", "author": { "name": "Zoë", "avatar": null }, "tags": ["draft", "urgent"], "text": text })
}

fn invoice(lines: usize) -> Value {
    let line = |number: usize| {
        json!({ "article": format!("A-{}", number * 7919), "title": "A box of pencils", "count": number,
                "price": 4.95, "discount": -10, "in_stock": true })
    };
    json!({ "type": "invoice", "due": "2030-04-01T12:00:00Z", "lines": Vec::from_iter((0..lines).map(line)) })
}
