// Tests the example `dashboard`: its pages stay equal to the table while rows change, and while servers come and go.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { EventEmitter, once } from "node:events";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { Broker } from "../../kit/brokers.js";
import { chromiumForFile } from "../../kit/chromium.js";
import { skipWithout } from "../../kit/installed.js";
import { Session, skipWithoutPostgres } from "../../kit/postgres.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { checkUserText } from "../../kit/text.js";
import { eventually } from "../../kit/wait.js";
import { Character, NARROW, violations } from "./character.js";
import { checkLoadFailure } from "./examples.js";
import { Server } from "./server.js";

const DASHBOARD =
  process.env.DASHBOARD_EXAMPLE ?? fileURLToPath(new URL("../../../target/debug/dashboard", import.meta.url));
const DIRECT = { skip: skipWithoutPostgres, timeout: 120_000 };
const POOLED = { ...DIRECT, skip: DIRECT.skip || skipWithout("pgbouncer") };

/** The triggers of an earlier version of the example, which sent each row. */
const ROW_TRIGGERS = `
  DROP FUNCTION dashboard.announce_change CASCADE;
  CREATE FUNCTION dashboard.broadcast_change() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    PERFORM wingbeat.broadcast('orders', 'changed', json_build_object('operation', TG_OP, 'old_id', OLD.id, 'order', NEW));
    RETURN NULL;
  END $$;
  CREATE TRIGGER changed AFTER INSERT OR UPDATE OR DELETE ON dashboard.orders
    FOR EACH ROW EXECUTE FUNCTION dashboard.broadcast_change();
  CREATE TRIGGER truncated AFTER TRUNCATE ON dashboard.orders EXECUTE FUNCTION dashboard.broadcast_change()`;

