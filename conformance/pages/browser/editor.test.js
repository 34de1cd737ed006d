// Tests the example `editor`: with Yjs clients in Node.js, and with its page. Both need `npm ci` and `npm run build` in
// examples/editor.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { WebSocket } from "ws";

import { EditorState } from "../../../examples/editor/node_modules/@codemirror/state/dist/index.js";
import * as encoding from "../../../examples/editor/node_modules/lib0/encoding.js";
import { Socket } from "../../../examples/editor/node_modules/phoenix/priv/static/phoenix.mjs";
import { PhoenixChannelProvider } from "../../../examples/editor/node_modules/y-phoenix-channel/dist/y-phoenix-channel.js";
import * as Y from "../../../examples/editor/node_modules/yjs/dist/yjs.mjs";
import { wholeCharacters } from "../../../examples/editor/page/unicode.js";
import { allOrOnly, Broker } from "../../kit/brokers.js";
import { chromiumForFile } from "../../kit/chromium.js";
import { skipWithoutPostgres } from "../../kit/postgres.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually } from "../../kit/wait.js";
import { Character, NARROW, violations } from "./character.js";
import { checkLoadFailure, openDatabase, sql } from "./examples.js";
import { Server } from "./server.js";

const EDITOR = process.env.EDITOR_EXAMPLE ?? fileURLToPath(new URL("../../../target/debug/editor", import.meta.url));
const TOPIC = "text:team";

const browser = await chromiumForFile();
const folder = mkdtempSync(join(tmpdir(), "wingbeat-editor-"));
after(() => rmSync(folder, { recursive: true }));

/** @typedef {import("node:test").TestContext} TestContext */

let files = 0;
const newFile = () => join(folder, `${files++}.sqlite`);

/** Returns the text that SQLite has. @param {string} file */
function stored(file) {
  const doc = new Y.Doc();
  Y.applyUpdate(doc, Buffer.from(sql(file, "SELECT hex(content) FROM documents"), "hex"));
  return doc.getText("text").toString();
}

/** Makes all writes to the file wait, and returns the function that ends this. @param {TestContext} t @param {string} file */
function lock(t, file) {
  const database = openDatabase(file);
  t.after(() => database[Symbol.dispose]());
  database.exec("BEGIN IMMEDIATE");
  return () => database.close();
}

/** Returns a function for random integers below its argument. @param {number} seed */
function seeded(seed) {
  let state = seed;
  return (/** @type {number} */ bound) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * bound);
  };
}

/** Inserts or deletes at any index, also inside an emoji. @param {Y.Text} text @param {(bound: number) => number} random */
function edit(text, random) {
  const start = random(text.length + 1);
  if (start < text.length && random(5) < 2) text.delete(start, Math.min(text.length - start, 1 + random(6)));
  else text.insert(start, ["a", "to ", "\n", "ß", "é", "日本語", "🦋", "x🐝y", "שלום"][random(9)]);
}

/** Returns an update that leaves no text, but about this much history. @param {number} mebibytes */
function corrections(mebibytes) {
  // With an id of this size, each letter leaves 13 bytes.
  const author = Object.assign(new Y.Doc(), { clientID: 2 ** 50 + Math.floor(Math.random() * 2 ** 32) });
  const text = author.getText("text");
  author.transact(() => {
    for (let bytes = 0; bytes < mebibytes * 2 ** 20; bytes += 13) text.insert(0, "x");
    text.delete(0, text.length);
  });
  return Y.encodeStateAsUpdate(author);
}

/** @param {string} file */
const storedBytes = (file) => Number(sql(file, "SELECT length(content) FROM documents"));

/** A message of the protocol. @param {number[]} kind @param {Iterable<number>} body */
function message(kind, body) {
  return encoding.encode((output) => {
    encoding.writeUint8Array(output, Uint8Array.from(kind));
    encoding.writeVarUint8Array(output, Uint8Array.from(body));
  });
}

/** @param {TestContext} t @param {Server} server */
function connect(t, server) {
  const retry = { reconnectAfterMs: () => 200, rejoinAfterMs: () => 200 };
  const socket = new Socket(`${server.url.replace("http", "ws")}/socket`, { transport: WebSocket, ...retry });
  socket.connect();
  t.after(() => socket.disconnect());
  return socket;
}

/** A Yjs document with the unmodified provider. */
class Client {
  doc = new Y.Doc();
  text = this.doc.getText("text");
  /** @type {string[]} */
  refusals = [];
  /** @type {Uint8Array[]} the updates of others that the room has passed on */
  updates = [];

  /** @param {TestContext} t @param {Server} server @param {string} [name] */
  static async join(t, server, name = "Guest") {
    const client = new Client(connect(t, server), name);
    t.after(() => {
      client.provider.destroy();
      client.doc.destroy();
    });
    await client.synced();
    return client;
  }

