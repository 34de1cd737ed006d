// The programs of the release whose `stream` took only a topic, with the current packages and server.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtemp, readFile, rm, symlink, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";

import { chromiumForFile } from "../kit/chromium.js";
import { skipWithout } from "../kit/installed.js";
import { eventually, limit } from "../kit/wait.js";
import { AnswerCluster } from "./cluster.js";
import { ask, buildExample, click, EXAMPLE, NOTES, PYTHON, startExample, untilFinished, untilShows } from "./example.js";
import { blocksOf } from "./manual.js";
import { startModel } from "./model.js";
import { SDK_6, serveProject, writeProject } from "./project.js";

const RELEASE = "399604a6069d947498a68609a42dc5c2a2b3567f";
const HISTORY = "answer:*=10000/15m/256MiB";
/** The upgrade step for Stop, as the old and the new text of the example's worker. */
const UPGRADE_STEP = ["        streaming.cancel()\n", "        if self.is_stopped:\n            await api.stop_answer(self.turn.topic)\n"];

const options = { ...limit, skip: skipWithout("redis-server") };
const git = (...args) => execFileSync("git", args, { cwd: join(EXAMPLE, "../..") });
const released = (path) => `${git("show", `${RELEASE}:${path}`)}`;

buildExample();
const browser = await chromiumForFile();
const blocks = blocksOf(released("docs/guide/ai-answers.md"));
const projects = { current: await writeProject(blocks), released: await writeProject(blocks) };
// A tab that stays open during a deploy has the release's `resumableFetch`.
await writeFile(join(projects.released, "node_modules/wingbeat/stream.js"), released("crates/channels/js/stream.js"));

for (const [version, project] of Object.entries(projects)) {
  test(`the manual's page and Node backend work with the ${version} wingbeat/stream`, options, async (t) => {
    const cluster = await AnswerCluster.start(t, { history: HISTORY });
    const model = await startModel(t);
    const settings = { model: createOpenAICompatible({ name: "mock", baseURL: model.url })("mock") };
    const { url, answers } = await serveProject(t, project, cluster, settings, SDK_6);
    const untilIdle = () => eventually("the answer has ended", () => answers.resume("ann", "one").status === 204);
    const page = await browser.newPage();
    const untilShows = (...texts) =>
      eventually("the page shows the messages, and no error", async () => {
        assert.deepEqual(await page.locator("p").allTextContents(), texts);
        return (await page.getByRole("alert").textContent()) === "";
      });

    await page.goto(url);
    await ask(page, "Why?");
    const first = await model.next();
    for (const disturb of [() => {}, () => page.reload(), () => cluster.stopFirst("SIGKILL")]) {
      await disturb();
      first.write(200);
      await untilShows("Why?", first.text);
    }
    first.finish();
    await untilIdle();

    await ask(page, "Again?");
    const second = await model.next();
    second.write(10);
    await untilShows("Why?", first.text, "Again?", second.text);
    await click(page, "Stop");
    await second.closed;
    await untilIdle();
    await untilShows("Why?", first.text, "Again?", second.text);
    await page.reload();
    await untilShows("Why?", first.text, "Again?", second.text);
  });
}

test("the example works after the upgrade step for Stop", options, async (t) => {
  const cwd = await mkdtemp(join(tmpdir(), "wingbeat-released-chat-"));
  t.after(() => rm(cwd, { recursive: true }));
  execFileSync("tar", ["--extract"], { cwd, input: git("archive", `${RELEASE}:examples/ai-chat`) });
  await symlink(join(EXAMPLE, "node_modules"), join(cwd, "node_modules"));
  execFileSync("npm", ["run", "--silent", "build"], { cwd });
  const worker = join(cwd, "backend/worker.py");
  await writeFile(worker, (await readFile(worker, "utf8")).replace(...UPGRADE_STEP));

  const { backend, model } = await startExample(t, { history: HISTORY, cwd });
  const page = await browser.newPage();
  await page.goto(backend.url);
  await ask(page, "Why?");
  const first = await model.next();
  for (const disturb of [() => {}, () => page.reload()]) {
    await disturb();
    first.write(100);
    await untilShows(page, "Why?", first.text);
  }
  first.finish();
  await untilFinished(page, ["Why?", first.text]);

  await ask(page, "Again?");
  const second = await model.next();
  second.write(10);
  await untilShows(page, "Why?", first.text, "Again?", second.text);
  await click(page, "Stop");
  await second.closed;
  await untilFinished(page, ["Why?", first.text, "Again?", second.text], [NOTES.user]);
});

test("the example opens the chats that the release's example has stored", async (t) => {
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-released-chats-"));
  t.after(() => rm(folder, { recursive: true }));
  const env = { ...process.env, DATABASE: join(folder, "chats.sqlite") };
  const python = (code) => `${execFileSync(PYTHON, ["-B", "-c", code], { cwd: EXAMPLE, env })}`;
  python(`${released("examples/ai-chat/backend/store.py")}
with transaction() as db:
    db.executescript(SCHEMA)
    for n, (answer, ending) in enumerate([("Yes 🐦", "done"), ("Par", "stopped"), ("", "failed"), ("Run", None)]):
        db.execute("INSERT INTO turns (user, chat, id, topic, question, answer, ending) VALUES ('ann', 'one', ?, ?, 'Why?', ?, ?)", (n, n, answer, ending))
`);
  const turn = (id, text, end, reason) => ({ id, question: "Why?", parts: text ? [{ type: "text", text }] : [], ending: { end, reason } });
  const expected = [
    turn("0", "Yes 🐦", "ok", null),
    turn("1", "Par", "stopped", "user"),
    turn("2", "", "failed", "error"),
    turn("3", "Run", "failed", "lost"),
  ];
  for (const start of ["first", "second"]) {
    const turns = python("import json; from backend import store; store.create_tables(); print(json.dumps(store.load_turns('ann', 'one')))");
    assert.deepEqual(JSON.parse(turns), expected, `after the ${start} start`);
  }
});
