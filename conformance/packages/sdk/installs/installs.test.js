// Installs each package as a user does, outside the checkout. A backend then notifies a page in Chromium with it.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cp, mkdtemp, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { chromiumForFile } from "../../../kit/chromium.js";
import { Program } from "../../../kit/program.js";
import { limit } from "../../../kit/wait.js";
import { installTarball } from "../../package/application.js";
import { API_KEY, SECRET, serve } from "../../../server/standalone/server.js";
import { OFFLINE, RUNTIMES } from "./runtimes.js";

const beside = (path) => fileURLToPath(new URL(path, import.meta.url));
const run = promisify(execFile);
const ROOT = beside("../../../..");
const browser = await chromiumForFile();

// Each backend prints a token, and broadcasts when its input ends.
const PYTHON = `
import os, sys
from wingbeat import Api, sign_token
print("token", sign_token(os.environ["SECRET"], 7), flush=True)
sys.stdin.read()
Api(os.environ["URL"], os.environ["KEY"], timeout=60).broadcast("inbox:7", "mail", {"subject": "Hello"})
`;
const JAVASCRIPT = `
const { SECRET = "", URL = "", KEY = "" } = process.env;
const api = new Api(URL, KEY, { timeoutMs: 60_000 });
signToken(SECRET, 7).then((token) => console.log("token", token));
process.stdin.resume().on("end", () => api.broadcast("inbox:7", "mail", { subject: "Hello" }));
`;

const PYTHON_CONTENTS = `
from importlib import resources, util
assert (resources.files("wingbeat") / "py.typed").is_file()
assert util.find_spec("websockets") is None, "only the extra client needs it"
`;

const TYPESCRIPT = `
import { Socket } from "wingbeat";
import { Api, signToken, WingbeatError } from "wingbeat/backend";
import { resumableFetch } from "wingbeat/stream";

interface Mail { subject: string }

export const fetchAnswer: typeof fetch = resumableFetch(new Socket("/socket"));

export async function use(api: Api, mail: Mail, text: ReadableStream<string>, bytes: ReadableStream<Uint8Array>) {
  const token: string = await signToken("secret", 7, { topics: { "doc:1": ["join"] }, issuedAt: new Date() });
  await api.broadcast(["inbox:7"], "mail", mail);
  await api.batch([{ topic: "inbox:7", event: "mail", payload: mail }]);
  await api.revokeTopics(new Set([7]), "team:1");
  await api.stream("answer:1", text);
  await api.stream("answer:2", bytes);
  const online: Set<string> = await api.online();
  const members: number = (await api.topicInfo("inbox:7")).members;
  const name: string = (await api.presence("room:1"))["7"].metas[0].name;
  await api.kick(7, "room:1").catch((error) => error instanceof WingbeatError && error.maybeDone);
  // @ts-expect-error
  await api.revokeTopics(7, undefined);
  // @ts-expect-error
  await api.revoke(7, "team:1");
  // @ts-expect-error
  await api.broadcast("inbox:7", "mail", "Hello");
  // @ts-expect-error
  new Api("url", "key", { timeout: 5 });
  return { token, online, members, name };
}
`;

/** Runs a backend in `cwd`, and expects that a page shows its notification, and that the backend then exits. */
async function notifyPage(t, command, cwd) {
  const server = await serve(t, "--allow inbox:{sub}");
  const backend = new Program(command, { t, cwd, env: { ...OFFLINE, SECRET, KEY: API_KEY, URL: server.url } });
  const token = await backend.untilPrints(/^token (\S+)$/);
  const page = await browser.newPage();
  await page.goto(`${server.url}/ready`);
  await page.evaluate(async (authToken) => {
    const { Socket } = await import("/wingbeat.js");
    const socket = new Socket("/socket", { authToken });
    socket.connect();
    const inbox = socket.channel("inbox:7");
    inbox.on("mail", ({ subject }) => document.body.replaceChildren(subject));
    await new Promise((resolve) => inbox.join().receive("ok", resolve));
  }, token);
  backend.child.stdin.end();
  assert.equal((await backend.exited)[0], 0);
  await page.getByText("Hello").waitFor();
}