  /** @param {Socket} socket @param {string} name */
  constructor(socket, name) {
    this.socket = socket;
    this.provider = new PhoenixChannelProvider(socket, TOPIC, this.doc, { disableBc: true });
    this.provider.awareness.setLocalStateField("name", name);
    this.provider.channel.on("refused", ({ reason }) => this.refusals.push(reason));
    this.provider.channel.on("yjs", (data) => {
      const bytes = new Uint8Array(data);
      if (bytes[0] === 0 && bytes[1] === 2) this.updates.push(bytes);
    });
  }

  synced() {
    return eventually("a client is synced", () => this.provider.synced);
  }

  /** @param {string} expected */
  reads(expected) {
    return eventually(`a client reads ${expected.slice(0, 40)}`, () => this.text.toString() === expected);
  }

  /** @param {string[]} names in alphabetical order */
  sees(...names) {
    const seen = () => [...this.provider.awareness.getStates().values()].map(({ name }) => name).sort();
    return eventually(`a client sees ${names}`, () => `${seen()}` === `${names}`);
  }

  /** Sends an update of another document, and waits until the room has it. @param {Uint8Array} update */
  send(update) {
    return reply(this.provider.channel.push("yjs", message([0, 2], update).buffer));
  }

  /** Waits until the room has handled all earlier pushes. */
  flush() {
    return reply(this.provider.channel.push("yjs", message([1], [0]).buffer));
  }
}

/** @param {import("phoenix").Push} push */
function reply(push) {
  return new Promise((resolve, reject) => push.receive("ok", resolve).receive("error", reject).receive("timeout", reject));
}

for (const { name, skip } of allOrOnly("redis")) {
  test(`five clients make 10,000 edits through slow saves, a drain and a kill, and end alike: ${name}`, { skip }, async (t) => {
    const [file, broker] = [newFile(), await Broker.start(t, /** @type {"nats" | "redis"} */ (name))];
    const first = await Server.start(t, [EDITOR, file, broker.url]);
    const second = await Server.start(t, [EDITOR, file, broker.url]);
    // The first join makes the first node the owner.
    const clients = [];
    for (const node of [first, second, first, second, first]) clients.push(await Client.join(t, node));

    // This document gets each edit directly, so it also shows an edit that all the others have lost.
    const all = new Y.Doc();
    let edits = 0;
    for (const { doc } of clients) {
      doc.on("update", (update, origin) => {
        if (origin !== null) return;
        Y.applyUpdate(all, update);
        edits += 1;
      });
    }
    const random = seeded(Number(process.env.SEED ?? 1));
    /** Edits, while clients go offline and come back. In the end, all try to be online. @param {number} count */
    const write = async (count) => {
      for (let done = 0; done < count; done += 1) {
        const { text, provider } = clients[random(5)];
        edit(text, random);
        if (random(provider.shouldConnect ? 150 : 30) === 0) provider[provider.shouldConnect ? "disconnect" : "connect"]();
        if (done % 5 === 0) await pause(4);
      }
      for (const { provider } of clients) provider.connect();
    };
    const alike = () => Promise.all(clients.map((client) => client.reads(all.getText("text").toString())));

    await write(2000);
    await alike();

    // The lock outlasts the 5 s that a call may wait for the room, and that a save waits for SQLite.
    let unlock = lock(t, file);
    await Promise.all([write(2000), pause(7500)]);
    unlock();
    await alike();

    const [status] = await Promise.all([write(500).then(() => first.stop("SIGTERM")), write(1500)]);
    assert.equal(status, 0);
    // The second node is alone now, so it becomes the owner.
    await Client.join(t, second);
    await first.start();
    await write(1000);
    await alike();

    unlock = lock(t, file);
    await write(1000);
    await second.stop("SIGKILL");
    unlock();
    assert.notEqual(stored(file), all.getText("text").toString());
    await Promise.all([write(2000), second.start()]);
    await alike();

    assert.equal(edits, 10_000);
    assert.deepEqual(await Promise.all([first.stop("SIGTERM"), second.stop("SIGTERM")]), [0, 0]);
    assert.equal(stored(file), all.getText("text").toString());
  });
}

test("a client brings back the unsaved edits of one that is gone", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [EDITOR, file]);
  const [ada, bert] = [await Client.join(t, server), await Client.join(t, server)];
  ada.text.insert(0, "old words");
  await eventually("the text is saved", () => stored(file) === "old words");
  const unlock = lock(t, file);
  ada.doc.transact(() => {
    ada.text.delete(0, 3);
    ada.text.insert(0, "new");
  });
  await bert.reads("new words");
  ada.provider.disconnect();
  await server.stop("SIGKILL");
  unlock();
  assert.equal(stored(file), "old words");
  await server.start();
  await eventually("the edit is saved", () => stored(file) === "new words");
});

