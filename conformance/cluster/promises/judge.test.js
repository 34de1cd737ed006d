// Tests that the judge rejects each way to break a promise, and accepts what the promises allow.

import assert from "node:assert/strict";
import { test } from "node:test";

import { judge } from "./judge.js";

/** Ann pushes 1 and 2 and Bob pushes 3, at the times 1 to 3. All are confirmed at the time 9. */
const SENT = ["Ann", "Ann", "Bob"].map((sender, index) => ({
  n: index + 1,
  sender,
  join: 1,
  at: index + 1,
  confirmedAt: 9,
  length: index + 1,
}));

/** Judges a topic in which Ann and Bob got all messages, and Eve saw `seen`: numbers, "gap", "error" or snapshots. */
function faultsOf(kind, seen, more = {}) {
  const view = (client, events) => ({
    client,
    node: client,
    seen: [{ type: "join", at: 0, items: [] }, ...events.map(eventOf)],
  });
  const views = [view("Ann", [1, 2, 3]), view("Bob", [1, 2, 3]), view("Eve", seen)];
  return judge({ kind, sent: SENT, views, ...(kind === "room" && { saved: [1, 2, 3] }), ...more }).join("\n");
}

function eventOf(what) {
  if (Array.isArray(what)) return { type: "join", at: 5, items: what };
  if (typeof what === "number") return { type: "message", at: 5, n: what, length: what };
  return typeof what === "string" ? { type: what, at: 5 } : what;
}

const changing = (n, change) => ({ sent: SENT.map((sent) => (sent.n === n ? { ...sent, ...change } : sent)) });
const unanswered = { confirmedAt: undefined, length: undefined };

const ALL = ["plain", "history", "room"];

const REJECTED = [
  ["a lost message", ["plain", "history"], [1, 3], /Eve missed 2/],
  ["a lost change", ["room"], [1, 3], /Eve got change 3 after change 1, and no new snapshot/],
  ["a lost last change", ["room"], [1, 2], /Eve ends with 2 changes/],
  ["a doubled message", ALL, [1, 2, 2, 3], /Eve got 2 twice/],
  ["a message that nobody has sent", ALL, [1, 2, 3, 4], /Eve got 4, which nobody has sent/],
  ["swapped messages of one sender", ALL, [2, 1, 3], /Ann has pushed 1 first/],
  ["two orders", ["history"], [1, 3, 2], /the other way round/],
  [
    "a message that overtakes one that had arrived",
    ALL,
    [1, 3, 2],
    /only after 2 had arrived/,
    { isOneNode: true, ...changing(3, { at: 6 }) },
  ],
  [
    "a loss during a reconnect, without a gap",
    ["history"],
    [1, "error", [], 3],
    /Eve missed 2, and was told of no gap/,
  ],
  ["a loss after a gap", ["history"], [{ type: "gap", at: 1.5 }, 3], /Eve missed 2/, { allowsGaps: true }],
  ["a needless gap", ["history"], [1, 2, 3, "gap"], /Eve was told of a gap/],
  ["a wrong snapshot", ["room"], [1, "error", [1, 3, 2]], /Eve saw 3 as change 2/],
  ["a change before the snapshot", ["room"], [1, "error", 3, [1, 2, 3]], /Eve got change 3 after change 1/],
  [
    "a reply before its broadcast",
    ["room"],
    [1, { type: "reply", at: 5, n: 2 }, 2, 3],
    /the reply to 2 before its broadcast/,
  ],
  ["a confirmed change that is not saved", ["room"], [1, 2, 3], /3 was confirmed as change 3/, { saved: [1, 2] }],
  [
    "a refused call that has run",
    ["room"],
    [1, 2, 3],
    /was refused/,
    changing(3, { ...unanswered, refusal: "room busy" }),
  ],
  ["a needless refusal", ["history"], [1, 2, 3], /3 of Bob was refused/, changing(3, { ...unanswered, refusal: "no" })],
  ["a skipped push", ["history", "room"], [1, 2, 3], /confirmed 2, but skipped 1/, changing(1, unanswered)],
];

const ACCEPTED = [
  ["all messages", ALL, [1, 2, 3]],
  ["two orders on several nodes", ["plain"], [3, 1, 2]],
  ["a loss during a reconnect", ["plain"], [1, "error", []]],
  ["a loss between nodes during an outage", ["plain"], [3], { linkedAt: 2.5 }],
  ["a loss with a gap", ["history"], [1, "gap"], { allowsGaps: true }],
  ["a loss with a new snapshot", ["room"], [1, "error", [1, 2], 3]],
];

for (const [what, kinds, seen, fault, more] of REJECTED) {
  test(`the judge rejects ${what}`, () => {
    for (const kind of kinds) assert.match(faultsOf(kind, seen, more), fault, kind);
  });
}

for (const [what, kinds, seen, more] of ACCEPTED) {
  test(`the judge accepts ${what}`, () => {
    for (const kind of kinds) assert.equal(faultsOf(kind, seen, more), "", kind);
  });
}

test("only a crash excuses the loss of a change", () => {
  const views = [{ client: "Eve", node: "a", seen: [[], 1, 2, 3, "error", [1, 2]].map(eventOf) }];
  const record = { kind: "room", sent: SENT, views, saved: [1, 2] };
  assert.notDeepEqual(judge(record), []);
  assert.deepEqual(judge({ ...record, ...changing(3, { mayBeLost: true }) }), []);
});