const insertMany = (count) => `INSERT INTO dashboard.orders (customer, total) SELECT n, n % 900 FROM generate_series(1, ${count}) n`;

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

  /** By default, the page never loads without a reason, because that would hide a lost change. */
  static async open(t, node, held = {}, checkMs = 1e9) {
    const tab = Object.assign(new Tab(), { held, relay: await FaultyProxy.start(node.url, t) });
    tab.page = await browser.newPage({ viewport: NARROW, reducedMotion: "reduce" });
    tab.user = new Character(tab.page);
    await tab.page.routeWebSocket(/socket/, (client) => {
      client.connectToServer().onMessage((text) => tab.#handleMessage(text, () => client.send(text)));
    });
    await tab.page.route("**/orders.js", async (route) => {
      const response = await route.fetch();
      await route.fulfill({ response, body: (await response.text()).replace("CHECK_MS = 15_000", `CHECK_MS = ${checkMs}`) });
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

/** Waits until the pages show the totals and the newest rows of the table. It changes nothing, which could hide a lost change. */
async function assertEqual(database, ...tabs) {
  const totals = await database.sql(`
    SELECT count(*), count(*) FILTER (WHERE state = 'new'), '$' || coalesce(sum(total), 0.00) FROM dashboard.orders`);
  const rows = await database.sql("SELECT id, customer, state, '$' || total FROM dashboard.orders ORDER BY id DESC LIMIT 100");
  const read = (all) => all.map((one) => Array.from(one.querySelectorAll("dd, td"), (cell) => cell.textContent).join("|"));
  for (const { page, user } of tabs) {
    await eventually("the page is equal to the table", async () => {
      const [shownTotals, ...shownRows] = await page.locator("dl, tbody tr").evaluateAll(read);
      assert.deepEqual([shownTotals.replaceAll(",", ""), shownRows.join("\n")], [totals, rows]);
      return true;
    });
    await user.connected();
    assert.deepEqual(user.faults, []);
  }
}

/** Changes one row. Writers compete for the newest rows. */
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

test("a page that was away loads what it has missed, also from another node", DIRECT, async (t) => {
  const { database, nodes } = await start(t);
  const [away, present] = await openDuringChanges(t, database, nodes);
  away.relay.target = nodes[1].url;
  await away.isAwayDuring(() => withChanges(database));
  await assertEqual(database, away, present);
});

test("a page shows 100 rows of a large table, and a bulk change is one message, also in an older database", DIRECT, async (t) => {
  const { database, nodes } = await start(t);
  await Promise.all(nodes.map((node) => node.stop("SIGKILL")));
  await database.sql(ROW_TRIGGERS);
  await Promise.all(nodes.map((node) => node.start()));
  const tabs = [await Tab.open(t, nodes[0]), await Tab.open(t, nodes[1])];
  await assertEqual(database, ...tabs);
  const changes = [
    insertMany(20_000),
    "UPDATE dashboard.orders SET state = 'paid' WHERE id % 2 = 0",
    // Older rows take the places of deleted ones.
    "DELETE FROM dashboard.orders WHERE id > 19950",
    // Only the totals show this one.
    "UPDATE dashboard.orders SET total = 1 WHERE id = 1",
    "DO $$ BEGIN FOR n IN 1..500 LOOP DELETE FROM dashboard.orders WHERE id = n; END LOOP; END $$",
    `BEGIN; SAVEPOINT start; ${insertMany(1)}; ROLLBACK TO start; ${insertMany(2)}; COMMIT`,
    "TRUNCATE dashboard.orders",
  ];
  // One connection runs them all, because the trigger must not remember an earlier transaction.
  const session = new Session(database.url);
  t.after(() => session.close());
  for (const change of changes) {
    await session.sql(change);
    await assertEqual(database, ...tabs);
    if (change !== changes[0]) continue;
    await tabs[0].page.getByText("These are the newest 100 orders.").waitFor();
    await tabs[0].user.screenshot("dashboard-large");
  }
  for (const tab of tabs) assert.equal(tab.count("changed"), changes.length);
});

test("all pages of a node share a query, but none gets one that began before it asked", DIRECT, async (t) => {
  const { database, nodes } = await start(t);
  // A query of this view reads the table, and then waits for a lock. Its `total` tells it apart from other queries.
  await database.sql(`
    ALTER TABLE dashboard.orders RENAME TO stored;
    CREATE FUNCTION gate() RETURNS numeric LANGUAGE sql AS 'SELECT pg_advisory_xact_lock_shared(7); SELECT pg_backend_pid()';
    CREATE VIEW dashboard.orders AS SELECT id, customer, gate() AS total, state FROM dashboard.stored`);
  const tab = await Tab.open(t, nodes[0]);
  await tab.user.connected();
  const crowd = await tab.page.evaluateHandle(async () => {
    const { Socket } = await import("/wingbeat.js");
    const join = async () => {
      const socket = new Socket("/socket", { timeout: 60_000 });
      socket.connect();
      const channel = socket.channel("orders");
      await channel.join().answer();
      return channel;
    };
    return Promise.all(Array.from({ length: 30 }, join));
  });
  const load = (channels) => Promise.all(channels.map((channel) => channel.push("load").answer()));

  const session = new Session(database.url);
  t.after(() => session.close());
  await session.sql("SELECT pg_advisory_lock(7); DELETE FROM dashboard.stored WHERE id = 1");
  const waiting = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 7 AND NOT granted";
  await eventually("the page's query waits", async () => (await session.sql(waiting)) === "1");
  await session.sql("DELETE FROM dashboard.stored WHERE id = 2");
  const began = performance.now();
  const loading = crowd.evaluate(load);
  // The answer to a ping shows that the server has read the request before it.
  await crowd.evaluate((channels) => Promise.all(channels.map(({ socket }) => new Promise((pong) => socket.ping(pong)))));
  await session.sql("SELECT pg_advisory_unlock(7)");
  const snapshots = await loading;
  assert.deepEqual(snapshots.map(({ count }) => count), Array(30).fill(1));
  const queries = new Set(snapshots.map(({ sum }) => sum)).size;
  assert.ok(queries < 10 && queries <= 1 + (performance.now() - began) / 500, `${queries} queries`);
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
  await late.page.getByRole("status").getByText("Cannot load the orders. Trying again").waitFor();
  await late.user.screenshot("dashboard-failed");
  await database.start();
  await withChanges(database);
  await assertEqual(database, ...tabs, late);
});

test("an open page says when its node cannot reach PostgreSQL", DIRECT, async (t) => {
  const database = await Broker.start(t, "postgres");
  const relay = await FaultyProxy.start(database.url, t);
  const node = await Server.start(t, [DASHBOARD, "--postgres", relay.reroute(database.url)]);
  const tab = await Tab.open(t, node, {}, 500);
  await tab.receives("snapshot", 3);
  relay.refuse();
  await database.sql(insertMany(1));
  await tab.page.getByRole("status").getByText("Cannot load the orders. Trying again").waitFor();
  relay.restore();
  await assertEqual(database, tab);
});

test("a page loads again if changes overtake its snapshot; through PgBouncer", POOLED, async (t) => {
  const { database, nodes } = await start(t, "pgbouncer");
  const tab = await Tab.open(t, nodes[0], { snapshot: [] });
  await tab.receives("snapshot");
  for (const id of [1, 2]) await database.sql(`UPDATE dashboard.orders SET total = 5 WHERE id = ${id}`);
  await tab.receives("changed", 2);
  tab.release("snapshot");
  await assertEqual(database, tab);
  assert.equal(tab.count("snapshot"), 2);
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
  const deliverOld = tab.held.snapshot.shift();
  tab.release("snapshot");
  await assertEqual(database, tab);

  // The page's next request shows that it has read the old snapshot. The answer is held, because it would repair the page.
  tab.held.snapshot = [];
  deliverOld();
  const count = tab.count("snapshot");
  await database.sql(insertMany(1));
  await tab.receives("snapshot", count + 1);
  assert.equal(await tab.page.getByText("Grace Hopper").count(), 0);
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
  await database.sql("UPDATE dashboard.orders SET id = 2147483647, total = 99999999.99, state = 'shipped' WHERE id = 2");
  await page.getByRole("cell", { name: "$99,999,999.99" }).waitFor();
  await check("narrow", NARROW, "dark");
  const rename = (text) => database.sql(`UPDATE dashboard.orders SET customer = '${text}' WHERE id = 3`);
  await checkUserText(page, rename, { maxLength: 100 });

  await database.sql("TRUNCATE dashboard.orders");
  await page.getByText("The table is empty.").waitFor();
  await page.reload();
  await page.getByText("The table is empty.").waitFor();
  await check("empty", NARROW, "light");
});

test("a wrong database name gives one line that names it", DIRECT, async (t) => {
  const url = Object.assign(new URL((await Broker.start(t, "postgres")).url), { pathname: "/misspelled" });
  const { status, stderr } = spawnSync(DASHBOARD, ["--postgres", url.href], { encoding: "utf8" });
  assert.match(stderr, /^cannot start the dashboard: .*database "misspelled" does not exist\n$/);
  assert.equal(status, 1);
});

test("the page says so if its script fails to load", DIRECT, async (t) => {
  await checkLoadFailure(browser, (await start(t)).nodes[0].url);
});
