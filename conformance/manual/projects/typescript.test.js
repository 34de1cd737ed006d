// Tests the project of `wingbeat new --typescript` with the commands of its README. `cargo xtask test projects` creates
// the project, and names its folder in NEW_PROJECT. Each test continues where the one before has ended.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { Program, variable } from "../../kit/program.js";
import { Frames } from "./frames.js";
import { Project } from "./program.js";
import { enter, outlastLogin, reads, say, shows } from "./user.js";

const FOLDER = variable("NEW_PROJECT");
const frames = new Frames();
const browser = await chromiumForFile();

/** Runs a command in the project. Returns whether it succeeded, and all its output. @param {string} command */
function run(command) {
  const { status, stdout } = spawnSync(`${command} 2>&1`, { cwd: FOLDER, shell: true, encoding: "utf8" });
  return { isOk: status === 0, output: stdout };
}

/** @param {string} command */
function succeeds(command) {
  const { isOk, output } = run(command);
  assert.ok(isOk, `${command}: ${output}`);
}

/** Runs `tsc`, and returns the file and line of each error. */
function typeErrors() {
  const { isOk, output } = run("npm run --silent check -- --pretty false");
  const errors = Array.from(output.matchAll(/^(\S+)\((\d+),\d+\): error/gm), ([, file, line]) => `${file}:${line}`);
  assert.equal(isOk, errors.length === 0, output);
  return { places: [...new Set(errors)], output };
}

/**
 * Starts `npm run dev` on a free port, and returns its address. It stops when the test ends.
 * @param {import("node:test").TestContext} t
 * @param {Project} program
 * @returns {Promise<string>}
 */
function startVite(t, program) {
  const env = { ...process.env, PORT: `${program.port}`, NO_COLOR: "1" };
  // npm does not pass a signal on to Vite, so both get a process group of their own.
  const npm = new Program(["npm", "run", "dev", "--", "--port", "0"], { cwd: FOLDER, env, detached: true, isQuiet: true });
  const closed = once(npm.child, "close");
  t.after(() => {
    if (npm.child.pid && !npm.hasEnded) process.kill(-npm.child.pid, "SIGKILL");
    return closed;
  });
  return npm.untilPrints(/Local: +(http:\S+)\/$/);
}

/**
 * Opens the page and logs in. Records the frames of the page.
 * @param {string} url
 * @param {string} name
 * @param {{isBlocked?: boolean}} [network] whether the network blocks the WebSockets of the page
 */