test("updates that come before those they depend on reach the others, and outlast a restart", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [EDITOR, file]);
  const [author, updates] = [new Y.Doc(), /** @type {Uint8Array[]} */ ([])];
  author.on("update", (update) => updates.push(update));
  const text = author.getText("text");
  text.insert(0, "one");
  text.insert(3, " two!");
  text.insert(0, "zero ");
  text.insert(text.length, " three");
  text.delete(12, 1);
  // Of the later updates, the first only follows the missing one, the second needs it, and the third deletes from it.
  const [start, missing, ...later] = updates;

  const [sender, present, away] = await Promise.all([1, 2, 3].map(() => Client.join(t, server)));
  await sender.send(start);
  await away.reads("one");
  away.provider.disconnect();
  for (const update of later) await sender.send(update);
  await present.flush();
  // Only the store can bring the later updates through the restart.
  for (const client of [sender, present]) client.provider.disconnect();
  assert.equal(await server.stop("SIGTERM"), 0);
  Y.applyUpdate(present.doc, missing);
  assert.equal(present.text.toString(), "zero one two three");

  await server.start();
  away.provider.connect();
  await away.synced();
  const late = await Client.join(t, server);
  await (await Client.join(t, server)).send(missing);
  await Promise.all([away.reads("zero one two three"), late.reads("zero one two three")]);
  assert.equal(await server.stop("SIGTERM"), 0);
  assert.equal(stored(file), "zero one two three");
});

test("a full text disconnects a client that adds to it, and takes a repeated update and a deletion", async (t) => {
  const server = await Server.start(t, [EDITOR, newFile()]);
  const [ada, bert] = [await Client.join(t, server), await Client.join(t, server)];
  const most = "a".repeat(1_000_000);
  ada.text.insert(0, most);
  await bert.reads(most);
  ada.text.insert(0, "b".repeat(100_000));
  ada.text.insert(ada.text.length, "c");
  await eventually("the provider reports it", () => !ada.provider.synced);
  assert.match(`${ada.refusals}`, /^the text is full: expected at most 1048576 characters, found 1100000$/);

  await reply(bert.provider.channel.push("yjs", message([0, 1], Y.encodeStateAsUpdate(bert.doc)).buffer));
  bert.text.delete(1, 999_999);
  bert.text.insert(1, "d".repeat(100_000));
  await (await Client.join(t, server)).reads(`a${"d".repeat(100_000)}`);
  assert.deepEqual(bert.refusals, []);
});

test("after a rejoin, the others get only the edits that are new", async (t) => {
  const server = await Server.start(t, [EDITOR, newFile()]);
  const ada = await Client.join(t, server);
  ada.doc.transact(() => {
    ada.text.insert(0, "ax".repeat(1000));
    for (let index = 1; index <= 1000; index += 1) ada.text.delete(index, 1);
  });
  await ada.flush();
  const bert = await Client.join(t, server);
  for (const deleted of [0, 1]) {
    ada.provider.disconnect();
    await eventually("a client has left", () => !ada.provider.synced);
    ada.text.delete(0, deleted);
    ada.provider.connect();
    await ada.synced();
    await ada.flush();
    await bert.flush();
    assert.equal(bert.updates.length, deleted);
  }
  await bert.reads("a".repeat(999));
  assert.ok(bert.updates[0].length < 20, `${bert.updates[0].length} bytes`);
});

test("a cursor that has not changed is not passed on", async (t) => {
  const server = await Server.start(t, [EDITOR, newFile()]);
  const [sender, watcher] = [connect(t, server).channel(TOPIC), connect(t, server).channel(TOPIC)];
  const clocks = [];
  watcher.on("yjs", (data) => clocks.push(new Uint8Array(data)[4]));
  await Promise.all([reply(sender.join()), reply(watcher.join())]);
  for (const clock of [1, 1, 2]) sender.push("yjs", message([1], [1, 7, clock, 2, ...Buffer.from("{}")]).buffer);
  await eventually("the last cursor arrives", () => clocks.includes(2));
  assert.deepEqual(clocks, [1, 2]);
});

