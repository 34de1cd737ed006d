//! Finds secrets by their names in MessagePack, CBOR and Erlang terms.
//!
//! Any protocol may put its own header before such data, or several messages into one. So the search walks over each
//! map, list and [record](super::item) that may begin at any offset, in each format. Most of these walks read nonsense
//! and find nothing. If one of them reads a whole [`Document`], its strings rule out what the others have found there.

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use super::embedded::EmbeddedJson;
use super::item::{Format, Item};
use super::names::{PairField, Secrecy, SecretNames};
use super::{Cover, MIN_VALUE_BYTES, Secret};
use crate::decode::{ByteCursor, Encoding};

/// Deeper items are not searched. The decoders read only half as deep.
const MAX_DEPTH: usize = 128;
/// The number of items that the walks of one format may read for each byte. A payload that needs more is masked whole.
const STEPS_PER_BYTE: usize = 64;
/// A WAMP message begins the payload, or follows the length that a batch puts before it. Elsewhere, data such as audio
/// would look like an AUTHENTICATE by chance, about once in two megabytes.
const MAX_WAMP_OFFSET: usize = 4;
/// The first byte of an Erlang term.
const ETF_VERSION: u8 = 131;
/// The number of compressed Erlang terms that are inflated in one payload. Further ones are masked unread.
const MAX_INFLATED_TERMS: usize = 4;

/// A map or list that reaches the end of the payload, so that the inspector probably shows it as a tree.
pub(super) struct Document {
    format: Format,
    pub(super) start: usize,
    /// Its strings, in order.
    strings: Vec<FoundItem>,
}

impl Document {
    /// The contents of its strings, in order.
    pub(super) fn strings(&self) -> Vec<Range<usize>> {
        self.strings.iter().map(|string| string.content.clone()).collect()
    }

    /// Masks each byte string that contains a secret as a whole, because base64 would disguise the stars.
    pub(super) fn widen_to_byte_strings(&self, secrets: &mut [Secret]) {
        for secret in secrets {
            if let Some(string) = self.string_at(secret.range.start)
                && matches!(string.item, Item::Bytes(_))
                && secret.range.end <= string.content.end
            {
                *secret = Secret { range: string.start..string.content.end, cover: Cover::Item(self.format) };
            }
        }
    }

    fn string_at(&self, at: usize) -> Option<&FoundItem> {
        let index = self.strings.partition_point(|string| string.content.end <= at);
        self.strings.get(index).filter(|string| string.content.start <= at)
    }
}

/// Adds the secrets in `payload` to `secrets`.
pub(super) fn find(
    payload: &[u8],
    json: &EmbeddedJson,
    names: &SecretNames,
    secrets: &mut Vec<Secret>,
) -> Option<Document> {
    find_in_compressed_terms(payload, names, secrets);
    let mut walks = [Format::Etf, Format::MessagePack, Format::Cbor].map(|format| Walk::new(payload, format, names));
    for walk in &mut walks {
        walk.try_each_offset();
        if walk.steps_left == 0 {
            secrets.push(Secret::text(0..payload.len()));
            return None;
        }
    }

    // The same bytes can be a document in two formats. The decoders prefer the first one, too.
    let start = walks.iter().filter_map(|walk| walk.document_start).min();
    // A container after a definition may depend on it, so it cannot be read by itself.
    let first_definition = walks.iter().filter_map(|walk| walk.first_definition).min();
    let start = start.filter(|start| first_definition.is_none_or(|first| *start <= first));
    let has_records = first_definition.is_some();
    let mut document = None;
    for walk in &walks {
        if let Some(start) = start
            && walk.document_start == Some(start)
        {
            let mut again = Walk { strings: Some(Vec::new()), ..Walk::new(payload, walk.format, names) };
            again.item(start + usize::from(walk.format == Format::Etf), Place::Elsewhere, 0);
            let strings = again.strings.unwrap_or_default();
            if strings.iter().any(|string| json.surrounds(string.content.start) || json.surrounds(string.content.end)) {
                continue;
            }
            // Other data often looks like text in CBOR, whose headers are letters, and a definition of cbor-x looks
            // like text in MessagePack. Such text is invalid UTF-8. That proves nothing in MessagePack without records,
            // because old encoders write bytes as text.
            let is_invalid_text = |string: &FoundItem| {
                let header = walk.format.read_header(&mut ByteCursor(&payload[string.start..]));
                matches!((header, string.item), (Some(Item::Text(_)), Item::Bytes(_)))
            };
            if (walk.format == Format::Cbor || has_records && walk.format == Format::MessagePack)
                && strings.iter().any(is_invalid_text)
            {
                continue;
            }
            secrets.extend(again.found.into_iter().map(|(at, cover)| Secret { range: at.start..at.end, cover }));
            document.get_or_insert(Document { format: walk.format, start, strings });
        }
    }
    for (SecretPlace { start, end, name_at }, cover) in walks.into_iter().flat_map(|walk| walk.found) {
        let string = document.as_ref().and_then(|document| document.string_at(name_at));
        if !json.surrounds(name_at) && string.is_none_or(|string| matches!(string.item, Item::Bytes(_))) {
            secrets.push(Secret { range: start..end, cover });
        }
    }
    document
}

