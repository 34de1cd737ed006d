// The board of docs/guide/react.md: in Chromium with the standalone server, and in the tests that the manual shows.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { build } from "vite";

import { chromiumForFile } from "../../kit/chromium.js";
import { Program } from "../../kit/program.js";
import { eventually, limit, PATIENCE } from "../../kit/wait.js";
import { api, serve } from "../../server/standalone/server.js";
import { createApplication, FILES, GUIDE } from "./recipes.js";
import { startSite } from "./site.js";

const FLAGS = /^wingbeat serve (.*)$/m.exec(readFileSync(join(GUIDE, "react.md"), "utf8"))[1].replaceAll("'", "");

const MAIN = `
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { App } from "./App.jsx";
const root = createRoot(document.querySelector("main"));
globalThis.show = (userId) => root.render(<StrictMode><App userId={userId} /></StrictMode>);
`;

/** The default limits of a test are too short for a busy machine. */
const VITEST_CONFIG = `export default { test: { testTimeout: ${PATIENCE}, setupFiles: "patience.js" } };`;
const PATIENT_QUERIES = `import { configure } from "@testing-library/react"; configure({ asyncUtilTimeout: ${PATIENCE} });`;

const home = await createApplication([
  ...Object.entries(FILES),
  ["main.jsx", MAIN],
  ["vitest.config.js", VITEST_CONFIG],
  ["patience.js", PATIENT_QUERIES],
]);
after(() => rm(dirname(home), { recursive: true }));
const browser = await chromiumForFile();

const options = { write: false, minify: false, rolldownOptions: { input: join(home, "main.jsx") } };
const { output: [bundle] } = await build({ root: home, configFile: false, logLevel: "error", build: options });

/** Starts the server and the site. The backend reads `title` when a request arrives, and responds when `held` resolves. */
async function startBoard(t) {
  const server = await serve(t, FLAGS);
  const site = await startSite(t, server.address, { "/": '<main></main><script type="module" src="/main.js"></script>', "/main.js": bundle.code });
  const backend = { title: "Fix the login", requests: 0, held: undefined };
  const faults = [];
  t.after(() => assert.deepEqual(faults, []));

  async function logIn(page, user) {
    await page.context().addCookies([{ name: "user", value: user, url: site.url }]);
    await page.evaluate((user) => show(user), user);
  }
  async function open(user) {
    const context = await browser.newContext();
    t.after(() => context.close());
    const page = await context.newPage();
    page.on("pageerror", (error) => faults.push(String(error)));
    page.on("console", (message) => message.text().startsWith("wingbeat:") && faults.push(message.text()));
    await page.route("**/api/boards/1/tickets", async (route) => {
      const json = [{ id: 12, title: backend.title }];
      backend.requests += 1;
      await backend.held;
      await route.fulfill({ json });
    });
    await page.goto(site.url);
    await logIn(page, user);
    return page;
  }
  async function rename(title) {
    backend.title = title;
    await api(server, "broadcast", { topic: "board:1", event: "ticket_changed", payload: { id: 12 } });
  }
  const hold = () => {
    let release;
    backend.held = new Promise((resolve) => {
      release = resolve;
    });
    return release;
  };
  return { server, backend, open, logIn, rename, hold };
}

test("two users see each other view and type, and see a change", limit, async (t) => {
  const { open, rename } = await startBoard(t);
  const ann = await open("ann");
  const bob = await open("bob");
  await ann.getByText("Fix the login").click();
  await bob.locator("small", { hasText: /^ann$/ }).waitFor();
  await bob.getByText("Fix the login").click();
  await ann.locator("small", { hasText: /^(ann, bob|bob, ann)$/ }).waitFor();
  await bob.getByLabel("Comment").fill("Done");
  await ann.getByText("bob is typing…").waitFor();
  await ann.getByText("bob is typing…").waitFor({ state: "detached" });
  await rename("Fix the logout");
  for (const page of [ann, bob]) await page.getByText("Fix the logout").waitFor();
});

test("changes during the first load are not lost, and cost one more request", limit, async (t) => {
  const { server, backend, open, rename, hold } = await startBoard(t);
  const release = hold();
  const page = await open("ann");
  await eventually("the page loads and joins", async () => backend.requests > 0 && (await api(server, "topic?topic=board:1")).members > 0);
  for (const title of ["One", "Two", "Three"]) await rename(title);
  // This message follows the changes on the same connection.
  await api(server, "broadcast", { topic: "inbox:ann", event: "notification", payload: { text: "after" } });
  await page.getByText("after").waitFor();
  release();
  await page.getByText("Three").waitFor();
  assert.equal(backend.requests, 2);
});

test("the next user sees neither the notes nor the cached tickets of the former", limit, async (t) => {
  const { server, open, logIn, hold } = await startBoard(t);
  const notify = (user) => api(server, "broadcast", { topic: `inbox:${user}`, event: "notification", payload: { text: `for ${user}` } });
  await Promise.all(["ann", "bob"].map(notify));
  const page = await open("ann");
  for (const text of ["for ann", "Fix the login"]) await page.getByText(text).waitFor();
  hold();
  await logIn(page, "bob");
  await page.getByText("for bob").waitFor();
  assert.equal(await page.locator("main").textContent(), "for bob");
});

for (const [runner, command, passed] of [
  ["Vitest", ["node_modules/vitest/vitest.mjs", "run", "Board.test.jsx"], /Tests +1 passed/],
  ["Node.js", ["--test", "--test-reporter=tap", "page.test.js"], /^# pass 1$/m],
]) {
  test(`the manual's test for ${runner} passes without a warning`, limit, async (t) => {
    const program = new Program([process.execPath, ...command], { t, cwd: home, env: { NO_COLOR: "1", NODE_TEST_CONTEXT: undefined }, isQuiet: true });
    await program.exited;
    assert.match(program.output, passed);
    assert.doesNotMatch(program.output, /stderr|fail [^0]|Error/);
  });
}