test("the page widens each edit to whole characters, so Yjs has the text that CodeMirror shows", () => {
  const random = seeded(Number(process.env.SEED ?? 1));
  const text = new Y.Doc().getText("text");
  let state = EditorState.create({ extensions: wholeCharacters });
  const change = (/** @type {import("@codemirror/state").ChangeSpec} */ changes) => {
    const transaction = state.update({ changes });
    transaction.changes.iterChanges((from, to, newFrom, _, inserted) => {
      text.delete(newFrom, to - from);
      text.insert(newFrom, inserted.toString());
    });
    state = transaction.state;
    assert.equal(text.toString(), state.doc.toString());
    assert.doesNotMatch(text.toString(), /\p{Surrogate}/u);
    return text.toString();
  };
  change({ from: 0, insert: "😀😀" });
  assert.equal(change([{ from: 1, to: 2, insert: "\ude01" }, { from: 2, to: 3, insert: "\ud83e" }]), "😁\u{1fa00}");
  assert.equal(change({ from: 1, insert: "\ude02\ud83d" }), "😂😁\u{1fa00}");
  assert.equal(change({ from: 1, to: 3 }), "😁\u{1fa00}");
  for (let count = 0; count < 2000; count += 1) {
    const from = random(text.length + 1);
    change({ from, to: Math.min(text.length, from + random(4)), insert: "a😀🦋".slice(random(4), random(6)) });
  }
});

test("malformed and damaged messages never end the room", async (t) => {
  const server = await Server.start(t, [EDITOR, newFile()]);
  const watcher = await Client.join(t, server);
  let losses = 0;
  watcher.provider.on("status", () => (losses += 1));
  const socket = connect(t, server);
  /** Returns the reason if the room refuses the bytes. @param {Uint8Array} bytes */
  const push = async (bytes) => {
    const channel = socket.channel(TOPIC);
    await reply(channel.join());
    const reason = await new Promise((resolve, reject) => {
      channel.on("refused", ({ reason }) => resolve(reason));
      channel.onError(() => reject(new Error(`the channel crashed at ${bytes}`)));
      channel.push("yjs", bytes.buffer).receive("ok", () => resolve(undefined));
    });
    channel.leave();
    return reason;
  };

  const [huge, name] = [[255, 255, 255, 255, 7], [4, ...Buffer.from("text")]];
  const nested = Array.from({ length: 20_000 }, () => [117, 1]).flat();
  for (const [bytes, expected] of /** @type {[Uint8Array, RegExp][]} */ ([
    [Uint8Array.of(), /a sync or awareness message/],
    [message([0, 0], huge), /more bytes/],
    [message([0, 2], huge), /more bytes/],
    [message([0, 0], [1, ...Array(8).fill(255), 1, 0]), /a number below/],
    [message([0, 2], [1, 1, 7, 0, 8, 1, ...name, 1, ...nested, 126, 0]), /plain text/],
    [message([0, 2], [1, 1, 7, 0, 4, 1, ...name, 1, 255, 0]), /UTF-8/],
    [message([0, 2], [1, 1, 7, 0, 132, 7, 0, 1, 97, 0]), /written earlier/],
    [message([0, 2], [0, 1, 7, 1, ...huge, ...huge]), /a smaller clock/],
    [message([1], [1, 7, 1, 1, 123]), /JSON/],
    [message([1], [1, 7, 1, 129, 8, ...Array(1025).fill(49)]), /at most 1024 bytes/],
  ])) {
    assert.match(await push(bytes), expected);
  }

  // Most of these are well-formed, but contradict each other.
  const random = seeded(Number(process.env.SEED ?? 1));
  const samples = [];
  const author = new Y.Doc();
  author.on("update", (update) => samples.push(message([0, 2], update)));
  for (let count = 0; count < 200; count += 1) {
    author.clientID = 1 + random(3);
    edit(author.getText("text"), random);
    if (count % 10 === 0) samples.push(message([0, 0], Y.encodeStateVector(author)));
    if (count % 10 === 0) samples.push(message([0, 1], Y.encodeStateAsUpdate(author)));
  }
  const outcomes = new Set();
  for (let count = 0; count < 400; count += 1) {
    const bytes = samples[random(samples.length)].slice();
    bytes[3 + random(bytes.length - 3)] = random(random(4) === 0 ? 256 : 12);
    outcomes.add(typeof (await push(bytes)));
  }
  assert.equal(outcomes.size, 2);

  await watcher.flush();
  assert.equal(losses, 0);
  const late = await Client.join(t, server);
  late.text.insert(0, "still here");
  await eventually("the watcher gets an edit", () => watcher.text.toString().includes("still here"));
});

test("the 101st member is refused, and a page says why and joins later", async (t) => {
  const server = await Server.start(t, [EDITOR, newFile()]);
  const channels = Array.from({ length: 100 }, () => connect(t, server).channel(TOPIC));
  await Promise.all(channels.map((channel) => reply(channel.join())));
  const ada = await Character.arrive(browser, server.url);
  const alert = ada.page.getByRole("alert").getByText("Too many people are here.");
  await alert.waitFor();
  channels[0].leave();
  await ada.connected();
  assert.equal(await alert.count(), 0);
});