async function temporaryFolder(t) {
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-install-"));
  t.after(() => rm(folder, { recursive: true }));
  return folder;
}

/** Installs `source` in a new virtual environment, and uses it. */
async function usePython(t, cwd, source) {
  await run("python3", ["-m", "venv", "venv"], { cwd });
  const python = join(cwd, "venv/bin/python");
  await run(python, ["-m", "pip", "install", "--quiet", source], { cwd });
  await run(python, ["-c", PYTHON_CONTENTS], { cwd });
  await notifyPage(t, [python, "-c", PYTHON], cwd);
}

test("Python installs the wheel", limit, async (t) => {
  const folder = await temporaryFolder(t);
  await run(beside("../.venv/bin/python"), ["-m", "build", "--outdir", folder, join(ROOT, "python")], { cwd: folder });
  const wheel = (await readdir(folder)).find((name) => name.endsWith(".whl"));
  await usePython(t, folder, `./${wheel}`);
});

test("Python installs from a git URL", limit, async (t) => {
  const folder = await temporaryFolder(t);
  // A repository of its own also has the changes that are not committed yet.
  const cwd = join(folder, "repository");
  const list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "python", "LICENSE-*"];
  const paths = (await run("git", list, { cwd: ROOT })).stdout.split("\0").filter(Boolean);
  for (const path of paths) await cp(join(ROOT, path), join(cwd, path), { verbatimSymlinks: true });
  const git = (...args) => run("git", ["-c", "user.name=test", "-c", "user.email=test@localhost", ...args], { cwd });
  await git("init");
  await git("add", ".");
  await git("commit", "--no-gpg-sign", "--message", "Add the package");
  await usePython(t, folder, `git+file://${cwd}#subdirectory=python`);
});

test("npm installs the tarball", limit, async (t) => {
  const cwd = await installTarball();
  t.after(() => rm(dirname(cwd), { recursive: true }));
  await writeFile(join(cwd, "backend.mjs"), `import { Api, signToken } from "wingbeat/backend";${JAVASCRIPT}`);
  await writeFile(join(cwd, "backend.cjs"), `const { Api, signToken } = require("wingbeat/backend");${JAVASCRIPT}`);
  const commands = {
    "from an ES module": [process.execPath, "backend.mjs"],
    "from CommonJS": [process.execPath, "backend.cjs"],
    "from CommonJS where require cannot load ES modules": [process.execPath, "--no-require-module", "backend.cjs"],
    "on Deno": [...RUNTIMES.Deno, "backend.mjs"],
    "on Bun": [...RUNTIMES.Bun, "backend.mjs"],
  };
  for (const [name, command] of Object.entries(commands)) await t.test(name, (t) => notifyPage(t, command, cwd));

  const compiler = beside("../../../node_modules/.bin/tsc");
  const options = ["--noEmit", "--strict", "--target", "es2022", "--skipLibCheck", "false"];
  const tsc = (args) => run(compiler, [...options, ...args], { cwd }).catch(({ stdout }) => assert.fail(stdout));
  await t.test("with types", async () => {
    for (const file of ["app.mts", "app.cts"]) await writeFile(join(cwd, file), TYPESCRIPT);
    await tsc(["--types", "", "--module", "nodenext", "app.mts", "app.cts"]);
    await tsc(["--types", "", "--module", "esnext", "--moduleResolution", "bundler", "app.mts"]);
  });
  await t.test("with types that need no DOM", async () => {
    const node = ["--lib", "esnext", "--types", "node", "--typeRoots", beside("../../../node_modules/@types")];
    await tsc([...node, "--allowJs", "--checkJs", "--module", "nodenext", "backend.mjs"]);
  });
});
