// Tests that the check of the campaign fails for each way to break the promise.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Account, Ledger } from "./ledger.js";

/** Plays steps: `+` sends a message that is confirmed, `-` one that fails, `?` one without an answer. */
function played(steps) {
  const ledger = new Ledger();
  const account = new Account("ann", "log");
  ledger.accounts.push(account);
  for (const [now, step] of steps.split(" ").entries()) {
    if (step === "gap") account.handleGap(now);
    else if (Number(step)) account.handleMessage(Number(step));
    else ledger.send({ topic: "log", node: "a", sentAt: now }).isConfirmed = { "+": true, "-": false }[step];
  }
  return ledger;
}

test("a confirmed message arrives once and in order, or its client is told of a gap", () => {
  for (const [steps, expected] of [
    ["+ 1 + 2", ""],
    ["+ + 2", "ann lacks 1 of log, from 1 on, without a gap"],
    ["+ + 1", "ann lacks 1 of log, from 2 on, without a gap"],
    ["+ gap + 2", ""],
    ["gap + + 2", "ann lacks 1 of log, from 1 on, without a gap"],
    ["+ 1 1", "ann got 1 twice in log"],
    ["+ 1 gap 1", ""],
    ["+ + 2 1", "ann got 1 after 2 in log"],
    ["- + 2", ""],
    ["- + 2 1", ""],
    ["- 1 1", "ann got 1 twice in log"],
    ["? 1", "a has not answered 1 of log"],
    ["+ 1 2", "ann got 2, which nobody sent in log"],
  ]) {
    const ledger = played(steps);
    assert.equal([...ledger.debts(), ...ledger.closeRound()].join(), expected, steps);
  }
});

test("only a new message through each node shows a recovery", () => {
  assert.deepEqual(played("+ 1 + 2").silences(["a"], 2), []);
  assert.deepEqual(played("+ 1 + gap").silences(["a"], 2), ["ann got nothing new in log through a"]);
  assert.deepEqual(played("+ 1").silences(["a", "b"], 0), ["ann got nothing new in log through b"]);
  assert.deepEqual(played("+").silences(["a"], 0, ["log"]), ["ann got nothing new in log through a"]);
  assert.deepEqual(played("+").silences(["a"], 0, ["other"]), []);
});
