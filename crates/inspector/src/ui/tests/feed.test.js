// Tests how rows are requested: one request at a time, none while paused, and no row of an earlier filter is shown. The
// test plays the server and decides when it answers. A test called `cl_in9_..` covers row IN9 of
// `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Feed } from "../feed.js";
import { row } from "./rows.js";

/** A server whose answers the test sends one by one. */
class Server {
  /** @type {{event: string, payload: any, answer: (response: any) => void, refuse: (error: Error) => void}[]} */
  asked = [];
  /** @type {string[]} the calls of the feed's handlers */
  told = [];
  feed = new Feed(
    (event, payload) =>
      new Promise((answer, refuse) => {
        this.asked.push({ event, payload, answer, refuse });
      }),
    {
      begun: () => void this.told.push("begun"),
      came: (rows, missed) => void this.told.push(`${rows.map(({ number }) => number)} missed ${missed}`),
    },
  );

  /** Answers the oldest request, and waits until the feed has processed the answer. @param {any} response */
  async answer(response) {
    const question = this.asked.shift();
    assert.ok(question, "nothing was asked");
    if (response instanceof Error) question.refuse(response);
    else question.answer(response);
    await new Promise(setImmediate);
    return `${question.event} ${JSON.stringify(question.payload)}`;
  }
}

test("cl_in9_the_next_rows_are_asked_for_when_the_last_are_in_the_list", async () => {
  const server = new Server();
  const watching = server.feed.watch("from:client", null);
  assert.equal(await server.answer({}), 'watch {"query":"from:client"}');
  await watching;
  assert.equal(server.asked.length, 1);
  assert.equal(await server.answer({ rows: [row({ number: 1 }), row({ number: 2 })], missed: 0 }), 'next {"max":2000}');
  assert.equal(server.asked.length, 1, "one question at a time");
  await server.answer({ rows: [], missed: 7 });
  assert.deepEqual(server.told, ["begun", "1,2 missed 0", " missed 7"]);
});

test("cl_in9_a_pause_asks_for_nothing", async () => {
  const server = new Server();
  server.feed.watch("", 3);
  assert.equal(await server.answer({}), 'watch {"query":"","connection":3}');
  server.feed.isPaused = true;
  await server.answer({ rows: [row()], missed: 0 });
  assert.deepEqual(server.told, ["begun", "1 missed 0"], "what was on its way is shown");
  assert.equal(server.asked.length, 0);
  server.feed.isPaused = false;
  await new Promise(setImmediate);
  assert.equal(server.asked.length, 1);
});

test("cl_in7_another_filter_begins_anew", async () => {
  const server = new Server();
  server.feed.watch("", null);
  await server.answer({});
  server.feed.watch("ping", null);
  const [old] = server.asked.splice(0, 1);
  await server.answer({});
  old?.answer({ rows: [row({ number: 99 })], missed: 0 });
  await server.answer({ rows: [row({ number: 5 })], missed: 0 });
  assert.deepEqual(server.told, ["begun", "begun", "5 missed 0"], "an answer to the old one is too late");
  assert.equal(server.asked.length, 1);
});

test("cl_in7_a_filter_that_is_refused_leaves_the_old_one", async () => {
  const server = new Server();
  server.feed.watch("", null);
  await server.answer({});
  const refused = assert.rejects(server.feed.watch("from:", null), /expected/);
  const [next] = server.asked.splice(0, 1);
  await server.answer(new Error("expected one of"));
  await refused;
  next?.answer({ rows: [row()], missed: 0 });
  await new Promise(setImmediate);
  assert.deepEqual(server.told, ["begun", "1 missed 0"]);
});

test("cl_in7_while_somebody_types_no_row_is_lost", async () => {
  const server = new Server();
  server.feed.watch("a", null);
  server.feed.watch("ab", null);
  // Answer only the first `watch`. The feed must not send `next` yet: the server already has the second filter, and
  // would answer with its rows.
  await server.answer({});
  assert.deepEqual(
    server.asked.map(({ event }) => event),
    ["watch"],
  );
  await server.answer({});
  await server.answer({ rows: [row({ number: 1 })], missed: 0 });
  assert.deepEqual(server.told, ["begun", "begun", "1 missed 0"]);
});
