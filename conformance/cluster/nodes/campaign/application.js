// An application that sends messages of a campaign from its transactions, with `wingbeat.broadcast`.

import { Session, sql } from "../../../kit/postgres.js";
import { eventually } from "../../../kit/wait.js";
import { SCHEMA } from "../cluster.js";

/** @typedef {import("./ledger.js").Message} Message */

export class Application {
  #session;
  /** @type {Message[]} */
  #committed = [];

  /** @param {import("node:test").TestContext} t @param {string} url */
  static async start(t, url) {
    const application = new Application(url);
    t.after(() => application.#session.close());
    await sql(url, "CREATE TABLE sent (n int PRIMARY KEY)");
    return application;
  }

  /** @param {string} url */
  constructor(url) {
    this.#session = new Session(url);
  }

  /** Sends a message, and notes in it whether its commit was confirmed. @param {Message} message */
  async say(message) {
    const broadcast = `SELECT ${SCHEMA}.broadcast('${message.topic}', 'said', '{"n": ${message.n}}')`;
    try {
      await this.#session.sql(`BEGIN; INSERT INTO sent VALUES (${message.n}); ${broadcast}; COMMIT`);
      message.isConfirmed = true;
      this.#committed.push(message);
    } catch {
      message.isConfirmed = false;
    }
  }

  /** A failover can lose a whole transaction before any node has seen it. Its message then counts as failed. */
  async noteLostCommits() {
    const committed = this.#committed.splice(0);
    const query = () => sql(this.#session.url, "SELECT to_json(ARRAY(TABLE sent))");
    const kept = new Set(JSON.parse(await eventually("the primary answers", query)));
    for (const message of committed) message.isConfirmed = kept.has(message.n);
  }
}
