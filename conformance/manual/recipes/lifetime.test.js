// Runs all recipes at once against the standalone server, through the expiry of their tokens and a restart.

import assert from "node:assert/strict";
import { once } from "node:events";
import { rm } from "node:fs/promises";
import { createServer as createHttpServer } from "node:http";
import { dirname } from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { createServer } from "vite";

import { launchChromium } from "../../kit/chromium.js";
import { holdAddress } from "../../kit/port.js";
import { Program } from "../../kit/program.js";
import { eventually, PATIENCE } from "../../kit/wait.js";
import { api, now, SECRET, serve, sign } from "../../server/standalone/server.js";
import { createApplication, FILES, PROGRAMS } from "./recipes.js";

const TOKEN_SECONDS = 6;

/** The servers, by the port that they have in the recipes. Supabase's key does not expire. */
const FLAGS = {
  4000: "--allow inbox:{sub} --allow chat:1 --allow orders:7 --allow board:1 --history inbox:* --history chat:*",
  4001: "--supabase --supabase-anon-key sb_publishable_key",
};

/** What the recipes listen to. */
const MESSAGES = [
  { topic: "inbox:7", event: "notification" },
  { topic: "board:1", event: "ticket_changed" },
  ...["chat:1", "doc:12", "orders:7"].map((topic) => ({ topic, event: "said" })),
];

async function startBackend(t) {
  const backend = createHttpServer((_, response) => {
    const topics = { "team:1": ["presence"], "chat:1": ["join"], "doc:12": ["join"] };
    const token = sign({ sub: "7", exp: now() + TOKEN_SECONDS, info: { name: "Ann" }, topics });
    response.setHeader("Access-Control-Allow-Origin", "*").end(JSON.stringify({ token, id: "7" }));
  });
  await once(backend.listen(0, "127.0.0.1"), "listening");
  t.after(() => backend.close().closeAllConnections());
  return `127.0.0.1:${backend.address().port}`;
}

/** Starts each program. Returns their names, their output, and their faults. */
async function startPrograms(t, addresses) {
  const files = [
    ...Object.entries(FILES),
    ...PROGRAMS.map(({ name, code }) => [`${name}.main.js`, code]),
    ...PROGRAMS.filter(({ isPage }) => isPage).map(({ name }) => [`${name}.html`, `<body><script type="module" src="/${name}.main.js"></script>`]),
  ];
  const withAddresses = (text) => text.replaceAll(/127\.0\.0\.1:(\d+)/g, (_, port) => addresses[port]);
  const home = await createApplication(files.map(([name, text]) => [name, withAddresses(text)]));
  // Vite would reload the pages if it found the runtime of JSX only while it serves them.
  const optimizeDeps = { include: ["react/jsx-dev-runtime"] };
  const vite = await createServer({ root: home, logLevel: "silent", optimizeDeps, server: { host: "127.0.0.1", port: 0 } });
  await vite.listen();
  const browser = await launchChromium();
  t.after(async () => {
    await browser.close();
    await vite.close();
    await rm(dirname(home), { recursive: true });
  });

  const running = [];
  for (const { name, isPage } of PROGRAMS) {
    const lines = [];
    const faults = [];
    running.push({ name, lines, faults });
    if (isPage) {
      const page = await browser.newPage();
      page.on("console", (message) => lines.push(message.text()));
      page.on("pageerror", (error) => faults.push(String(error)));
      await page.goto(`${vite.resolvedUrls.local[0]}${name}.html`);
    } else {
      const env = { WINGBEAT_JWT_SECRET: SECRET };
      const program = new Program([process.execPath, `${name}.main.js`], { t, cwd: home, env, isQuiet: true });
      program.on("stdout", (line) => lines.push(line));
      program.exited.then(() => faults.push(`the process has ended: ${program.output.slice(-1000)}`));
    }
  }
  return running;
}

async function broadcast(servers, text) {
  for (const message of MESSAGES) await api(servers[0], "broadcast", { ...message, payload: { text } });
  const messages = ["chat", "chat:1"].map((topic) => ({ topic, event: "cursor", payload: { text } }));
  const headers = { apikey: "sb_publishable_key", "Content-Type": "application/json" };
  await fetch(`${servers[1].url}/realtime/v1/api/broadcast`, { method: "POST", headers, body: JSON.stringify({ messages }) });
}

/** Broadcasts `text` until each program has printed it. */
async function expectAllToGet(running, servers, text) {
  const deaf = () => running.filter(({ lines }) => !lines.some((line) => line.includes(text))).map(({ name }) => name);
  const faults = () => running.flatMap(({ name, faults }) => faults.map((fault) => `${name}: ${fault}`));
  await eventually(`each program prints "${text}"`, async () => {
    await broadcast(servers, text);
    if (!faults().length) assert.deepEqual(deaf(), []);
    return true;
  });
  assert.deepEqual(faults(), []);
}

test("each recipe gets messages", { timeout: 5 * PATIENCE }, async (t) => {
  const addresses = { 4000: await holdAddress(), 4001: await holdAddress(), 8000: await startBackend(t) };
  const start = ([port, flags]) => serve(t, `--listen ${addresses[port]} ${flags}`, { PORT: undefined });
  let servers = await Promise.all(Object.entries(FLAGS).map(start));
  const running = await startPrograms(t, addresses);

  await t.test("with its first token", () => expectAllToGet(running, servers, "first"));
  await t.test("after that token has expired", async () => {
    await pause((TOKEN_SECONDS + 1) * 1000);
    await expectAllToGet(running, servers, "second");
  });
  await Promise.all(servers.map((server) => server.stop("SIGTERM")));
  servers = await Promise.all(Object.entries(FLAGS).map(start));
  await t.test("after a restart", () => expectAllToGet(running, servers, "third"));
});
