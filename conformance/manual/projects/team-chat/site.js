// Sets up the application of examples/team-chat in target/django, with two nodes on Redis.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { appendFileSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";

import { Broker } from "../../../kit/brokers.js";
import { holdPort } from "../../../kit/port.js";
import { variable } from "../../../kit/program.js";
import { makeClone, Reader } from "../reader.js";

/** @typedef {Awaited<ReturnType<typeof setUp>>} Site */

const LOG = "info,wingbeat_channels::api=debug";
const FILES_WITH_PORTS = ["chat/views.py", "chat/templates/index.html"];

/** Follows the README until Django runs. @param {import("node:test").TestContext} t */
export async function setUp(t) {
  const parent = join(variable("WINGBEAT_TARGET"), "django");
  const folder = join(parent, "team-chat");
  mkdirSync(folder, { recursive: true });
  rmSync(join(parent, "clone"), { recursive: true, force: true });
  // The packages of an earlier run stay, because some disks take half a minute to delete Django's thousands of folders.
  for (const name of readdirSync(folder)) if (name !== ".venv") rmSync(join(folder, name), { recursive: true });
  const ports = { 4000: await holdPort(), 8000: await holdPort() };
  const reader = new Reader(t, makeClone(parent), "../../examples/team-chat/README.md", ports);
  // Python then compiles only the modules that it imports, and each only once, which saves seconds.
  delete process.env.PYTHONDONTWRITEBYTECODE;
  await reader.run(`export PIP_COMPILE=false\n${reader.take("pip install")}`);
  reader.save("config/settings.py");
  // The default hasher computes for a second, so a login on a busy machine would exceed the page's timeout.
  appendFileSync(join(folder, "config/settings.py"), 'PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]\n');
  for (const file of FILES_WITH_PORTS) reader.adapt(file);

  const broker = await Broker.start(t, "redis");
  const serve = reader.take("wingbeat serve");
  const variables = `PATH="${dirname(variable("WINGBEAT_BINARY"))}:$PATH" WINGBEAT_REDIS=${broker.url} RUST_LOG=${LOG}`;
  async function startNode(port = 0) {
    const node = await reader.start(`export ${variables}\n${serve.replace(`:${ports[4000]}`, `:${port}`)}`).untilListening();
    return node.until(async () => (await fetch(`${node.url}/ready`)).ok);
  }
  const nodes = await Promise.all([startNode(ports[4000]), startNode()]);
  const commands = reader.take("runserver").trim().split("\n");
  await reader.run(commands.slice(0, -1).join("\n"));
  const startDjango = () => reader.start(`source .env\n${commands.at(-1)}`).untilAccepts(ports[8000]);
  const django = await startDjango();
  return { reader, nodes, startNode, django, startDjango, url: `http://127.0.0.1:${ports[8000]}` };
}

/** Starts Python code without single quotes in Django's shell. @param {Site} site @param {string[]} lines */
export function shell({ reader }, lines) {
  return reader.start(`source .env\nCODE='${lines.join("\n")}'\n.venv/bin/python manage.py shell -c "$CODE"`);
}

/** Sends a request to Django. @param {Site} site @param {string} token @param {string} line such as `GET /me` @param {object} [body] */
export function request({ url }, token, line, body) {
  const [method = "", path] = line.split(" ");
  const headers = { "Content-Type": "application/json", Authorization: `Bearer ${token}` };
  return fetch(url + path, { method, headers, body: body ? JSON.stringify(body) : null });
}

/** Sends a request that must succeed. @param {Parameters<typeof request>} args @returns {Promise<any>} */
export async function call(...args) {
  const response = await request(...args);
  const body = await response.text();
  assert.ok(response.ok, `${args[2]}: ${body.slice(0, 500)}`);
  return body && JSON.parse(body);
}

/** Returns an access token. @param {Site} site @param {string} username @returns {Promise<string>} */
export const logIn = async (site, username) => (await call(site, "", "POST /login", { username, password: "demo" })).access;

/** Returns the body of a request that posts a message. @param {string | undefined} text */
export const newMessage = (text) => ({ client_id: randomUUID(), text });
