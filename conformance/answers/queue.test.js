// The page of examples/ai-chat in Chromium, with two backend processes and a Celery queue.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { delimiter, join } from "node:path";
import { test } from "node:test";

import { chromiumForFile } from "../kit/chromium.js";
import { skipWithout } from "../kit/installed.js";
import { Program } from "../kit/program.js";
import { limit } from "../kit/wait.js";
import { ask, buildExample, click, EXAMPLE, NOTES, openTab, PYTHON, startExample, untilFinished, untilShows } from "./example.js";

const options = { ...limit, skip: skipWithout("redis-server") };

buildExample();
const browser = await chromiumForFile();

/** The example has no Celery, so it borrows that of the suite `workers`. Its own packages come first. */
function pythonPath() {
  const script = "import sysconfig; print(sysconfig.get_path('purelib'))";
  const pythons = [PYTHON, join(import.meta.dirname, "../workers/.venv/bin/python")];
  const packages = pythons.map((python) => execFileSync(python, ["-c", script], { encoding: "utf8" }).trim());
  return [import.meta.dirname, EXAMPLE, ...packages].join(delimiter);
}

/** Returns a function that asks in a new chat, whose two tabs use different backend processes. */
async function start(t) {
  const env = (cluster) => ({ JOBS_URL: `${cluster.broker.url}/1`, PYTHONPATH: pythonPath(), PYTHONDONTWRITEBYTECODE: "1" });
  const { backend, startBackend, model, ...example } = await startExample(t, { app: "queued:app", env });
  // Each job gets a new process, because the model's client belongs to one event loop.
  const command = [PYTHON, ..."-m celery -A queued:jobs worker -c 1 --max-tasks-per-child 1 --without-mingle".split(" ")];
  const queue = new Program(command, { t, env: example.env, isQuiet: true, stopSignal: "SIGQUIT" });
  const other = await startBackend();

  return async () => {
    const first = await openTab(browser, backend.url);
    const second = await openTab(browser, first.url().replace(backend.url, other.url));
    const tabs = [first, second];
    await ask(first, "Why?");
    const completion = await model.next();
    completion.write(50);
    for (const tab of tabs) await untilShows(tab, "Why?", completion.text);
    return { model, queue, tabs, first, second, completion };
  };
}

test("with a job queue", { ...options, timeout: 3 * limit.timeout }, async (t) => {
  const midAnswer = await start(t);

  await t.test("Stop from a second tab ends the model's request within a second", limit, async (t) => {
    const { tabs, second, completion } = await midAnswer();
    const pressed = second.waitForRequest("**/stop").then(() => performance.now());
    const closed = completion.closed.then(() => performance.now());
    await click(second, "Stop");
    const delay = (await closed) - (await pressed);
    t.diagnostic(`the request was closed after ${Math.round(delay)} ms`);
    assert.ok(delay < 1000, `${delay} ms`);
    for (const tab of tabs) await untilFinished(tab, ["Why?", completion.text], [NOTES.user]);
  });

  await t.test("a retried job shows only its second attempt", limit, async () => {
    const { model, queue, tabs, second } = await midAnswer();
    const [, worker] = [...queue.output.matchAll(/working in process (\d+)/g)].at(-1);
    process.kill(Number(worker), "SIGKILL");
    const retry = await model.next();
    retry.say("Once more: ");
    for (const tab of tabs) await untilShows(tab, "Why?", retry.text);
    await second.reload();
    retry.write(100);
    for (const tab of tabs) await untilShows(tab, "Why?", retry.text);
    retry.finish();
    for (const tab of tabs) await untilFinished(tab, ["Why?", retry.text]);
  });

  await t.test("a reload after an approval keeps the message", limit, async () => {
    const { model, tabs, first, second, completion } = await midAnswer();
    completion.rename("New title");
    await click(second, "Approve");
    const next = await model.next();
    for (const disturb of [() => {}, () => first.reload(), () => second.reload()]) {
      await disturb();
      next.write(10);
      for (const tab of tabs) await untilShows(tab, "Why?", completion.text, next.text);
    }
    for (const tab of tabs) await tab.getByText("Renamed this chat to “New title”.").waitFor();
    next.finish();
    for (const tab of tabs) await untilFinished(tab, ["Why?", completion.text, next.text]);
    await first.getByRole("link", { name: "New title" }).waitFor();
  });
});
