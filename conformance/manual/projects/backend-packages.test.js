// Installs both packages with the commands of docs/guide/backend-packages.md, and runs each example of that page.

import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { after, test } from "node:test";

import { variable } from "../../kit/program.js";
import { eventually, limit } from "../../kit/wait.js";
import { API_KEY, api, SECRET, serve, startBackend } from "../../server/standalone/server.js";
import { User } from "../../server/standalone/user.js";
import { makeClone, Reader } from "./reader.js";

/** @typedef {import("node:test").TestContext} TestContext */

const PAGE = "backend-packages.md";
const ENVIRONMENT = `export WINGBEAT_JWT_SECRET=${SECRET} WINGBEAT_API_KEY=${API_KEY}`;

/** The team chat's test runs the example for Django. @param {{ code: string }} block */
const isForDjango = ({ code }) => code.includes("on_commit");

/** The page's tests with a fake, and the commands that install and start their runners. */
const TESTS = {
  "test_orders.py": "../.venv/bin/pip install --quiet pytest==9.2.0\n../.venv/bin/pytest",
  "orders.test.js": "npm install --ignore-scripts --no-audit --no-fund vitest@5.1.2\nnpx vitest run",
};

const LANGUAGES = [
  { info: "python", file: "example.py", program: "../.venv/bin/python", showToken: "print(token)", more: ["done"] },
  { info: "js", file: "example.mjs", program: "node", showToken: "console.log(token);", more: [] },
];

process.env.PATH = [dirname(variable("WINGBEAT_BINARY")), process.env.PATH].join(delimiter);

const temporary = mkdtempSync(join(tmpdir(), "wingbeat-packages-"));
after(() => rmSync(temporary, { recursive: true }));

/** Runs the page's commands, and returns the folder of a project that has both packages. @param {TestContext} t */
async function install(t) {
  const reader = new Reader(t, makeClone(temporary), PAGE, {});
  const commands = `${reader.take("pip install")}${reader.take("pip wheel")}`;
  await reader.run(`python3 -m venv ../.venv\nsource ../.venv/bin/activate\n${commands}`);
  assert.match(`${readdirSync(join(temporary, "wheels"))}`, /^wingbeat-[^,]+\.whl$/);
  mkdirSync(join(temporary, "project"));
  await reader.run(`cd ../project\nnpm init --yes\n${reader.take("npm install")}`);
  for (const file of Object.keys(TESTS)) reader.save(file);
  assert.deepEqual(reader.unused.filter(({ info }) => !LANGUAGES.some((language) => language.info === info)), []);
  return reader.folder;
}

/** @param {TestContext} t @param {string} folder @param {(typeof LANGUAGES)[number]} language */
async function runExamples(t, folder, { info, file, program, showToken, more }) {
  const server = await serve(t, "--allow inbox:{sub}", (await startBackend(t)).variables);
  const reader = new Reader(t, folder, PAGE, { 4000: server.port });
  const blocks = reader.unused.filter((block) => block.info === info && !isForDjango(block));
  const [setUp, signing, broadcasts, removals, ...others] = blocks.map(({ code }) => code);

  /** Checks that the examples print what their comments say. @param {unknown[]} examples */
  async function run(...examples) {
    const code = [setUp, ...examples].join("\n");
    writeFileSync(join(folder, file), code);
    const started = reader.start(`${ENVIRONMENT}\n${program} ${file}`);
    assert.equal((await started.exited)[0], 0, started.output);
    for (const [, line] of code.matchAll(/(?:print|console\.log)\(.* (?:#|\/\/) (.+)/g)) {
      await started.untilPrints(RegExp(`^${line}$`));
    }
    return started;
  }

  const token = await (await run(signing, showToken)).untilPrints(/^ey.+/);
  const ann = await User.connect(server, token);
  for (const topic of ["inbox:7", "team:1"]) assert.equal((await ann.join(topic)).status, "ok");
  await eventually("Ann is online", async () => (await api(server, "online")).users.length > 0);
  await run(broadcasts, ...others);
  const expected = ["shipped", "news", "progress", "progress", ...more];
  const events = () => ann.heard.filter(({ topic }) => topic === "inbox:7").map(({ event }) => event);
  await eventually("Ann has all messages", () => events().length >= expected.length);
  assert.deepEqual(events(), expected);

  await run(removals);
  await ann.closed;
  await assert.rejects(User.connect(server, token), /403/);
}

test("the page of the backend packages", limit, async (t) => {
  const folder = await install(t);
  for (const language of LANGUAGES) {
    await t.test(`the examples in ${language.info} work`, (t) => runExamples(t, folder, language));
  }
  for (const [file, commands] of Object.entries(TESTS)) {
    await t.test(`${file} passes`, (t) => new Reader(t, folder, PAGE, {}).run(commands));
  }
  await t.test("the example for Django is from the team chat", () => {
    const teamChat = readFileSync(new URL("../../../examples/team-chat/chat/views.py", import.meta.url), "utf8");
    const lines = new Reader(t, folder, PAGE, {}).unused.find(isForDjango)?.code.trim().split("\n");
    assert.deepEqual(lines?.filter((line) => !teamChat.includes(line)), []);
  });
});
