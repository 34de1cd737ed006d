// The example opens the databases that its earlier versions have written.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { buildExample, EXAMPLE, PYTHON } from "./example.js";
import { FIRST, LAST, releasedFile } from "./releases.js";

const READ = `import json; from backend import store
store.create_tables()
chats = lambda user: [{**chat, "messages": store.load(user, chat["id"])[1]} for chat in store.list_chats(user)]
print(json.dumps({"ann": chats("ann"), "bob": chats("bob")}))`;

buildExample();

/** Runs a script with a release's `store.py`, and checks what the current example finds in its database. */
async function checkOpens(t, release, script, expected) {
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-released-chats-"));
  t.after(() => rm(folder, { recursive: true }));
  const env = { ...process.env, DATABASE: join(folder, "chats.sqlite"), MAX_ANSWERS_PER_MINUTE: "100" };
  const python = (code) => `${execFileSync(PYTHON, ["-B", "-c", code], { cwd: EXAMPLE, env })}`;
  const store = releasedFile(release, "examples/ai-chat/backend/store.py").replace(/^from \.migration .*$/m, "");
  python(`${store}\nwith transaction() as db: db.executescript(SCHEMA)\n${script}`);
  for (const start of ["first", "second"]) assert.deepEqual(JSON.parse(python(READ)), expected, `after the ${start} start`);
}

const text = (text) => ({ type: "text", text });
const turn = (id, parts, end, reason = null) => [
  { id, role: "user", parts: [text("Why?")] },
  { id: `${id}-answer`, role: "assistant", parts, metadata: { answer: "0".repeat(20), ending: { end, reason } } },
];

test("the chats of the first release open", (t) => {
  const script = `
with transaction() as db:
    for n, (answer, ending) in enumerate([("Yes 🐦", "done"), ("Par", "stopped"), ("", "failed"), ("Run", None)]):
        db.execute("INSERT INTO turns (user, chat, id, topic, question, answer, ending) VALUES ('ann', 'one', ?, ?, 'Why?', ?, ?)", (n, n, answer, ending))`;
  const messages = [
    ...turn("0", [text("Yes 🐦")], "ok"),
    ...turn("1", [text("Par")], "stopped", "user"),
    ...turn("2", [], "failed", "error"),
    ...turn("3", [text("Run")], "failed", "lost"),
  ];
  return checkOpens(t, FIRST, script, { ann: [{ id: "one", title: "Why?", messages }], bob: [] });
});

test("the chats of the last release open, and only the last call of a chat stays undecided", (t) => {
  const script = `
def answer(user, chat, id, parts, end="ok", reason=None):
    turn = add_question(user, chat, id, "Why?", False)[-1]
    save_answer(user, chat, {**turn, "parts": parts}, id, {"end": end, "reason": reason})
call = {"type": "tool-rename_chat", "toolCallId": "c", "input": {"title": "New"}, "state": "approval-requested", "approval": {"id": "c"}}
answer("ann", "one", "a", [{"type": "text", "text": "Yes 🐦"}])
answer("ann", "two", "a", [], "failed", "quota")
answer("bob", "one", "a", [{"type": "text", "text": "Par"}], "stopped", "user")
answer("ann", "one", "skipped", [call])
for id, is_approved in [("approved", True), ("denied", False)]:
    answer("ann", "one", id, [call])
    add_decision("ann", "one", "c", is_approved)
answer("ann", "one", "ran", [{**call, "state": "output-available", "approval": {"id": "c", "approved": True}, "output": "Done"}])
rename_chat("ann", "one", "New")
answer("ann", "one", "open", [call])
undo_decision("ann", "one", add_decision("ann", "one", "c", True)[-1])
add_question("ann", "two", "running", "Why?", False)`;
  const call = (state, approval, more) => [
    { type: "tool-rename_chat", toolCallId: "c", input: { title: "New" }, state, approval: { id: "c", ...approval }, ...more },
  ];
  const errorText = "The answer was interrupted. The tool may have run.";
  const messages = [
    ...turn("a", [text("Yes 🐦")], "ok"),
    ...turn("skipped", call("output-denied", { approved: false }), "ok"),
    ...turn("approved", call("output-error", { approved: true }, { errorText }), "failed", "lost"),
    ...turn("denied", call("output-denied", { approved: false }), "failed", "lost"),
    ...turn("ran", call("output-available", { approved: true }, { output: "Done" }), "ok"),
    ...turn("open", call("approval-requested"), "ok"),
  ];
  return checkOpens(t, LAST, script, {
    ann: [
      { id: "two", title: "Why?", messages: [...turn("a", [], "failed", "quota"), ...turn("running", [], "failed", "lost")] },
      { id: "one", title: "New", messages },
    ],
    bob: [{ id: "one", title: "Why?", messages: turn("a", [text("Par")], "stopped", "user") }],
  });
});