/// A secret cannot be masked in compressed bytes, so a compressed term is masked whole if it has one, or is unreadable.
fn find_in_compressed_terms(payload: &[u8], names: &SecretNames, secrets: &mut Vec<Secret>) {
    // The tag `P` is followed by the inflated size and by the header of zlib.
    let is_term = |at: &usize| matches!(payload[*at..], [ETF_VERSION, b'P', 0, _, _, _, 0x78, ..]);
    for (index, start) in (0..payload.len()).filter(is_term).enumerate() {
        let term = if index < MAX_INFLATED_TERMS { Encoding::Etf.read(&payload[start..]) } else { None };
        if term.is_none_or(|term| !super::find(term.to_string().as_bytes(), names).is_empty()) {
            secrets.push(Secret::text(start..payload.len()));
            return;
        }
    }
}

/// An item and its position.
#[derive(Clone)]
struct FoundItem {
    item: Item,
    start: usize,
    /// The bytes after its header, as far as the payload has them.
    content: Range<usize>,
    is_complete: bool,
}

impl FoundItem {
    const fn is_string(&self) -> bool {
        matches!(self.item, Item::Text(_) | Item::Bytes(_))
    }
}

/// The position of a secret, and that of the name that makes it one.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SecretPlace {
    start: usize,
    end: usize,
    name_at: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    ValueOfMap,
    Elsewhere,
}

/// The definitions of records that a walk has passed.
#[derive(Default)]
struct Definitions {
    /// The field names for each ID. An encoder that runs out of IDs defines one again, even within its record.
    names: BTreeMap<u16, Rc<[FoundItem]>>,
    /// The start of the last definition.
    last_start: Option<usize>,
}

/// The search in one format.
struct Walk<'p> {
    payload: &'p [u8],
    format: Format,
    names: &'p SecretNames,
    /// For each offset, whether a container there has been searched.
    is_searched: Vec<bool>,
    steps_left: usize,
    definitions: Definitions,
    /// The first offset at which a record is defined.
    first_definition: Option<usize>,
    /// Each secret once, although many walks can find it.
    found: BTreeMap<SecretPlace, Cover>,
    /// The first offset at which a document begins.
    document_start: Option<usize>,
    /// Collects the strings, if it is `Some`.
    strings: Option<Vec<FoundItem>>,
}

impl<'p> Walk<'p> {
    fn new(payload: &'p [u8], format: Format, names: &'p SecretNames) -> Self {
        Self {
            payload,
            format,
            names,
            is_searched: vec![false; payload.len()],
            steps_left: STEPS_PER_BYTE.saturating_mul(payload.len()),
            definitions: Definitions::default(),
            first_definition: None,
            found: BTreeMap::new(),
            document_start: None,
            strings: None,
        }
    }

    fn try_each_offset(&mut self) {
        for (at, byte) in self.payload.iter().enumerate() {
            let start = match (self.format, byte) {
                (Format::MessagePack, 0x80..=0x9f | 0xd4 | 0xdc..=0xdf) | (Format::Cbor, 0x80..=0xbf | 0xd9) => at,
                (Format::Etf, &ETF_VERSION) => at + 1,
                _ => continue,
            };
            if self.is_searched.get(start) == Some(&false) {
                self.definitions = Definitions::default();
                self.item(start, Place::Elsewhere, 0);
            }
        }
    }