test("a save does not replace the text of a later generation", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [EDITOR, file]);
  const ada = await Client.join(t, server);
  sql(file, "UPDATE documents SET generation = generation + 1000000");
  ada.text.insert(0, "late");
  await ada.flush();
  const stopped = server.stop("SIGTERM");
  await Promise.race([stopped, pause(2000)]);
  await server.stop("SIGKILL");
  assert.equal(stored(file), "");
});

test("a late joiner sees the cursors, a leave removes one, and they cause no save", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [EDITOR, file]);
  const ada = await Client.join(t, server, "Ada");
  const bert = await Client.join(t, server, "Bert");
  const grace = await Client.join(t, server, "Grace");
  // Without its renewal after 15 s, a cursor can only come from the room, and it expires only after 30 s.
  for (const { provider } of [ada, bert, grace]) clearInterval(provider.awareness._checkInterval);
  await Promise.all([ada, bert, grace].map((client) => client.sees("Ada", "Bert", "Grace")));
  await Promise.all([ada, bert, grace].map((client) => client.flush()));
  ada.text.insert(0, "saved");
  await eventually("the text is saved", () => stored(file) === "saved");

  sql(file, "UPDATE documents SET content = x'0000'");
  ada.provider.awareness.setLocalStateField("name", "Adele");
  bert.socket.disconnect();
  await grace.sees("Adele", "Grace");
  assert.equal(await server.stop("SIGTERM"), 0);
  assert.equal(stored(file), "");
});

/**
 * @param {{ url: string }} server
 * @param {string} name
 * @param {import("playwright-core").BrowserContextOptions} [options]
 */
async function arrive(server, name, options) {
  const person = await Character.arrive(browser, server.url, options);
  await person.connected();
  await person.page.getByLabel("Your name").fill(name);
  await person.page.keyboard.press("Tab");
  return person;
}

/** @param {Character} person */
const editor = ({ page }) => page.getByRole("textbox", { name: "Shared text" });

/** @param {Character} person @param {string} name */
const caret = ({ page }, name) => page.locator(`.caret[data-name="${name}"]`);

/** @param {Character} person @param {string} text */
const reads = (person, text) => editor(person).getByText(text, { exact: true }).waitFor();

for (const { name, skip } of allOrOnly("nats").slice(0, 1)) {
  test(`pages on two nodes share text and cursors; a cursor goes with its page or node: ${name}`, { skip }, async (t) => {
    const [file, broker] = [newFile(), await Broker.start(t, /** @type {"nats" | "redis"} */ (name))];
    const first = await Server.start(t, [EDITOR, file, broker.url]);
    const second = await Server.start(t, [EDITOR, file, broker.url]);
    const ada = await arrive(first, "Ada");
    await ada.page.keyboard.type("<img src=x> 🦋");
    const bert = await arrive(second, "<i>Bert</i>");
    await reads(bert, "<img src=x> 🦋");
    await caret(bert, "Ada").waitFor({ state: "attached" });
    await bert.page.keyboard.press("End");
    await bert.page.keyboard.type(" flies");
    for (const _ of "flies") await bert.page.keyboard.press("Shift+ArrowLeft");
    await reads(ada, "<img src=x> 🦋 flies");
    await ada.page.locator(".selection").getByText("flies", { exact: true }).waitFor();
    await ada.page.getByRole("listitem").getByText("<i>Bert</i>").waitFor();
    await caret(ada, "<i>Bert</i>").waitFor({ state: "attached" });

    // With her clock stopped, Ada's page lets no cursor expire by itself.
    const grace = await arrive(second, "Grace");
    await caret(ada, "Grace").waitFor({ state: "attached" });
    await ada.page.context().clock.setFixedTime(Date.now());
    await bert.page.close();
    await caret(ada, "<i>Bert</i>").waitFor({ state: "detached" });
    await second.stop("SIGKILL");
    await caret(ada, "Grace").waitFor({ state: "detached" });
    await grace.lost();
    await grace.page.keyboard.type("Offline: ");
    await second.start();
    await reads(ada, "Offline: <img src=x> 🦋 flies");
    await Promise.all([caret(ada, "Grace"), caret(grace, "Ada")].map((it) => it.waitFor({ state: "attached" })));
    assert.deepEqual([...ada.faults, ...bert.faults, ...grace.faults], []);
  });
}

