//! Applies rules to the frames of one side: takes the side's bytes, and returns the steps (forward, drop, close) that
//! the proxy must perform. It has no socket and no clock.
//!
//! Frames that no rule matches must pass byte for byte. Users repeat a test with the same seed, so random numbers must
//! be drawn in the same order.
//!
//! `handle_input` splits the bytes into frames. The first frame of a message selects the rules that may match it. If
//! there are any, the shaper collects and decodes the whole message, combines the rules' actions as `Effects`, and
//! queues the resulting steps. The proxy calls `take` for each step when it is due.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use wingbeat_base::SeededRandom;
use wingbeat_websocket::deflate::DeflatePool;
use wingbeat_websocket::hooks::FrameFinder;
use wingbeat_websocket::{MessageKind, Opcode};

use super::Rules;
use super::effects::Effects;
use super::message_codec::{DecodedMessage, MAX_MESSAGE_BYTES, MessageCodec};
use super::queue::{FaultStep, QueuedStep, StepQueue};
use super::rule::RuleAction;
use crate::record::{Origin, Side};
use crate::recorder::{Decision, Held};

/// The maximum size of the delayed data of one side, in bytes. At this limit, the proxy stops reading from that side.
const MAX_HELD_BYTES: usize = 4 << 20;
/// How long the rule `reorder` delays a message while it waits for the next message to overtake it.
const MAX_REORDER_DELAY: Duration = Duration::from_secs(1);
/// The largest payload of a control frame (RFC 6455 §5.5).
const MAX_CONTROL_BYTES: usize = 125;
/// The bit that is set in the opcodes of control frames (RFC 6455 §5.5).
const CONTROL_BIT: u8 = 0b1000;
/// The reserved bit RSV1, which marks a compressed message (RFC 7692 §6).
const COMPRESSED_BIT: u8 = 0b100;

/// Applies rules to the frames of one side.
pub(crate) struct Shaper {
    from: Side,
    rules: Arc<Rules>,
    /// For each rule, the number of messages that have matched its other conditions. The condition `every` uses this
    /// count.
    match_counts: Vec<u32>,
    random: SeededRandom,
    codec: MessageCodec,
    finder: FrameFinder,
    /// The received part of the current frame.
    frame: Vec<u8>,
    message: Option<CollectedMessage>,
    queue: StepQueue,
    /// The id of the last held message. Ids are even for the client's messages and odd for the server's, so each id is
    /// unique in its connection.
    last_held_id: u64,
    /// Whether later messages must be compressed again, because they may refer to a message that the receiver did not
    /// get unchanged.
    recompresses: bool,
    /// Whether everything passes unchanged from now on, because the input was invalid or too large, or has ended.
    passes_everything: bool,
}

/// A message whose last frame has not arrived.
struct CollectedMessage {
    is_compressed: bool,
    /// The message's frames so far. They are only collected if the complete message is needed.
    wire: Vec<u8>,
    /// The indexes of the rules that may match the message. If there are none, its frames are forwarded as they arrive,
    /// unless it must be compressed again.
    rules: Vec<usize>,
}

/// The header of a frame.
struct FrameHead {
    fin: bool,
    reserved: u8,
    opcode: u8,
    /// The payload, only for control frames.
    payload: Vec<u8>,
}

impl Shaper {
    pub(super) fn new(
        from: Side,
        rules: Arc<Rules>,
        connection: u64,
        extensions: Option<&str>,
        pool: Arc<Mutex<DeflatePool>>,
    ) -> Self {
        Self {
            from,
            match_counts: vec![0; rules.rules.len()],
            // Each side of each connection gets its own seed. The large odd factor spreads their numbers over all bits.
            random: SeededRandom::new(rules.seed ^ (connection << 1 | from as u64).wrapping_mul(0xD134_2543_DE82_EF95)),
            rules,
            codec: MessageCodec::new(from, extensions, pool),
            finder: FrameFinder::default().with_max_payload_bytes(MAX_CONTROL_BYTES),
            frame: Vec::new(),
            message: None,
            queue: StepQueue::default(),
            last_held_id: from as u64,
            recompresses: false,
            passes_everything: false,
        }
    }

