// Tests the example `dashboard`: its pages stay equal to the table while rows change, and while servers come and go.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { Broker } from "../kit/brokers.js";
import { chromiumForFile } from "../kit/chromium.js";
import { skipWithout } from "../kit/installed.js";
import { Session, skipWithoutPostgres } from "../kit/postgres.js";
import { FaultyProxy } from "../kit/proxy.js";
import { Character, NARROW, violations } from "./character.js";
import { Server } from "./server.js";

const DASHBOARD =
  process.env.DASHBOARD_EXAMPLE ?? fileURLToPath(new URL("../../target/debug/dashboard", import.meta.url));
const DIRECT = { skip: skipWithoutPostgres, timeout: 120_000 };
const POOLED = { ...DIRECT, skip: DIRECT.skip || skipWithout("pgbouncer") };

/** More changes than the history keeps. The first one is lost, and no later one repairs it. */
const BEYOND_HISTORY = `
  DELETE FROM dashboard.orders WHERE id = (SELECT min(id) FROM dashboard.orders);
  INSERT INTO dashboard.orders SELECT -id, 'Many', 1 FROM generate_series(1, 110) id;
  DELETE FROM dashboard.orders WHERE id < 0`;

const browser = await chromiumForFile();

/** Starts two nodes at once on an empty database. */
async function start(t, name = "postgres") {
  const database = await Broker.start(t, name);
  const nodes = await Promise.all([0, 1].map(() => Server.start(t, [DASHBOARD, "--postgres", database.url])));
  return { database, nodes };
}

/** A page behind a relay. It records what the server sends, and can delay snapshots and changes. */
class Tab extends EventEmitter {
  /** The kinds of the messages so far: `changed`, `snapshot`, `error`, or the state of the history. */
  received = [];
  /** For each kind that is delayed, the functions that deliver its messages. */
  held = {};

  static async open(t, node, held = {}) {
    const tab = Object.assign(new Tab(), { held, relay: await FaultyProxy.start(node.url, t) });
    tab.page = await browser.newPage({ viewport: NARROW, reducedMotion: "reduce" });
    tab.user = new Character(tab.page);
    await tab.page.routeWebSocket(/socket/, (client) => {
      client.connectToServer().onMessage((text) => tab.#handleMessage(text, () => client.send(text)));
    });
    await tab.page.goto(`http://${tab.relay.address}`);
    return tab;
  }

  #handleMessage(text, deliver) {
    const [, , , event, { state, status, response }] = JSON.parse(text);
    const kind = response?.orders ? "snapshot" : (state ?? status ?? event);
    if (this.held[kind]) this.held[kind].push(deliver);
    else deliver();
    this.received.push(kind);
    this.emit("message");
  }

  count(kind) {
    return this.received.filter((other) => other === kind).length;
  }

  async receives(kind, count = 1) {
    while (this.count(kind) < count) await once(this, "message");
  }

  release(kind) {
    for (const deliver of this.held[kind]) deliver();
    delete this.held[kind];
  }

  async isAwayDuring(action) {
    this.relay.refuse();
    await this.user.lost();
    await action();
    this.relay.restore();
  }
}

/** Inserts a last row, waits until the pages show it, and compares them with the table. */
async function assertEqual(database, ...tabs) {
  const last = await database.sql(
    "INSERT INTO dashboard.orders (customer, total) VALUES (gen_random_uuid(), 1) RETURNING customer",
  );
  const table = await database.sql("SELECT id, customer, state, '$' || total FROM dashboard.orders ORDER BY id DESC");
  for (const { page, user } of tabs) {
    await page.getByText(last).waitFor();
    await user.connected();
    const read = (rows) => rows.map(({ cells }) => Array.from(cells, (cell) => cell.textContent).join("|"));
    assert.deepEqual(await page.locator("tbody tr").evaluateAll(read), table.split("\n"));
    assert.deepEqual(user.faults, []);
  }
}

/** Changes one row. Writers compete for the newest rows, and leave older ones alone, so a lost change stays visible. */
function randomTransaction() {
  const pick = (choices) => choices[Math.floor(Math.random() * choices.length)];
  const where = `WHERE id = (SELECT id FROM dashboard.orders ORDER BY id DESC OFFSET ${pick([0, 1, 2])} LIMIT 1)`;
  const insert = "INSERT INTO dashboard.orders (customer, total) VALUES (md5(random()::text), random() * 900)";
  const change = pick([
    insert,
    insert,
    `UPDATE dashboard.orders SET total = random() * 900 ${where}`,
    `UPDATE dashboard.orders SET state = '${pick(["paid", "shipped"])}' ${where}`,
    `UPDATE dashboard.orders SET id = DEFAULT ${where}`,
    `DELETE FROM dashboard.orders ${where}`,
  ]);
  return `BEGIN; ${change}; SELECT pg_sleep(random() / 10); ${pick(["COMMIT", "COMMIT", "COMMIT", "ROLLBACK"])}`;
}

/** Three connections each run at least six random transactions, and go on until `action` has ended. */
async function withChanges(database, action = async () => {}) {
  let isDone = false;
  const write = async (session) => {
    for (let count = 0; count < 6 || !isDone; count++) await session.sql(randomTransaction());
  };
  const sessions = [0, 1, 2].map(() => new Session(database.url));
  const done = action().finally(() => {
    isDone = true;
  });
  await Promise.all([done, ...sessions.map(write)]).finally(() => sessions.map((session) => session.close()));
}