test("a page survives a malformed cursor, and says so when the text is too long", async (t) => {
  const server = await Server.start(t, [EDITOR, newFile()]);
  const [ada, other] = [await arrive(server, "Ada"), await Client.join(t, server)];
  const selection = [{ item: { client: other.doc.clientID, clock: -1 } }, 7];
  other.text.insert(0, "full\n".repeat(209_000));
  other.provider.awareness.setLocalState({ name: { not: "text" }, selection });
  await ada.page.getByRole("listitem").getByText("Guest", { exact: true }).waitFor();
  await editor(ada).getByText("full").first().waitFor();
  await ada.page.keyboard.insertText("more ".repeat(1000));
  await ada.page.getByRole("alert").getByText("This would make the text too long.").waitFor();
  assert.deepEqual(await violations(ada), []);
  await ada.page.keyboard.insertText("less ");
  await other.reads(`less ${"full\n".repeat(209_000)}`);
  assert.deepEqual(ada.faults, []);
});

test("an input method can go from one emoji to another, and a page sends no cursor but its own", async (t) => {
  const server = await Server.start(t, [EDITOR, newFile()]);
  const proxy = await FaultyProxy.start(server.url, t);
  const [ada, other] = [await arrive({ url: proxy.reroute(server.url) }, "Ada"), await Client.join(t, server)];
  await ada.page.keyboard.type("Good ");
  const input = await ada.page.context().newCDPSession(ada.page);
  for (const text of ["えがお", "😀", "😁"]) {
    await input.send("Input.imeSetComposition", { text, selectionStart: text.length, selectionEnd: text.length });
    await other.reads(`Good ${text}`);
  }
  await input.send("Input.insertText", { text: "😁" });
  await ada.page.keyboard.type(" morning");
  await Promise.all([other.reads("Good 😁 morning"), reads(ada, "Good 😁 morning"), ada.connected()]);

  const before = proxy.sentBytes;
  for (let count = 1; count <= 200; count += 1) other.provider.awareness.setLocalStateField("name", `Bert ${count}`);
  await ada.page.getByRole("listitem").getByText("Bert 200").waitFor();
  await ada.page.keyboard.type("!");
  await other.reads("Good 😁 morning!");
  assert.ok(proxy.sentBytes - before < 3000, `${proxy.sentBytes - before} bytes`);
});

/** Leaves the page for an empty one, as the first half of a reload. It must ask first. @param {Character} person */
async function leaveDespiteWarning({ page }) {
  const asked = page.waitForEvent("dialog").then((dialog) => dialog.accept());
  await Promise.all([asked, page.goto("about:blank")]);
}

test("two tabs count their unsaved edits, and keep them over a reload and a killed server", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [EDITOR, file]);
  const proxy = await FaultyProxy.start(server.url, t);
  const ada = await arrive({ url: proxy.reroute(server.url) }, "Ada");
  await ada.page.keyboard.type("-");
  await ada.connected();
  assert.equal(stored(file), "-");
  const tab = new Character(await ada.page.context().newPage());
  await tab.page.goto(server.url);
  await reads(tab, "-");

  // One tab's edits vanish in the network. The room gets the other's, but cannot save them.
  const unlock = lock(t, file);
  proxy.silence();
  await ada.page.keyboard.type("tunnel");
  await editor(tab).press("Home");
  await tab.page.keyboard.type("lock");
  await ada.page.getByText("6 edits are not saved yet").waitFor();
  await tab.page.getByText("4 edits are not saved yet").waitFor();
  for (const { page } of [ada, tab]) assert.notEqual(await page.getByRole("status").textContent(), "Connected");

  // From now on, only what a tab has stored can bring its edits back.
  await server.stop("SIGKILL");
  unlock();
  assert.equal(stored(file), "-");
  await Promise.all([ada, tab].map(leaveDespiteWarning));
  proxy.restore();
  await server.start();
  await Promise.all([ada.page.goto(proxy.reroute(server.url)), tab.page.goto(server.url)]);
  await Promise.all([ada, tab].map((person) => reads(person, "lock-tunnel").then(() => person.connected())));
  assert.equal(stored(file), "lock-tunnel");
  assert.equal(await ada.page.getByText("not saved yet").count(), 0);
  assert.deepEqual([...ada.faults, ...tab.faults], []);
});

/** @param {Character} person */
const copy = ({ page }) => page.getByRole("textbox", { name: "Your version" });

