// Compares what a client has received with the changes that the database has. It does no IO.

/**
 * @typedef {object} Change a committed transaction
 * @property {number} n the number of the transaction, which its message carries
 * @property {number} row
 * @property {number} version counts the changes of the row, from 1
 */

/**
 * Describes each message that was not committed, came twice or out of its row's order, or is missing. A gap excuses
 * missing changes only if it came between the row's messages before and after them.
 * @param {(number | "gap")[]} events what the client has received
 * @param {Change[]} changes all changes of the client's topic
 */
export function faultsOf(events, changes) {
  const committed = new Map(changes.map((change) => [change.n, change]));
  /** @type {Map<number, { version: number, gaps: number }>} the state at the last message of each row */
  const rows = new Map();
  const lastOf = (/** @type {number} */ row) => rows.get(row) ?? { version: 0, gaps: 0 };
  const faults = [];
  let gaps = 0;
  for (const event of events) {
    if (event === "gap") {
      gaps += 1;
      continue;
    }
    const change = committed.get(event);
    if (!change) {
      faults.push(`got transaction ${event}, which was not committed`);
      continue;
    }
    const { row, version } = change;
    const last = lastOf(row);
    const isRight = gaps > last.gaps ? version > last.version : version === last.version + 1;
    if (!isRight) faults.push(`got change ${version} of row ${row} after change ${last.version}`);
    if (version > last.version) rows.set(row, { version, gaps });
  }
  const missing = changes.filter(({ row, version }) => version > lastOf(row).version && gaps === lastOf(row).gaps);
  return [...faults, ...missing.map(({ row, version }) => `lacks change ${version} of row ${row}`)];
}
