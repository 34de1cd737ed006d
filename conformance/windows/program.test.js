// The program and an example, built for Windows and run under wine. `cargo xtask test --all windows` sets the variables.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { WebSocket } from "ws";

import { Program } from "../kit/program.js";

const { WINGBEAT_WINE: wine, WINGBEAT_WINDOWS_BUILD: built, WINGBEAT_CONSOLE_EVENT: consoleEvent } = process.env;
const program = join(built, "wingbeat.exe");
const env = { PATH: process.env.PATH, HOME: process.env.HOME, WINGBEAT_SECRET: "a secret of the tests, long enough", WINGBEAT_THREADS: "2" };
const EVENTS = { "Ctrl-C": 0, "Ctrl-Break": 1, "a closed console": 2 };

/** The name that wine gives to a path of this machine. */
const onDrive = (path) => `Z:${path.replaceAll("/", "\\")}`;

const run = (args, options) => spawnSync(wine, [program, ...args], { env, encoding: "utf8", timeout: 60_000, ...options });

/** Starts a program, and waits for the first line that matches. The program ends with the test. */
async function start(t, binary, args, pattern) {
  const server = new Program([wine, consoleEvent, `"${onDrive(binary)}" ${args}`], { env, isQuiet: true });
  t.after(() => server.child.stdin.end() && server.exited);
  await server.untilListening(pattern);
  return Object.assign(server, { send: (event) => server.child.stdin.write(`${EVENTS[event]}\n`) });
}

const demo = (t, args = "") => start(t, program, `demo --listen 127.0.0.1:0 ${args}`, /listening on \w+:\/\/(\S+)/);

for (const event of Object.keys(EVENTS)) {
  test(`${event} drains the server`, async (t) => {
    const server = await demo(t);
    const clients = Array.from({ length: 10 }, () => new WebSocket(`ws://${server.address}/socket/websocket?vsn=2.0.0`));
    await Promise.all(clients.map((client) => once(client, "open")));
    const closed = clients.map(async (client) => (await once(client, "close"))[0]);
    server.send(event);
    assert.deepEqual(await Promise.all(closed), Array(10).fill(1012));
    assert.deepEqual(await server.exited, [0, null]);
  });
}

test("the terminal client joins the chat over TLS, with lines that end in CRLF", async (t) => {
  const server = await demo(t, "--dev-cert");
  const input = '["1","1","chat:lobby","phx_join",{}]\r\n[null,"2","phoenix","heartbeat",{}]\r\n';
  const ended = run(["connect", "--insecure", "--linger", "2", `wss://${server.address}/socket/websocket?vsn=2.0.0`], { input });
  assert.equal(ended.status, 0, ended.stderr);
  assert.match(ended.stdout, /"1","chat:lobby","phx_reply"/);
  assert.match(ended.stdout, /"2","phoenix","phx_reply"/);
});

test("the server has the pages of the chat and of the inspector", async (t) => {
  const server = await demo(t, "--inspect");
  for (const path of ["/", "/wingbeat.js", "/inspector"]) {
    assert.equal((await fetch(`http://${server.address}${path}`)).status, 200, path);
  }
});

test("clients that give up before they are accepted do not make the server pause", async (t) => {
  const server = await demo(t);
  const closed = once(server.child, "close");
  const giveUp = async () => {
    const client = connect(server.port, "127.0.0.1");
    await once(client, "connect");
    client.resetAndDestroy();
  };
  await Promise.all(Array.from({ length: 50 }, giveUp));
  assert.equal((await fetch(`http://${server.address}/`)).status, 200);
  server.send("Ctrl-C");
  await closed;
  assert.doesNotMatch(server.output, /cannot accept/);
});

test("the example echoes, also through the inspector's proxy and under load", async (t) => {
  const echo = await start(t, join(built, "examples/echo.exe"), "", /ws:\/\/(\S+)\/echo/);
  const args = `inspect ws://${echo.address} --json --listen 127.0.0.1:0`;
  const proxy = await start(t, program, args, /ws:\/\/(\S+) lead to/);
  const client = new WebSocket(`ws://${proxy.address}/echo`);
  await once(client, "open");
  client.send("hello");
  assert.equal(String((await once(client, "message"))[0]), "hello");
  client.terminate();
  const measured = run(["bench", "--json", "--duration", "1", `ws://${echo.address}/echo`]);
  assert.equal(measured.status, 0, measured.stderr);
});

test("errors name their reason: Unix sockets, shared ports, a missing file on a drive", () => {
  for (const [args, reason] of [
    [["demo", "--unix", "a.sock"], "Unix sockets are not supported on Windows"],
    [["connect", "--unix", "a.sock", "ws://localhost/"], "Unix sockets are not supported on this system"],
    [["demo", "--listen", "127.0.0.1:0", "--shared-port", "--redis", "redis://127.0.0.1:1"], "processes cannot share a port on Windows"],
    [["inspect", "Z:\\none.har", "--text"], "(os error 2)"],
  ]) {
    const ended = run(args);
    assert.ok(ended.status > 0 && ended.stderr.includes(reason), ended.stderr);
  }
});

test("a new project names the checkout in the forms that cargo reads", (t) => {
  const cwd = mkdtempSync(join(tmpdir(), "wingbeat-windows-"));
  t.after(() => rmSync(cwd, { recursive: true }));
  const checkout = resolve(import.meta.dirname, "../..");
  for (const [name, option, source] of [
    ["local", "--path", `path = ${JSON.stringify(onDrive(join(checkout, "crates/wingbeat")))}`],
    ["cloned", "--git", `git = "file:///Z:${encodeURI(checkout)}"`],
  ]) {
    const ended = run(["new", name, option, onDrive(checkout)], { cwd });
    assert.equal(ended.status, 0, ended.stderr);
    const manifest = readFileSync(join(cwd, name, "Cargo.toml"), "utf8");
    assert.ok(manifest.includes(`wingbeat = { ${source}, `), manifest);
  }
});