test("at a pause, a large history gives way to a new edition on two nodes: postgres", { skip: skipWithoutPostgres }, async (t) => {
  // A row from before there were editions, with a history that left no space for more text.
  const [file, old] = [newFile(), new Y.Doc()];
  old.getText("text").insert(0, "Old 🦋");
  const content = Y.mergeUpdates([Y.encodeStateAsUpdate(old), corrections(1.1)]);
  const database = openDatabase(file);
  database.exec("CREATE TABLE documents (topic TEXT PRIMARY KEY, generation INTEGER NOT NULL, content BLOB NOT NULL) STRICT");
  database.prepare("INSERT INTO documents VALUES (?, 0, ?)").run(TOPIC, content);
  database.close();

  const broker = await Broker.start(t, "postgres");
  const first = await Server.start(t, [EDITOR, file, broker.url]);
  const second = await Server.start(t, [EDITOR, file, broker.url]);
  const proxy = await FaultyProxy.start(first.url, t);
  const away = await Client.join(t, first);
  away.provider.disconnect();
  const [ada, bert] = [await arrive(second, "Ada"), await arrive({ url: proxy.reroute(first.url) }, "Bert", { viewport: NARROW })];
  proxy.refuse();
  await bert.lost();
  await bert.page.keyboard.type("Offline. ");
  await ada.page.keyboard.press("End");
  await ada.page.keyboard.insertText(" and new");
  await eventually("the history is gone", () => storedBytes(file) < 100);

  // Ada had nothing unsaved, and writes on where she was.
  const late = await Client.join(t, first, "Late");
  await late.sees("Ada", "Late");
  await ada.connected();
  await ada.page.keyboard.type("!");
  await late.reads("Old 🦋 and new!");
  assert.equal(await copy(ada).isVisible(), false);

  // A client that knows nothing of editions cannot add the text a second time.
  away.provider.connect();
  away.provider.channel.on("refused", ({ reason }) => away.refusals.push(reason));
  await eventually("the old edition is refused", () => /another edition/.test(`${away.refusals}`));

  // Bert comes back with a draft of the old edition. His version stays until he discards it.
  await leaveDespiteWarning(bert);
  proxy.restore();
  for (const leave of [leaveDespiteWarning, () => {}]) {
    await bert.page.goto(proxy.reroute(first.url));
    await reads(bert, "Old 🦋 and new!");
    assert.equal(await copy(bert).inputValue(), "Offline. Old 🦋");
    await leave(bert);
  }
  await bert.screenshot("editor-copy");
  assert.deepEqual(await violations(bert), []);
  await bert.page.getByRole("button", { name: "Discard my version" }).click();
  await copy(bert).waitFor({ state: "hidden" });
  await ada.connected();
  assert.equal(stored(file), "Old 🦋 and new!");
  assert.deepEqual([...ada.faults, ...bert.faults], []);
});

test("a very large history goes without a pause, and no client gets an edition that is not stored", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [EDITOR, file]);
  const ada = await Client.join(t, server);
  // On a busy machine, the room can take longer for this update than the call waits.
  const wearOut = () => ada.send(corrections(2.1)).catch((error) => assert.equal(error?.reason, "no answer"));
  ada.text.insert(0, "kept");
  await eventually("the edit is saved", () => stored(file) === "kept");
  const unlock = lock(t, file);
  await wearOut();
  await eventually("the room waits for its save", () => Promise.race([ada.flush().then(() => false), pause(1000, true)]));
  assert.deepEqual(ada.refusals, []);
  await server.stop("SIGKILL");
  unlock();
  ada.text.insert(4, " twice");
  await server.start();
  await eventually("the offline edit is saved", () => stored(file) === "kept twice");

  await wearOut();
  // Edits that cancel each other leave no pause.
  await eventually("the edition ends", () => {
    ada.doc.transact(() => [ada.text.insert(0, "x"), ada.text.delete(0, 1)]);
    return ada.refusals.length > 0;
  });
  assert.match(`${ada.refusals}`, /another edition/);
  assert.ok(storedBytes(file) < 100);
  await (await Client.join(t, server)).reads("kept twice");
});

test("a page says that it takes no edits while a new edition loads, waits for a slow one, and keeps its place", async (t) => {
  const server = await Server.start(t, [EDITOR, newFile()]);
  const other = await Client.join(t, server);
  other.text.insert(0, Array.from({ length: 500 }, (_, index) => `Line ${index}`).join("\n"));
  await other.flush();
  const ada = await arrive(server, "Ada");
  const { page } = ada;
  /** @type {(() => void)[] | undefined} */
  let held;
  let [isSlow, closes] = [false, 0];
  await page.routeWebSocket(/socket/, (client) => {
    client.onClose(() => (closes += 1));
    client.connectToServer().onMessage((data) => {
      // The text comes in a binary message, and all later messages wait behind it.
      if (isSlow && typeof data !== "string") held ??= [];
      if (held) held.push(() => client.send(data));
      else client.send(data);
      if (data.includes("phx_close")) isSlow = true;
    });
  });
  await page.reload();
  await ada.connected();
  const [notice, hint] = [page.getByText("You cannot write until"), page.getByText("You can go on writing")];
  const scroller = page.locator(".cm-scroller");
  await scroller.evaluate((it) => it.scrollTo(0, 3000));
  const line = editor(ada).getByText("Line 100", { exact: true });
  await line.click();
  const top = async () => (await line.boundingBox())?.y ?? Number.NaN;
  const before = await top();

  Y.applyUpdate(other.doc, corrections(2.1));
  await notice.waitFor();
  await eventually("the edition is on its way", () => held !== undefined);
  assert.equal(await hint.count(), 0);
  await ada.screenshot("editor-loading");
  assert.deepEqual(await violations(ada), []);
  // The first jump sends a heartbeat, and the second one would be too long for its answer at other times.
  for (const ms of [15_000, 25_000]) await page.context().clock.fastForward(ms);
  for (const deliver of held ?? []) deliver();
  [isSlow, held] = [false, undefined];
  await Promise.all([ada.connected(), hint.waitFor(), notice.waitFor({ state: "detached" })]);
  assert.equal(closes, 0);
  await page.evaluate(() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn))));
  await eventually("the line is where it was", async () => Math.abs((await top()) - before) < 10);
  assert.deepEqual(ada.faults, []);
});

