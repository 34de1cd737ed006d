// The command that starts examples/ai-chat.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cp, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { chromiumForFile } from "../kit/chromium.js";
import { isListening } from "../kit/port.js";
import { Program } from "../kit/program.js";
import { PATIENCE } from "../kit/wait.js";
import { ask, EXAMPLE, openTab } from "./example.js";
import { blockWith } from "./manual.js";

const ROOT = join(EXAMPLE, "../..");
/** The first start installs packages. */
const INSTALL_PATIENCE = 5 * PATIENCE;

const browser = await chromiumForFile();

/** Runs the manual's command in a process group of its own, as a shell does. Returns it with Wingbeat's port. */
async function start(t, clone) {
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(MODEL_|DATABASE$)/.test(name)));
  const command = [...blockWith("run.py").trim().split(" "), "--port", "0"];
  const program = new Program(command, { t, cwd: clone, env, detached: true, isQuiet: true, stopSignal: "SIGTERM" });
  await program.untilListening(/running on (\S+)/, INSTALL_PATIENCE);
  const session = await fetch(`${program.url}/api/session`, { headers: { "X-Fake-User": "ann" } });
  return { program, ports: [program.port, Number(new URL((await session.json()).socketUrl).port)] };
}

test("one command starts the example in a clone, and a signal stops it", {
  timeout: 2 * INSTALL_PATIENCE,
}, async (t) => {
  const clone = await mkdtemp(join(tmpdir(), "wingbeat-clone-"));
  t.after(() => rm(clone, { recursive: true }));
  const git = (cwd, ...args) => execFileSync("git", args, { cwd, encoding: "utf8" });
  const list = (cwd) =>
    git(cwd, "ls-files", "--cached", "--others", "--exclude-standard", ".gitignore", "examples/ai-chat", "python");
  for (const file of list(ROOT).trim().split("\n")) await cp(join(ROOT, file), join(clone, file));
  git(clone, "init", "--quiet");
  const files = list(clone);

  const first = await start(t, clone);
  const page = await openTab(browser, first.program.url);
  await ask(page, "Who are you?");
  await page.getByText("I am a scripted model, not an AI").waitFor();
  // Ctrl-C signals the whole process group.
  process.kill(-first.program.child.pid, "SIGINT");
  assert.deepEqual(await first.program.exited, [0, null]);
  for (const port of first.ports) assert.equal(await isListening(port), false);
  assert.doesNotMatch(first.program.output, /Traceback/);

  const second = await start(t, clone);
  assert.doesNotMatch(second.program.output, /Installing/);
  await page.goto(page.url().replace(first.program.url, second.program.url));
  await page.getByText("I am a scripted model, not an AI").waitFor();
  assert.equal(await second.program.stop("SIGTERM"), 0);
  for (const port of second.ports) assert.equal(await isListening(port), false);
  assert.equal(list(clone), files, "git must ignore all that the command writes");
});