    /// Takes the next action for the proxy (forward, drop, close), if its time has come. `is_between` tells whether the
    /// output so far ends with a complete frame.
    pub(crate) fn take(&mut self, now: Instant, is_between: bool) -> Option<FaultStep> {
        self.queue.take(now, is_between)
    }

    /// The earliest time at which `take` may return an action for the proxy.
    pub(crate) fn due(&self, is_between: bool) -> Option<Instant> {
        self.queue.due(is_between)
    }

    /// Whether the queue is full, so that no more input should be read.
    pub(crate) fn is_full(&self) -> bool {
        self.queue.bytes() >= MAX_HELD_BYTES
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// The messages that the rule `hold` keeps for the user's decision. `None` if they are the same as at the last
    /// call.
    pub(crate) fn take_held(&mut self) -> Option<Vec<Held>> {
        self.queue.take_held()
    }

    /// Carries out the user's decision about a message that the rule `hold` keeps.
    pub(crate) fn decide(&mut self, now: Instant, id: u64, decision: Decision) {
        let codec = &mut self.codec;
        self.queue.decide(now, id, decision, |held, payload| {
            let compresses = false;
            codec.write(&DecodedMessage { kind: held.kind, payload }, compresses)
        });
    }

    /// Processes input of the sender.
    pub(crate) fn handle_input(&mut self, now: Instant, mut input: &[u8]) {
        while !input.is_empty() {
            if self.passes_everything {
                return self.pass(now, input.to_vec());
            }
            let mut head = None;
            let used = self.finder.find_next(input, |frame| {
                let payload = if frame.opcode & CONTROL_BIT != 0 { frame.payload.to_vec() } else { Vec::new() };
                head = Some(FrameHead { fin: frame.fin, reserved: frame.reserved, opcode: frame.opcode, payload });
            });
            self.frame.extend_from_slice(&input[..used]);
            input = &input[used..];
            match head {
                Some(head) => {
                    let wire = std::mem::take(&mut self.frame);
                    self.handle_frame(now, &head, wire);
                }
                None if self.frame.len() > MAX_MESSAGE_BYTES => self.stop_applying(now),
                None => {}
            }
        }
    }

    /// The sender has closed its connection. The rest of an incomplete frame passes unchanged.
    pub(crate) fn handle_end(&mut self, now: Instant) {
        self.stop_applying(now);
    }

    /// Stops applying rules: from now on everything passes unchanged.
    fn stop_applying(&mut self, now: Instant) {
        self.passes_everything = true;
        let mut wire = self.message.take().map(|message| message.wire).unwrap_or_default();
        wire.append(&mut self.frame);
        if !wire.is_empty() {
            self.pass(now, wire);
        }
    }

    fn pass(&mut self, now: Instant, wire: Vec<u8>) {
        self.queue.release_reordered(now);
        self.queue.push(QueuedStep::new(FaultStep::Pass(wire, Origin::Wire), now));
    }

    fn handle_frame(&mut self, now: Instant, head: &FrameHead, wire: Vec<u8>) {
        if head.opcode & CONTROL_BIT != 0 {
            return self.handle_control(now, head, wire);
        }
        // A continuation frame must come if a message is unfinished, and only then (RFC 6455 §5.4).
        let is_continuation = head.opcode == Opcode::Continuation as u8;
        if is_continuation != self.message.is_some() {
            // Put the frame back, so that `stop_applying` forwards it.
            self.frame = wire;
            return self.stop_applying(now);
        }

        let message = self.message.take().unwrap_or_else(|| self.select_rules(head));
        let may_match_rule = !message.rules.is_empty();
        let must_recompress = self.recompresses && message.is_compressed;
        if may_match_rule || must_recompress {
            self.collect_frame(now, head, &wire, message);
        } else {
            self.forward_frame(now, head, wire, message);
        }
    }

    /// Adds a frame to a message that is needed as a whole, and applies the rules once the message is complete.
    fn collect_frame(&mut self, now: Instant, head: &FrameHead, wire: &[u8], mut message: CollectedMessage) {
        let decoded = self.codec.read(wire);
        message.wire.extend_from_slice(wire);
        match decoded {
            Ok(Some(decoded)) => self.handle_message(now, message, decoded),
            Ok(None) if head.fin => {}
            Ok(None) if message.wire.len() <= MAX_MESSAGE_BYTES => self.message = Some(message),
            // The message is too large or invalid. Put it back, so that `stop_applying` forwards its frames.
            Ok(None) | Err(_) => {
                self.message = Some(message);
                self.stop_applying(now);
            }
        }
    }

    /// Forwards a frame of a message that stays unchanged, without waiting for the rest of the message.
    fn forward_frame(&mut self, now: Instant, head: &FrameHead, wire: Vec<u8>, message: CollectedMessage) {
        // With context takeover, a compressed message may refer to earlier ones, so the codec must read them all.
        let is_invalid = self.codec.has_takeover && self.codec.read(&wire).is_err();

        // Only a message in a single frame can overtake one that the rule `reorder` delays.
        let is_whole_message = head.fin && head.opcode != Opcode::Continuation as u8;
        if is_whole_message {
            self.queue.push_message(QueuedStep::new(FaultStep::Pass(wire, Origin::Wire), now));
        } else {
            self.pass(now, wire);
        }

        if is_invalid {
            self.stop_applying(now);
        } else if !head.fin {
            self.message = Some(message);
        }
    }

    /// Selects the rules that may match a message, from its first frame.
    fn select_rules(&mut self, head: &FrameHead) -> CollectedMessage {
        let rules = self.rules.clone();
        let mut selected = Vec::new();
        for (index, rule) in rules.rules.iter().enumerate() {
            if !rule.can_match(self.from, head.opcode) {
                continue;
            }
            // A rule with a pattern is sampled later, in `apply_rules`, once the content is known to match.
            if rule.conditions.pattern.is_some() || self.passes_sampling(index) {
                selected.push(index);
            }
        }
        CollectedMessage { is_compressed: head.reserved & COMPRESSED_BIT != 0, wire: Vec::new(), rules: selected }
    }

    /// Checks the conditions `10%` and `every` of a rule for a message that matches its other conditions. Call it only
    /// once for each message, because it may draw a random number and count the message.
    fn passes_sampling(&mut self, index: usize) -> bool {
        let conditions = &self.rules.rules[index].conditions;
        let share = conditions.share;
        let every = conditions.every;
        // Draw a random number only for rules with a percentage. If the user adds a rule without one, the same seed
        // then still gives the other rules the same random numbers.
        if share < 1.0 && self.random.fraction() >= share {
            return false;
        }
        self.match_counts[index] = self.match_counts[index].wrapping_add(1);
        self.match_counts[index].is_multiple_of(every)
    }

    fn handle_control(&mut self, now: Instant, head: &FrameHead, wire: Vec<u8>) {
        let rules = self.select_rules(head).rules;
        let effects =
            self.apply_rules(&rules, &mut DecodedMessage { kind: MessageKind::Binary, payload: head.payload.clone() });
        if effects.is_dropped || effects.end.is_some() {
            return self.drop_and_replace(now, wire, effects);
        }
        let copy = effects.is_duplicated.then(|| wire.clone());
        for (wire, origin) in [(Some(wire), Origin::Wire), (copy, Origin::Injected)] {
            let Some(wire) = wire else { continue };
            let queued = QueuedStep::new(FaultStep::Pass(wire, origin), now + effects.delay);
            if head.opcode == Opcode::Close as u8 {
                self.queue.release_reordered(now);
                self.queue.push(queued);
            } else {
                self.queue.push_control(queued, now);
            }
        }
    }

    fn handle_message(&mut self, now: Instant, message: CollectedMessage, mut decoded: DecodedMessage) {
        let CollectedMessage { is_compressed, wire, rules } = message;
        let mut effects = self.apply_rules(&rules, &mut decoded);
        // The rule `reorder` delays only one message at a time. If it is already delaying one, the current message
        // overtakes that one and is not delayed itself.
        effects.is_reordered &= self.queue.reordered().is_none();
        self.recompresses |= is_compressed && self.codec.has_takeover && effects.breaks_context();
        if effects.is_dropped || effects.end.is_some() {
            return self.drop_and_replace(now, wire, effects);
        }
        // Send a reordered or held message uncompressed. It may arrive out of order or be edited, so later messages
        // must not refer to it.
        let compresses = is_compressed && !effects.is_reordered && effects.hold.is_none();
        let wire = match effects.fragment_bytes {
            Some(max_bytes) => self.codec.write_in_fragments(&decoded, max_bytes),
            None if effects.is_edited || (self.recompresses && is_compressed) => self.codec.write(&decoded, compresses),
            None => wire,
        };
        let copy = if effects.is_duplicated { Some(self.codec.write(&decoded, compresses)) } else { None };

        let is_changed = effects.is_edited || effects.fragment_bytes.is_some();
        let origin = if is_changed { Origin::Edited } else { Origin::Wire };
        let mut queued = QueuedStep::new(FaultStep::Pass(wire, origin), now + effects.delay);
        queued.bytes_per_second = effects.bytes_per_second;
        queued.is_reordered = effects.is_reordered;
        if effects.is_reordered {
            queued.due += MAX_REORDER_DELAY;
        }
        if let Some(hold) = effects.hold {
            queued.due += hold;
            self.last_held_id += 2;
            let payload = Bytes::from(decoded.payload);
            queued.held = Some(Held { id: self.last_held_id, from: self.from, kind: decoded.kind, payload });
        }
        self.queue.push_message(queued);
        if let Some(copy) = copy {
            self.queue.push(QueuedStep::new(FaultStep::Pass(copy, Origin::Injected), now));
        }
        self.inject(now, effects.injected);
    }

    /// Queues the texts of `inject` rules as text messages, behind the message that matched the rules.
    fn inject(&mut self, now: Instant, texts: Vec<String>) {
        for text in texts {
            let compresses = false;
            let wire =
                self.codec.write(&DecodedMessage { kind: MessageKind::Text, payload: text.into_bytes() }, compresses);
            self.queue.push(QueuedStep::new(FaultStep::Pass(wire, Origin::Injected), now));
        }
    }

    /// Drops a frame or message. Then queues the texts of `inject`, and the step of `close`, `cut` or `half-open`, if
    /// these rules matched.
    fn drop_and_replace(&mut self, now: Instant, wire: Vec<u8>, effects: Effects) {
        self.queue.push(QueuedStep::new(FaultStep::Drop(wire), now));
        self.inject(now, effects.injected);
        if let Some(end) = effects.end {
            self.queue.release_reordered(now);
            self.queue.push(QueuedStep::new(end, now));
        }
    }

    /// Applies `rules` to a message, and returns their effects. The rule `replace` edits `decoded` in place.
    fn apply_rules(&mut self, rules: &[usize], decoded: &mut DecodedMessage) -> Effects {
        let mut effects = Effects::default();
        let all = self.rules.clone();
        for &index in rules {
            let rule = &all.rules[index];
            if let Some(pattern) = &rule.conditions.pattern
                && !(pattern.is_match(&decoded.payload) && self.passes_sampling(index))
            {
                continue;
            }
            match &rule.action {
                RuleAction::Drop => effects.is_dropped = true,
                RuleAction::Delay(from, to) => effects.delay += *from + (*to - *from).mul_f64(self.random.fraction()),
                RuleAction::Duplicate => effects.is_duplicated = true,
                RuleAction::Reorder => effects.is_reordered = true,
                RuleAction::Replace(pattern, with) => {
                    let mut replaced = pattern.replace_all(&decoded.payload, with.as_bytes()).into_owned();
                    if decoded.kind == MessageKind::Text {
                        // Repair the UTF-8, because the pattern may have replaced only some bytes of a character.
                        replaced = String::from_utf8_lossy(&replaced).into_owned().into_bytes();
                    }
                    effects.is_edited |= replaced != decoded.payload;
                    decoded.payload = replaced;
                }
                RuleAction::Inject(text) => effects.injected.push(text.clone()),
                RuleAction::Fragment(max_bytes) => effects.fragment_bytes = Some(*max_bytes),
                RuleAction::Throttle(bytes_per_second) => effects.bytes_per_second = Some(*bytes_per_second),
                RuleAction::Hold(time) => effects.hold = Some(*time),
                RuleAction::Close(code, reason) => effects.end = Some(FaultStep::Close(*code, reason.clone())),
                RuleAction::Cut => effects.end = Some(FaultStep::Cut),
                RuleAction::HalfOpen => effects.end = Some(FaultStep::Stall),
            }
        }
        effects
    }
}