async function openDuringChanges(t, database, nodes) {
  const tabs = [];
  await withChanges(database, async () => {
    for (const node of nodes) {
      tabs.push(await Tab.open(t, node));
      await tabs.at(-1).user.connected();
    }
  });
  await assertEqual(database, ...tabs);
  return tabs;
}

test("a page recovers a short absence from the history, and loads a snapshot after a long one", DIRECT, async (t) => {
  const { database, nodes } = await start(t);
  const [away, present] = await openDuringChanges(t, database, nodes);
  away.relay.target = nodes[1].url;
  await away.isAwayDuring(() => withChanges(database));
  await assertEqual(database, away, present);
  assert.deepEqual([away.count("recovered"), away.count("snapshot")], [1, 1]);

  await away.isAwayDuring(async () => {
    await database.sql(BEYOND_HISTORY);
    await assertEqual(database, present);
  });
  await withChanges(database, () => away.user.connected());
  await assertEqual(database, away, present);
  assert.deepEqual([away.count("gap"), away.count("snapshot")], [1, 2]);
});

test("pages stay equal when a node is killed, and when PostgreSQL restarts or crashes", DIRECT, async (t) => {
  const { database, nodes } = await start(t);
  const tabs = await openDuringChanges(t, database, nodes);
  await withChanges(database, async () => {
    await nodes[0].stop("SIGKILL");
    await tabs[0].user.lost();
    await nodes[0].start();
    await tabs[0].user.connected();
  });
  await assertEqual(database, ...tabs);

  await withChanges(database);
  await database.restart();
  await withChanges(database);
  await assertEqual(database, ...tabs);

  await withChanges(database);
  await database.kill();
  const late = await Tab.open(t, nodes[1]);
  await late.receives("error");
  await database.start();
  await withChanges(database);
  await assertEqual(database, ...tabs, late);
});

test("changes may overtake a snapshot, or arrive after one that has them; through PgBouncer", POOLED, async (t) => {
  const { database, nodes } = await start(t, "pgbouncer");
  const overtaken = await Tab.open(t, nodes[0], { snapshot: [] });
  const lagging = await Tab.open(t, nodes[1], { new: [], changed: [] });
  await Promise.all([overtaken.receives("snapshot"), lagging.receives("new")]);
  await database.sql(`
    UPDATE dashboard.orders SET total = 5 WHERE id = 1;
    TRUNCATE dashboard.orders;
    INSERT INTO dashboard.orders VALUES (101, 'Deleted', 1), (102, 'Moved', 2);
    UPDATE dashboard.orders SET state = 'paid';
    DELETE FROM dashboard.orders WHERE id = 101;
    UPDATE dashboard.orders SET id = 103`);
  await overtaken.receives("changed", 8);
  overtaken.release("snapshot");
  lagging.release("new");
  await lagging.page.getByText("Moved").waitFor();
  lagging.release("changed");
  await assertEqual(database, overtaken, lagging);
});

test("a page ignores a snapshot from before a gap, and replaces one that was lost", DIRECT, async (t) => {
  const { database, nodes } = await start(t);
  const tab = await Tab.open(t, nodes[0], { snapshot: [] });
  await tab.receives("snapshot");
  await tab.isAwayDuring(() => tab.held.snapshot.pop());
  await tab.receives("snapshot", 2);

  // The nodes lose their log, and report a gap on the open connection. If the reset deadlocks with a node's query, that
  // query must be the one to fail.
  await database.sql(`
    SET deadlock_timeout = '1min';
    BEGIN; DELETE FROM dashboard.orders WHERE id = 1; SELECT wingbeat.reset(); COMMIT`);
  await tab.receives("gap");
  await tab.receives("snapshot", 3);
  tab.held.snapshot.reverse();
  tab.release("snapshot");
  await assertEqual(database, tab);
});

test("the page's commands work, text stays text, and axe finds no fault", DIRECT, async (t) => {
  const { database, nodes } = await start(t);
  const tab = await Tab.open(t, nodes[0]);
  const { page, user } = tab;
  const check = async (name, viewport, colorScheme) => {
    await Promise.all([page.setViewportSize(viewport), page.emulateMedia({ colorScheme })]);
    await user.screenshot(`dashboard-${name}`);
    assert.deepEqual(await violations(user), [], name);
    const overflows = (all) => all.some((one) => one.scrollWidth > one.clientWidth);
    assert.equal(await page.locator("html, #orders").evaluateAll(overflows), false, name);
  };
  await database.sql(await page.locator("pre").textContent());
  await page.getByRole("row", { name: "Barbara Liskov paid" }).waitFor();
  assert.deepEqual(await page.locator("dd").allTextContents(), ["4", "1", "$254.40"]);
  await check("wide", { width: 880, height: 600 }, "light");

  await database.sql("UPDATE dashboard.orders SET customer = '<img src=x> & \"Zoë\" ' || repeat('W', 60) WHERE id = 1");
  await assertEqual(database, tab);
  await check("narrow", NARROW, "dark");

  await database.sql("TRUNCATE dashboard.orders");
  await page.getByText("The table is empty.").waitFor();
  await page.reload();
  await page.getByText("The table is empty.").waitFor();
  await check("empty", NARROW, "light");
});
