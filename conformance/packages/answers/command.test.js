// The command that starts examples/ai-chat.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { cp, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { holdPort, isListening } from "../../kit/port.js";
import { Program } from "../../kit/program.js";
import { PATIENCE } from "../../kit/wait.js";
import { ask, click, EXAMPLE, NOTES, openTab } from "./example.js";
import { blockWith } from "./manual.js";

const ROOT = join(EXAMPLE, "../..");
/** The first start installs packages. */
const INSTALL_PATIENCE = 5 * PATIENCE;

const browser = await chromiumForFile();

/** Runs the manual's command in a process group of its own, as a shell does. */
async function start(t, clone, [port, wingbeatPort]) {
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(MODEL_|DATABASE$)/.test(name)));
  const command = [...blockWith("run.py").trim().split(" "), "--port", `${port}`, "--wingbeat-port", `${wingbeatPort}`];
  const program = new Program(command, { t, cwd: clone, env, detached: true, isQuiet: true, stopSignal: "SIGTERM" });
  return program.untilListening(/running on (\S+)/, INSTALL_PATIENCE);
}

test("one command starts the example in a clone, a signal stops it, open tabs survive a restart, and a dead Wingbeat is reported", {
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

  const ports = [await holdPort(), await holdPort()];
  const first = await start(t, clone, ports);
  const page = await openTab(browser, first.url);
  await ask(page, "Who are you?");
  await page.getByText("I am a scripted model, not an AI").waitFor();
  // Ctrl-C signals the whole process group.
  process.kill(-first.child.pid, "SIGINT");
  assert.deepEqual(await first.exited, [0, null]);
  for (const port of ports) assert.equal(await isListening(port), false);
  // uvicorn itself logs the response that it cancels.
  assert.doesNotMatch(first.output, /run\.py", line|Wingbeat has ended/);

  const second = await start(t, clone, ports);
  assert.doesNotMatch(second.output, /Installing/);
  await page.getByText(NOTES.cancelled).waitFor();
  await ask(page, "Rename this chat.");
  await click(page, "Approve");
  await page.getByRole("link", { name: "Four experiments" }).waitFor();
  await page.getByText("If you reload now").waitFor();

  const children = readFileSync(`/proc/${second.child.pid}/task/${second.child.pid}/children`, "utf8").trim().split(" ");
  process.kill(Number(children.find((pid) => readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("\0serve\0"))), "SIGKILL");
  await second.untilPrints(/Wingbeat has ended/);
  await click(page, "Log out");
  await page.getByRole("button", { name: "Log in as Ann" }).waitFor();
  assert.equal(await second.stop("SIGTERM"), 0);
  for (const port of ports) assert.equal(await isListening(port), false);
  assert.equal(list(clone), files, "git must ignore all that the command writes");
});
