// Runs the table of rules, which the Python package must also pass, against the sources of `storedChat`.

import assert from "node:assert/strict";
import { test } from "node:test";

import { isApprovedResult, openingChunks, publicChunk, reasonOf } from "../../../../js/ai-sdk/chunks.js";
import { BadRequest, parseAsk, parseStop } from "../../../../js/ai-sdk/request.js";
import { accept, changesOf, close, expire, record } from "../../../../js/ai-sdk/turns.js";
import table from "./rules.json" with { type: "json" };
import { bundle } from "./sdks.js";

const { fold } = await import(await bundle("../../../../js/ai-sdk/fold.js", "latest"));
const { now, next, ...sections } = table;

const refusal = (text) => (error) => error instanceof BadRequest && error.message.includes(text);

const CHECKS = {
  asks({ stored, body, status, error, chat, changed, removed }) {
    if (status === 400) return assert.throws(() => parseAsk(body), refusal(error));
    const accepted = accept(expire(stored, now), parseAsk(body), next);
    assert.deepEqual(accepted, chat);
    if (status === 409) return;
    const messages = changed.map((id) => chat.find((message) => message.id === id));
    assert.deepEqual(changesOf(stored, accepted), { changed: messages, removed });
  },
  stops({ body, answer, error }) {
    if (error) assert.throws(() => parseStop(body), refusal(error));
    else assert.equal(parseStop(body), answer);
  },
  expiries: ({ stored, chat }) => assert.deepEqual(expire(stored, now), chat),
  closes: ({ message, ending, closed }) => assert.deepEqual(close(message, ending), closed),
  records: ({ stored, message, chat }) => assert.deepEqual(record(stored, message) ?? null, chat),
  openings: ({ message, chunks }) => assert.deepEqual(openingChunks(message), chunks),
  chunks({ message, chunk, sent, isStored }) {
    assert.deepEqual(publicChunk(message, chunk), sent);
    assert.equal(isApprovedResult(message, chunk), isStored);
  },
  async folds({ message, chunks, folded }) {
    if (folded) assert.deepEqual(await fold(message, chunks), folded);
    else await assert.rejects(fold(message, chunks));
  },
  reasons: ({ chunks, error, reason }) => assert.equal(reasonOf(chunks, error), reason),
};

for (const [section, cases] of Object.entries(sections)) {
  for (const row of cases) {
    test(`${section}: ${row.name}`, async () => {
      const before = structuredClone(row);
      await CHECKS[section](row);
      assert.deepEqual(row, before, "a rule never changes its arguments");
    });
  }
}