    /// Searches the item at `start`. `None` if it is invalid, or the payload ends before its content.
    fn item(&mut self, start: usize, place: Place, depth: usize) -> Option<FoundItem> {
        if depth > MAX_DEPTH {
            // A later walk finds the deeper maps, but it would lack the names of records.
            if self.definitions.last_start.is_some() {
                self.steps_left = 0;
            }
            return None;
        }
        self.steps_left = self.steps_left.checked_sub(1)?;
        let mut input = ByteCursor(&self.payload[start..]);
        let item = match self.format.read_header(&mut input)? {
            Item::Record { values: None, .. } if self.definitions.last_start.is_none() => Item::Scalar(0),
            item => item,
        };
        let content_start = self.payload.len() - input.0.len();
        let mut found = FoundItem { item, start, content: content_start..content_start, is_complete: true };
        match item {
            Item::Text(length) | Item::Bytes(length) | Item::Scalar(length) => {
                found.is_complete = length <= input.0.len() as u64;
                found.content.end += length.min(input.0.len() as u64) as usize;
                if let Some(strings) = &mut self.strings
                    && found.is_string()
                {
                    let is_text = std::str::from_utf8(&self.payload[found.content.clone()]).is_ok();
                    strings.push(FoundItem { item: if is_text { item } else { Item::Bytes(length) }, ..found.clone() });
                }
            }
            Item::Constant | Item::Break => {}
            Item::Tag => {
                found = FoundItem { start, ..self.item(content_start, place, depth + 1)? };
            }
            Item::List(length) | Item::Map(length) => {
                self.is_searched[start] = true;
                self.container(&mut found, length, &[], place, depth)?;
            }
            Item::Definition { id, fields } => {
                // The lists in a record's header are no data: the names `["token", "user"]` are not a secret pair.
                self.is_searched[start..content_start].fill(true);
                self.definition(&mut found, id, fields, depth)?;
            }
            Item::Record { id, values } => {
                self.is_searched[start..content_start].fill(true);
                let names = self.definitions.names.get(&id).cloned();
                let length = values.or(names.as_ref().map(|names| names.len() as u64))?;
                self.container(&mut found, Some(length), names.as_deref().unwrap_or_default(), place, depth)?;
            }
        }
        if found.item.is_container() {
            self.note_document(&found);
        }
        Some(found)
    }

    /// Reads the names of a record that defines `id`, searches its values, and extends its content to their end.
    fn definition(&mut self, record: &mut FoundItem, id: u16, fields: u64, depth: usize) -> Option<()> {
        let mut names = Vec::new();
        for _ in 0..fields {
            let Some(name) = self.item(record.content.end, Place::Elsewhere, depth + 1) else {
                return self.cut_off(record);
            };
            record.content.end = name.content.end;
            names.push(name);
        }
        let names = Rc::<[FoundItem]>::from(names);
        self.definitions.names.insert(id, Rc::clone(&names));
        self.definitions.last_start = Some(record.start);
        self.first_definition = Some(self.first_definition.map_or(record.start, |first| first.min(record.start)));
        self.container(record, Some(fields), &names, Place::Elsewhere, depth)
    }

    /// Ends a container whose next item is unreadable. `None` if that item is invalid instead of cut off.
    fn cut_off(&self, container: &mut FoundItem) -> Option<()> {
        let bytes_left = self.payload.len() - container.content.end;
        container.content.end = self.payload.len();
        container.is_complete = false;
        // A header has at most nine bytes.
        (bytes_left < 9).then_some(())
    }

    /// Searches the items of `container`, and extends its content to their end. Only a record has `field_names`.
    fn container(
        &mut self,
        container: &mut FoundItem,
        length: Option<u64>,
        field_names: &[FoundItem],
        place: Place,
        depth: usize,
    ) -> Option<()> {
        let is_map = matches!(container.item, Item::Map(_));
        let mut previous: Option<FoundItem> = None;
        let mut pair_name = None;
        let mut pair_value = None;
        for index in 0..length.unwrap_or(u64::MAX) {
            let name = if is_map && index % 2 == 1 { previous.as_ref() } else { field_names.get(index as usize) };
            let place_of_item = if name.is_some() { Place::ValueOfMap } else { Place::Elsewhere };
            let Some(item) = self.item(container.content.end, place_of_item, depth + 1) else {
                return self.cut_off(container);
            };
            container.content.end = item.content.end;
            container.is_complete = item.is_complete;
            if item.item == Item::Break {
                return length.is_none().then_some(());
            }
            if let Some(name) = name {
                self.check_field(name, &item);
                match PairField::of(self.text(name)) {
                    Some(PairField::Name) => pair_name = Some(item.clone()),
                    Some(PairField::Value) => pair_value = Some(item.clone()),
                    None => {}
                }
                if let (Some(name), Some(value)) = (&pair_name, &pair_value) {
                    self.check_field(name, value);
                }
            } else if let Some(first) = &previous
                && index == 1
                && item.is_string()
            {
                self.check_list(container, first, &item, place);
            }
            previous = Some(item);
        }
        Some(())
    }

