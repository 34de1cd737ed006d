// The page and the Node backend of docs/guide/ai-answers.md when something fails. tabs.test.js has their normal use.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { skipWithout } from "../../kit/installed.js";
import { limit } from "../../kit/wait.js";
import { ask, click, EXAMPLE } from "./example.js";
import { blockWith } from "./manual.js";
import { startManualSite, untilBothShow } from "./sites.js";

const options = { ...limit, skip: skipWithout("redis-server") };

const browser = await chromiumForFile();

async function opened(t) {
  // The backend logs each failure of the model.
  t.mock.method(console, "error", () => {});
  const site = await startManualSite(t, browser, "storage.js");
  const stored = async () => (await site.tabs[0].request.get(`${site.tabs[0].url()}api/chat/one`)).json();
  return { site, stored, model: site.model, page: site.tabs[0] };
}

test("the example's server has the page's options", () => {
  const rules = JSON.parse(/^RULES = (.*)$/m.exec(readFileSync(join(EXAMPLE, "run.py"), "utf8"))[1]);
  assert.equal(blockWith("wingbeat serve").trim().replaceAll("'", ""), `wingbeat serve ${rules.join(" ")}`);
});

test("each failure of the model has a reason, which is stored, and the page gets no details", options, async (t) => {
  const { model, stored, page } = await opened(t);
  const frames = [];
  page.on("websocket", (socket) => socket.on("framereceived", ({ payload }) => frames.push(payload)));
  await page.reload();
  const failures = {
    key: (completion) => completion.reject(401, "secret detail"),
    unknown_model: (completion) => completion.reject(404, "secret detail"),
    context: (completion) => completion.reject(400, "secret detail", "context_length_exceeded"),
    quota: (completion) => completion.reject(429, "secret detail", "insufficient_quota"),
    busy: (completion) => completion.reject(429, "secret detail"),
    length: (completion) => [completion.write(5), completion.finish("length")],
    "content-filter": (completion) => [completion.write(5), completion.finish("content_filter")],
    model: (completion) => [completion.write(5), completion.breakOff()],
    empty: (completion) => completion.finish(),
  };
  for (const [reason, fail] of Object.entries(failures)) {
    model.respond = fail;
    await ask(page, "Why?");
    await page.getByRole("status").getByText(`(${reason})`).waitFor();
    assert.deepEqual((await stored()).at(-1).metadata.ending, { end: "failed", reason });
  }
  assert.match(frames.join(), /unknown_model/);
  assert.doesNotMatch(frames.join() + JSON.stringify(await stored()), /secret detail/);
  for (const { id } of await stored()) assert.match(id, /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/);
});

test("a Stop during reasoning leaves no empty message in the next prompt", options, async (t) => {
  const { site, model, page } = await opened(t);
  await ask(page, "Why?");
  (await model.next()).sendDelta({ reasoning_content: "Hmm" });
  await page.waitForFunction(() => globalThis.chat.messages[1]?.parts.some((part) => part.text === "Hmm"));
  await click(page, "Stop");
  await untilBothShow(site, ["Why?"]);
  await ask(page, "Again?");
  assert.deepEqual((await model.next()).body.messages.map(({ role }) => role), ["user", "user"]);
});

test("the user can retry a question that was asked offline, and a shutdown fails its answer", options, async (t) => {
  const { site, model, page } = await opened(t);
  await page.context().setOffline(true);
  await ask(page, "Why?");
  await page.getByRole("button", { name: "Retry" }).waitFor();
  await page.context().setOffline(false);
  await click(page, "Retry");
  const completion = await model.next();
  completion.write(10);
  await untilBothShow(site, ["Why?", completion.text], { isAnswering: true });
  await site.apis[0].close();
  for (const tab of site.tabs) {
    await tab.getByRole("status").getByText("(cancelled)").waitFor();
    assert.deepEqual(await site.texts(tab), ["Why?", completion.text]);
  }
});

test("a page that can't read an answer's start from the history gets the stored answer, and no error", options, async (t) => {
  const { site, model, page } = await opened(t);
  await ask(page, "Why?");
  const completion = await model.next();
  completion.write(10);
  await untilBothShow(site, ["Why?", completion.text], { isAnswering: true });
  while (site.cluster.nodes.length > 0) await site.cluster.stopFirst("SIGKILL");
  for (const step of ["kill", "erase", "start"]) await site.cluster.broker[step]();
  await site.cluster.add();
  const other = site.tabs[1];
  await other.addInitScript(() => setInterval(() => (globalThis.hadError ||= globalThis.chat?.error?.message)));
  const piece = Promise.withResolvers();
  other.on("websocket", (socket) => socket.on("framereceived", ({ payload }) => payload.includes('"piece"') && piece.resolve()));
  await other.reload();
  completion.write(10);
  await piece.promise;
  completion.finish();
  await untilBothShow(site, ["Why?", completion.text]);
  assert.equal(await other.evaluate(() => globalThis.hadError), undefined);
});
