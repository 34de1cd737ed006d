//! Secrets in the records of msgpackr and cbor-x, whose field names are apart from their values.

use std::ops::Range;

use serde_json::{Map, Value, json};
use wingbeat_base::SeededRandom;
use wingbeat_transport::observer::Redaction;
use wingbeat_websocket::MessageKind;

use super::encoders::{cbor, message_pack, phoenix};
use super::{SECRET, SECRET_NAMES, SEEDS, assert_no_secret, check, document};
use crate::masking::{SecretNames, mask};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Package {
    Msgpackr,
    CborX,
}

/// Writes objects as `new Packr()` or `new Encoder()` does.
struct RecordWriter {
    package: Package,
    bytes: Vec<u8>,
    /// The field names of each ID. After the last ID, the first one is defined again.
    definitions: Vec<Option<Vec<String>>>,
    next_id: usize,
    /// The values that may be masked.
    secrets: Vec<Range<usize>>,
}

impl RecordWriter {
    fn write(package: Package, ids: usize, value: &Value) -> Self {
        let mut writer = Self { package, bytes: Vec::new(), definitions: vec![None; ids], next_id: 0, secrets: vec![] };
        writer.value(value, false);
        writer
    }

    fn value(&mut self, value: &Value, is_secret: bool) {
        let start = self.bytes.len();
        match value {
            Value::Object(fields) => self.record(fields),
            Value::Array(items) => {
                self.list_header(items.len());
                for item in items {
                    self.value(item, false);
                }
            }
            _ if self.package == Package::CborX => self.bytes.extend(cbor(value)),
            _ => {
                // The short forms of these numbers are the IDs of records.
                if value.as_u64().is_some_and(|number| (64..128).contains(&number)) {
                    self.bytes.push(0xcc);
                }
                self.bytes.extend(message_pack(value));
            }
        }
        if is_secret || value.as_str().is_some_and(|text| text.contains(SECRET)) {
            self.secrets.push(start..self.bytes.len());
        }
    }

    fn record(&mut self, fields: &Map<String, Value>) {
        let names: Vec<_> = fields.keys().cloned().collect();
        if let Some(id) = self.definitions.iter().position(|known| known.as_ref() == Some(&names)) {
            if self.package == Package::Msgpackr {
                self.bytes.push(0x40 + id as u8);
            } else {
                self.bytes.extend([0xd9, 0xe0, id as u8]);
                self.list_header(names.len());
            }
        } else {
            let id = self.next_id;
            self.next_id = (id + 1) % self.definitions.len();
            if self.package == Package::Msgpackr {
                self.bytes.extend([0xd4, b'r', 0x40 + id as u8]);
            } else {
                self.bytes.extend([0xd9, 0xdf, 0xff]);
                self.list_header(names.len() + 2);
                self.bytes.extend([0x19, 0xe0, id as u8]);
            }
            self.value(&json!(names), false);
            self.definitions[id] = Some(names);
        }
        for (name, value) in fields {
            self.value(value, SECRET_NAMES.contains(&name.as_str()));
        }
    }

    fn list_header(&mut self, length: usize) {
        assert!(length < 16);
        self.bytes.push(length as u8 + if self.package == Package::Msgpackr { 0x90 } else { 0x80 });
    }
}

/// Records that use the same definitions in a list, within each other, and both inside and outside a secret.
fn records(package: Package, random: &mut SeededRandom) -> RecordWriter {
    let documents = [(); 3].map(|()| document(random, 0));
    let mut items = Vec::new();
    for _ in 0..2 + random.index(4) {
        let first = &documents[random.index(3)];
        let second = &documents[random.index(3)];
        items.push(match random.index(4) {
            0 => json!({ "password": first, "text": second }),
            1 => json!({ "a": first, "b": {}, "token": [SECRET, second], "z": 100 }),
            _ => first.clone(),
        });
    }
    let value = if random.chance(50) { json!(items) } else { json!({ "items": items, "token": SECRET }) };
    RecordWriter::write(package, if random.chance(30) { 3 } else { 64 }, &value)
}

#[test]
fn only_the_secrets_of_records_are_masked_and_no_export_has_one() {
    for package in [Package::Msgpackr, Package::CborX] {
        for seed in 0..2 * SEEDS {
            let random = &mut SeededRandom::new(seed);
            let RecordWriter { bytes, secrets, .. } = records(package, random);
            let message = if random.chance(50) { phoenix(&bytes) } else { bytes.clone() };
            let offset = message.len() - bytes.len();
            let case = format!("{package:?}, seed {seed}: {}", message.escape_ascii());
            let [shown, _] = check(MessageKind::Binary, &message, random, &case);
            for at in shown.masked.iter().cloned().flatten() {
                assert!(secrets.iter().any(|secret| secret.contains(&(at - offset))), "{case}: byte {at}");
            }
        }
    }
}

#[test]
fn records_are_masked_after_any_header_and_wherever_they_are_cut_off() {
    let names = SecretNames::new(Redaction::default());
    for package in [Package::Msgpackr, Package::CborX] {
        for seed in 0..SEEDS / 3 {
            let random = &mut SeededRandom::new(seed);
            let header: Vec<_> = (0..random.index(4)).map(|_| random.index(256) as u8).collect();
            let message = [header, records(package, random).bytes].concat();
            for end in 1..=message.len() {
                let mut shown = message[..end].to_vec();
                mask(&mut shown, &names);
                assert_no_secret(&shown, &format!("{package:?}, seed {seed}, {end} bytes"));
            }
        }
    }
}