async function arrive(url, name, { isBlocked = false } = {}) {
  const page = await (await browser.newContext()).newPage();
  frames.record(page);
  if (isBlocked) await page.routeWebSocket(/\/socket\//, (route) => route.close({ code: 1006 }));
  await page.goto(url);
  const poll = isBlocked && page.waitForResponse(/\/socket\/longpoll/);
  await enter(page, name);
  await Promise.all([shows(page, "Connected"), poll]);
  return page;
}

/** Waits until the page lists exactly these people. @param {import("playwright-core").Page} page @param {string[]} names */
async function sees(page, names) {
  const list = () => Array.from(document.querySelectorAll("#people li"), (item) => item.textContent).sort();
  await page.waitForFunction(`String((${list})()) === ${JSON.stringify(String(names))}`);
}

/** Two users meet and talk, one by WebSocket and one by long poll. Then one leaves. @param {string} url */
async function meet(url) {
  const ada = await arrive(url, "Ada");
  await sees(ada, ["Ada"]);
  await say(ada, "Anybody?");
  await ada.getByText("Nobody else is here.").waitFor();
  const bob = await arrive(url, "Bob", { isBlocked: true });
  await Promise.all([sees(ada, ["Ada", "Bob"]), sees(bob, ["Ada", "Bob"])]);
  await say(bob, "Good evening");
  await reads(ada, "Good evening");
  await say(ada, "Welcome");
  await reads(bob, "Welcome");
  const logout = ada.waitForResponse("**/logout");
  await ada.getByRole("button", { name: "Log out" }).click();
  assert.equal((await logout).status(), 204);
  await sees(bob, ["Bob"]);
  return bob;
}

test("before the page is built, the server runs and says what to do", async (t) => {
  const program = await Project.start(t, FOLDER);
  const response = await fetch(program.url);
  assert.equal(response.status, 503);
  assert.match(await response.text(), /npm install.*npm run dev.*npm run build/);
  assert.match(program.output, /npm run dev/);
});

test("the page works through the proxy for development, which keeps the check of the origin", async (t) => {
  succeeds("npm install --prefer-offline --no-audit --no-fund");
  const url = await startVite(t, await Project.start(t, FOLDER));
  const bob = await meet(url);
  const token = await bob.evaluate(() => sessionStorage.getItem("token"));
  const poll = async (/** @type {string} */ origin) => {
    const headers = { origin, "x-phoenix-authtoken": token ?? "" };
    const response = await fetch(`${url}/socket/longpoll?vsn=2.0.0`, { headers });
    return response.ok ? (await response.json()).status : response.status;
  };
  // 410 comes with the token of a new session.
  assert.deepEqual([await poll(url), await poll("http://localhost:1")], [410, 403]);
});

test("one command builds a server that contains the page", async (t) => {
  succeeds("npm run build");
  const program = await Project.start(t, FOLDER);
  const bob = await meet(program.url);
  assert.equal((await fetch(program.url)).headers.get("cache-control"), "no-cache");
  assert.equal((await fetch(`${program.url}/src/main.ts`)).status, 404);

  // The page never causes these errors, so the test uses the client that the endpoint serves.
  const ada = await arrive(program.url, "Ada");
  const reasons = await ada.evaluate(async (client) => {
    const { Socket } = await import(client);
    const socket = new Socket("/socket", { authToken: sessionStorage.getItem("token") });
    socket.connect();
    const own = socket.channel("chat:Ada");
    own.join();
    const pushes = [socket.channel("chat:Bob").join(), own.push("shout", { id: "1", message: 5 })];
    return Promise.all(pushes.map((push) => push.answer().catch((/** @type {any} */ { response }) => response.reason)));
  }, "/wingbeat.js");
  assert.deepEqual(reasons, ["this topic belongs to somebody else", "invalid payload"]);

  await program.stop();
  await program.start({ WINGBEAT_SECRET: "another secret of at least twenty bytes" });
  await bob.getByRole("alert").getByText("Your login has expired.").waitFor();
});

test("the page shows the login when the token of its long poll expires", async (t) => {
  const program = await Project.start(t, FOLDER);
  const ada = await (await browser.newContext()).newPage();
  await ada.routeWebSocket(/\/socket\//, (route) => route.close({ code: 1006 }));
  await ada.goto(program.url);
  await program.shortenLogin(ada);
  await outlastLogin(ada);
});

test("each value that the server has sent fits its generated type", (t) => {
  const file = join(FOLDER, "page/src/frames.ts");
  t.after(() => rmSync(file));
  const values = frames.values();
  const kinds = new Set(values.map(({ kind }) => kind));
  assert.deepEqual([...kinds].sort(), ["join error", "join ok", "meta", "on shout", "push shout error", "push shout ok"]);
  const check = (/** @type {(value: any) => unknown} */ change) => {
    const lines = values.map(({ type, value }) => `(${JSON.stringify(change(value))}) satisfies ${type};`);
    writeFileSync(file, `${lines.join("\n")}\n${Frames.IMPORTS}\n`);
    return typeErrors();
  };
  const { places, output } = check((value) => value);
  assert.deepEqual(places, [], output);

  // No type may be so wide that it accepts anything.
  const spoilt = check((value) => Object.fromEntries(Object.keys(value).map((key) => [key, [key]])));
  assert.deepEqual(spoilt.places, values.map((_, index) => `page/src/frames.ts:${index + 1}`));
});

test("a field that is renamed in Rust fails the test of the types, and then `tsc` at the line that uses it", (t) => {
  const [rust, types] = [join(FOLDER, "src/chat_channel.rs"), join(FOLDER, "page/src/channels.ts")];
  for (const file of [rust, types]) {
    const text = readFileSync(file);
    t.after(() => writeFileSync(file, text));
  }
  writeFileSync(rust, readFileSync(rust, "utf8").replaceAll(/\bfrom\b/g, "author"));
  const stale = run("cargo test");
  assert.ok(!stale.isOk);
  assert.match(stale.output, /^test types::\w+ \.\.\. FAILED$.*; 1 failed;/ms);
  assert.deepEqual(typeErrors().places, []);

  succeeds("npm run types");
  succeeds("cargo test");
  const lines = readFileSync(join(FOLDER, "page/src/main.ts"), "utf8").split("\n");
  const { places, output } = typeErrors();
  assert.deepEqual(places, [`page/src/main.ts:${1 + lines.findIndex((line) => line.includes("shout.from"))}`]);
  assert.match(output, /Property 'from' does not exist/);
});