    /// Checks a list whose second item is a string: `["token", "abc"]`, or WAMP's AUTHENTICATE, `[5, "abc", {}]`.
    fn check_list(&mut self, list: &FoundItem, first: &FoundItem, second: &FoundItem, place: Place) {
        // The value of a field is more likely a list of names, as in `"required": ["password", "email"]`.
        if place == Place::ValueOfMap {
            return;
        }
        let has_tail = self.format == Format::Etf && self.payload[list.start] == b'l';
        if list.item == Item::List(Some(2 + u64::from(has_tail))) {
            self.check_field(first, second);
        } else if list.start <= MAX_WAMP_OFFSET && list.item == Item::List(Some(3)) && self.payload[first.start] == 5 {
            let extra = self.format.read_header(&mut ByteCursor(&self.payload[second.content.end..]));
            let is_text = matches!(second.item, Item::Text(_)) && std::str::from_utf8(self.text(second)).is_ok();
            if is_text && matches!(extra, Some(Item::Map(_) | Item::Definition { .. })) {
                self.add(first.start, Secret::text(second.content.clone()));
            }
        }
    }

    fn check_field(&mut self, name: &FoundItem, value: &FoundItem) {
        let text = self.text(name);
        // A topic such as `room:auth` is no name, and neither are bytes that a wrong walk has read as text.
        if text.len() > SecretNames::MAX_BYTES || text.iter().any(|byte| *byte == b':' || byte.is_ascii_control()) {
            return;
        }
        let whole = value.start..value.content.end;
        let defines_records = self.definitions.last_start.is_some_and(|start| start >= value.start);
        let secret = match (self.names.secrecy(text), value.item) {
            (Secrecy::Public, _) | (_, Item::Constant) => return,
            (Secrecy::Scalars, item) if item.is_container() => return,
            (Secrecy::Strings, _) if !value.is_string() => return,
            (_, Item::Text(_)) => Secret::text(value.content.clone()),
            _ if whole.len() < MIN_VALUE_BYTES => return,
            (_, item) if item.is_container() && defines_records => {
                Secret { range: whole, cover: Cover::Within(self.format) }
            }
            _ => Secret { range: whole, cover: Cover::Item(self.format) },
        };
        self.add(name.content.start, secret);
    }

    fn add(&mut self, name_at: usize, Secret { range, cover }: Secret) {
        self.found.entry(SecretPlace { start: range.start, end: range.end, name_at }).or_insert(cover);
        // Real data has fewer secrets than bytes. Give up before they fill the memory.
        if self.found.len() > self.payload.len() {
            self.steps_left = 0;
        }
    }

    /// The content of a string, and nothing for other items.
    fn text(&self, item: &FoundItem) -> &'p [u8] {
        if item.is_string() { &self.payload[item.content.clone()] } else { &[] }
    }

    fn note_document(&mut self, found: &FoundItem) {
        let previous = self.payload[..found.start].last();
        let start = match self.format {
            Format::Etf if previous == Some(&ETF_VERSION) => found.start - 1,
            Format::Etf => return,
            // Within a character, many bytes look like the header of a container.
            _ if previous.is_some_and(|byte| !byte.is_ascii()) => return,
            _ => found.start,
        };
        // STOMP puts a zero byte after its body.
        let is_at_end = matches!(self.payload[found.content.end..], [] | [0] | [0, b'\n']);
        if found.is_complete && is_at_end {
            self.document_start = Some(self.document_start.map_or(start, |earlier| earlier.min(start)));
        }
    }
}
