// The connections of an application. Each transaction changes a row, records the change, and broadcasts its own number.

import { randomInt } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";

import { Session, sql } from "../../../kit/postgres.js";
import { eventually } from "../../../kit/wait.js";
import { SCHEMA } from "../cluster.js";

/**
 * @typedef {object} Transaction
 * @property {number} n
 * @property {number} row
 * @property {"open" | "committed" | "rolled back" | "unknown"} outcome what its writer was told
 * @property {number} [endedAt]
 */

const CONNECTIONS = 16;
export const TOPICS = 16;

/** So few that transactions often wait for each other. One more row belongs to the long transaction. */
const ROWS = 32;

const TABLES = `
  CREATE TABLE counters (id int PRIMARY KEY, version int NOT NULL);
  CREATE TABLE changes (n int PRIMARY KEY, "row" int NOT NULL, version int NOT NULL);
  INSERT INTO counters SELECT generate_series(0, ${ROWS}), 0`;

/** @param {number} row */
export const topicOf = (row) => `log:${row % TOPICS}`;

/** @param {Transaction} transaction */
const statementsOf = ({ n, row }) => `
  BEGIN;
  WITH changed AS (UPDATE counters SET version = version + 1 WHERE id = ${row} RETURNING *)
    INSERT INTO changes SELECT ${n}, id, version FROM changed;
  SELECT ${SCHEMA}.broadcast('${topicOf(row)}', 'said', '{"n": ${n}}');`;

export class Writers {
  /** @type {Transaction[]} the index is the number */
  transactions = [];
  #url;
  #sessions;
  /** @type {Session[]} */
  #others = [];

  /**
   * Creates the tables. The connections close when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {string} url
   */
  static async start(t, url) {
    await sql(url, TABLES);
    const writers = new Writers(url);
    t.after(() => {
      for (const session of [...writers.#sessions, ...writers.#others]) session.close();
    });
    return writers;
  }

  /** @param {string} url */
  constructor(url) {
    this.#url = url;
    this.#sessions = Array.from({ length: CONNECTIONS }, () => new Session(url));
  }

  /**
   * Runs `count` transactions, and rolls back every tenth.
   * @param {number} count
   * @param {number} duration spreads them over this many milliseconds; 0 is as fast as possible
   * @param {() => Promise<unknown>} fault begins after half of them
   */
  async run(count, duration, fault) {
    const since = performance.now();
    let begun = 0;
    let reachHalf = () => {};
    const half = new Promise((resolve) => {
      reachHalf = () => resolve(undefined);
    });
    const writing = this.#sessions.map(async (session) => {
      while (begun < count) {
        begun += 1;
        if (begun > count / 2) reachHalf();
        // All connections wake at the same time, so that their transactions overlap at a low rate too.
        const due = since + (duration * Math.ceil(begun / CONNECTIONS) * CONNECTIONS) / count;
        if (due > performance.now()) await pause(due - performance.now());
        await this.#write(session);
      }
    });
    await Promise.all([...writing, half.then(fault)]);
  }

  /** Begins a transaction on another connection, and leaves it open after its broadcast. */
  async open(row = ROWS) {
    const transaction = this.#add(row);
    const session = new Session(this.#url);
    this.#others.push(session);
    await session.sql(statementsOf(transaction));
    const commit = async () => {
      await session.sql("COMMIT");
      session.close();
      Object.assign(transaction, { outcome: "committed", endedAt: performance.now() });
    };
    return { n: transaction.n, commit };
  }

  /** @param {Transaction["outcome"]} outcome */
  withOutcome(outcome) {
    return this.transactions.filter((transaction) => transaction.outcome === outcome);
  }

  /** What the database has committed. @returns {Promise<import("./ledger.js").Change[]>} */
  async changes() {
    return JSON.parse(await sql(this.#url, "SELECT json_agg(changes) FROM changes"));
  }

  /** @param {number} row */
  #add(row) {
    /** @type {Transaction} */
    const transaction = { n: this.transactions.length, row, outcome: "open" };
    this.transactions.push(transaction);
    return transaction;
  }

  /** @param {Session} session */
  async #write(session) {
    const transaction = this.#add(randomInt(ROWS));
    const [end, outcome] = transaction.n % 10 === 9 ? ["ROLLBACK", "rolled back"] : ["COMMIT", "committed"];
    try {
      await session.sql(`${statementsOf(transaction)} ${end};`);
      Object.assign(transaction, { outcome, endedAt: performance.now() });
    } catch (error) {
      // Only a lost connection may fail a transaction.
      if (!/connection/.test(`${error}`)) throw error;
      transaction.outcome = "unknown";
      await eventually("PostgreSQL answers again", () => session.sql("SELECT 1"));
    }
  }
}