test("a hidden tab reconnects, and saves its offline edits", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [EDITOR, file]);
  const ada = await arrive(server, "Ada");
  await ada.page.evaluate(() => Object.defineProperty(document, "visibilityState", { value: "hidden" }));
  await server.stop("SIGKILL");
  await ada.lost();
  await ada.page.keyboard.type("offline");
  await server.start();
  await ada.connected();
  assert.equal(stored(file), "offline");
});

test("right-to-left text runs from the right, and neither accents nor names paint over other lines", async (t) => {
  const server = await Server.start(t, [EDITOR, newFile()]);
  const stack = `e${"\u0301".repeat(23)}`;
  // Names are white, so they would not show on a light page.
  const ada = await arrive(server, "Ada", { viewport: NARROW, colorScheme: "dark" });
  const other = await Client.join(t, server);
  other.text.insert(0, "First line\nשלום עולם!\n\n\nLast line");
  await reads(ada, "שלום עולם!");
  await ada.page.getByLabel("Your name").focus();
  const lines = ada.page.locator(".cm-line");
  const directions = await lines.evaluateAll((all) => all.map((line) => getComputedStyle(line).direction));
  assert.deepEqual(directions.slice(0, 2), ["ltr", "rtl"]);

  const above = () => lines.nth(1).screenshot();
  const before = await above();
  other.text.insert(23, `${stack} `);
  const selection = [23, 23].map((index) => Y.createRelativePositionFromTypeIndex(other.text, index));
  for (const name of [stack, "﷽".repeat(24)]) {
    other.provider.awareness.setLocalState({ name, selection });
    await caret(ada, name).waitFor({ state: "attached" });
    assert.ok(before.equals(await above()), name);
    const width = await caret(ada, name).evaluate((it) => getComputedStyle(it, "::after").width);
    assert.ok(Number.parseFloat(width) < NARROW.width / 2, width);
    assert.equal(await ada.page.evaluate(() => document.documentElement.scrollWidth), NARROW.width);
  }
  await ada.screenshot("editor-scripts");
});

const NOTES = "Launch on Friday\n\nAda writes the post, and Bert fixes the login on phones.\nAsk three customers what they miss.\n\nCake at four.";

for (const [size, viewport] of Object.entries({ wide: { width: 880, height: 560 }, narrow: NARROW })) {
  for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
    test(`axe finds no fault, and nothing scrolls sideways: ${size}, ${colorScheme}`, async (t) => {
      const server = await Server.start(t, [EDITOR, newFile()]);
      const ada = await arrive(server, "Ada", { viewport, colorScheme });
      const check = async (/** @type {string} */ state) => {
        await ada.screenshot(`editor-${state}-${size}-${colorScheme}`);
        assert.deepEqual(await violations(ada), [], state);
        assert.equal(await ada.page.evaluate(() => document.documentElement.scrollWidth), viewport.width, state);
      };
      await check("empty");

      await ada.page.keyboard.insertText(NOTES);
      for (const [name, ...range] of /** @type {const} */ ([["Bert", 58, 73], ["Grace", 125, 125]])) {
        const other = await Client.join(t, server, name);
        await other.reads(NOTES);
        const selection = range.map((index) => Y.createRelativePositionFromTypeIndex(other.text, index));
        other.provider.awareness.setLocalStateField("selection", selection);
        await caret(ada, name).waitFor({ state: "attached" });
      }
      await ada.connected();
      await check("text");
      assert.deepEqual(ada.faults, []);
    });
  }
}

test("the page says so if its script fails to load", async (t) => {
  await checkLoadFailure(browser, (await Server.start(t, [EDITOR, newFile()])).url);
});
