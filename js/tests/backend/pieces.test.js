// However a text is cut into chunks, and whenever pieces are taken, the pieces give the same text.

import assert from "node:assert/strict";
import { test } from "node:test";

import { randomNumbers } from "../../../conformance/kit/random.js";
import { MAX_BUFFER_BYTES, Pieces } from "../../backend/pieces.js";

const MAX_PIECE_BYTES = 32 * 1024;
const CHARACTERS = ["a", "\n", "\u0000", "ë", "€", "\ufeff", "🐦", "\u{10ffff}"];

function takeRest(pieces) {
  pieces.finish({ end: "ok", reason: null });
  const rest = [pieces.take()];
  while (!rest.at(-1).end) rest.push(pieces.take());
  return rest.map(({ answer, attempt, ...piece }) => piece);
}

function cut(chunks) {
  const pieces = new Pieces();
  for (const chunk of chunks) pieces.add(chunk);
  return takeRest(pieces).map(({ text }) => text).join("");
}

test("pieces are numbered, small and well-formed, and together are the text", () => {
  for (let seed = 0; seed < 200; seed++) {
    const random = randomNumbers(seed);
    const pieces = new Pieces();
    const taken = [];
    let whole = "";
    for (let runs = random(5); runs > 0; runs--) {
      const unit = Array.from({ length: random(8) }, () => CHARACTERS[random(CHARACTERS.length)]).join("");
      const text = unit.repeat(random(2) ? random(10) : random(10_000));
      whole += text;
      const source = random(2) ? text : new TextEncoder().encode(text);
      for (let start = 0; start < source.length; ) {
        const end = start + (random(4) ? random(4) : random(100_000));
        pieces.add(source.slice(start, end));
        start = end;
        if (random(3) === 0) taken.push(pieces.take());
      }
    }
    taken.push(...takeRest(pieces));

    assert.ok(taken.map(({ text }) => text).join("") === whole, `seed ${seed}`);
    for (const [index, { n, text }] of taken.entries()) {
      assert.equal(n, index, `seed ${seed}`);
      assert.ok(text.isWellFormed(), `seed ${seed}`);
      assert.ok(Buffer.byteLength(text) <= MAX_PIECE_BYTES, `seed ${seed}`);
    }
  }
});

test("a character at the limit of a piece moves to the next piece", () => {
  for (let space = 0; space < 4; space++) {
    const pieces = new Pieces();
    const start = "a".repeat(MAX_PIECE_BYTES - space);
    pieces.add(`${start}🐦`);
    assert.deepEqual(takeRest(pieces), [{ n: 0, text: start }, { n: 1, text: "🐦", end: "ok" }]);
  }
});

test("what is not Unicode becomes U+FFFD, in its place", () => {
  const half = Uint8Array.of(0xe2, 0x82);
  assert.equal(cut(["a\ud83d"]), "a\ufffd");
  assert.equal(cut(["\udc26a", "\ud83d", "b"]), "\ufffda\ufffdb");
  assert.equal(cut([half]), "\ufffd");
  assert.equal(cut([half, "a"]), "\ufffda");
  assert.equal(cut(["\ud83d", Uint8Array.of(0x61)]), "\ufffda");
  assert.equal(cut([half, "", Uint8Array.of(0xac)]), "€");
});

test("during an outage, the buffer holds 16 MiB, and one more byte leaves a hole", () => {
  const pieces = new Pieces();
  pieces.add("ë".repeat(MAX_BUFFER_BYTES / 2));
  assert.equal(pieces.take().n, 0);
  pieces.add("a".repeat(MAX_PIECE_BYTES));
  pieces.limitBuffer();
  assert.equal(pieces.failure, undefined);
  pieces.add("a");
  pieces.limitBuffer();
  pieces.add("later");
  assert.deepEqual(takeRest(pieces), [{ n: 2, text: "", end: "ok" }]);
});

test("text after a pause is urgent for two pieces, and steady text only if it fills a piece", () => {
  const pieces = new Pieces();
  const isUrgentAt = (now, text = "a") => {
    pieces.add(text, now);
    const { isUrgent } = pieces;
    pieces.take(now);
    return isUrgent;
  };
  const times = [0, 10, 20, 30, 129, 229, 230, 231, 232];
  assert.deepEqual(times.filter((now) => isUrgentAt(now)), [0, 10, 229, 230]);
  assert.equal(isUrgentAt(233, "a".repeat(MAX_PIECE_BYTES)), true);
});
