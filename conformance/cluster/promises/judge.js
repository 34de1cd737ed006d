// Decides whether a topic has kept its promises. The judge is a pure function of a record: what was sent to the topic,
// and what each client has seen. Each message carries a number `n` of its own. Times are in milliseconds.

/** @typedef {"plain" | "history" | "room"} Kind */

/**
 * @typedef {object} Sent a push, which the server broadcasts to the topic
 * @property {number} n
 * @property {string} sender the name of a client
 * @property {number} join how often the sender had joined; each join has a channel of its own
 * @property {number} at
 * @property {number} [confirmedAt] when the reply `ok` came; a plain topic does not reply
 * @property {number} [length] the length of the board in that reply
 * @property {string} [refusal] the reason in the reply `error`
 * @property {boolean} [mayBeLost] whether it was an unsaved change of a room whose node crashed
 */

/**
 * @typedef {{ type: "join", at: number, items?: number[] }
 *   | { type: "error" | "gap", at: number }
 *   | { type: "message", at: number, n: number, length?: number }
 *   | { type: "reply", at: number, n: number }} Seen
 */

/** @typedef {{ client: string, node: string, seen: Seen[] }} View all that one client has seen, in order */

/**
 * @typedef {object} Record taken when all clients are joined and no message is under way
 * @property {Kind} kind
 * @property {Sent[]} sent in the order of sending
 * @property {View[]} views
 * @property {number[]} [saved] the saved board of a room
 * @property {boolean} [allowsGaps] whether the history may have lost messages
 * @property {boolean} [allowsRefusals] whether the broker was away for longer than a history waits
 * @property {boolean} [isOneNode] whether the cluster has only one node
 * @property {number} [linkedAt] since when the broker has connected the nodes without a break
 */

/** @typedef {(record: Record) => Iterable<string>} Rule describes each violation */

/** The refusals which promise that a room has not run the call. */
const NOT_RUN = ["room unavailable", "room busy"];

/** @type {{ [kind in Kind]: Rule[] }} */
const RULES = {
  plain: [atMostOnce, orderOfEachSender, orderOnOneNode, plainDelivery],
  history: [atMostOnce, orderOfEachSender, orderOfTime, sameOrder, onceOrGap, noRefusal, noPushSkipped],
  room: [atMostOnce, orderOfEachSender, orderOfTime, everyChange, sameBoard, repliesAreTrue, noPushSkipped],
};

/** Returns a sentence for each broken promise. @param {Record} record */
export function judge(record) {
  return RULES[record.kind].flatMap((rule) => [...rule(record)]);
}

/** @type {Rule} */
function* atMostOnce(record) {
  const sent = byNumber(record);
  for (const { client, numbers } of runsOf(record)) {
    const had = new Set();
    for (const n of numbers) {
      if (!sent.has(n)) yield `${client} got ${n}, which nobody has sent`;
      if (had.has(n)) yield `${client} got ${n} twice, which ${sent.get(n)?.sender} has pushed once`;
      had.add(n);
    }
  }
}

/** @type {Rule} */
function* orderOfEachSender(record) {
  const sent = byNumber(record);
  for (const { client, numbers } of runsOf(record)) {
    const newest = new Map();
    for (const { n, sender, join } of numbers.flatMap((n) => sent.get(n) ?? [])) {
      const channel = `${sender} ${join}`;
      if (newest.get(channel) > n)
        yield `${client} got ${n} after ${newest.get(channel)}, but ${sender} has pushed ${n} first`;
      newest.set(channel, n);
    }
  }
}

/** A message that any client has received comes before all that are sent later. @type {Rule} */
function* orderOfTime(record) {
  const [sent, arrivals] = [byNumber(record), firstArrivals(record)];
  for (const { client, numbers } of runsOf(record)) {
    let newest = { n: 0, at: -Infinity };
    for (const message of numbers.flatMap((n) => sent.get(n) ?? [])) {
      const doneAt = Math.min(arrivals.get(message.n) ?? Infinity, message.confirmedAt ?? Infinity);
      if (doneAt < newest.at)
        yield `${client} got ${message.n} after ${newest.n}, which was sent only after ${message.n} had arrived`;
      if (message.at > newest.at) newest = message;
    }
  }
}

/** @type {Rule} */
function orderOnOneNode(record) {
  return record.isOneNode ? orderOfTime(record) : [];
}

/** @type {Rule} */
function* sameOrder(record) {
  const runs = runsOf(record);
  for (const [index, first] of runs.entries()) {
    const places = new Map(first.numbers.map((n, place) => [n, place]));
    for (const { client, numbers } of runs.slice(index + 1)) {
      const common = numbers.filter((n) => places.has(n));
      const at = common.findIndex((n, at) => Number(places.get(n)) < Number(places.get(common[at - 1] ?? n)));
      if (at >= 0)
        yield `${client} got ${common[at - 1]} before ${common[at]}, but ${first.client} got them the other way round`;
    }
  }
}

/**
 * A plain topic owes a message if its sender and its receiver have stayed joined, and the way was open.
 * @type {Rule}
 */
function* plainDelivery({ sent, views, linkedAt = -Infinity }) {
  const joins = new Map(views.map(({ client, node, seen }) => [client, { node, at: lastAt(seen, "join") }]));
  for (const { client, node, seen } of views) {
    const [had, joinedAt] = [new Set(numbersOf(seen)), lastAt(seen, "join")];
    for (const { n, sender, at } of sent) {
      const from = joins.get(sender);
      const isOwed = from && at > from.at && at > joinedAt && (from.node === node || at > linkedAt);
      if (isOwed && !had.has(n)) yield `${client} missed ${n} of ${sender}, although both stayed joined`;
    }
  }
}

/** A history owes each message that it has confirmed, or has given to any client. @type {Rule} */
function* onceOrGap(record) {
  const arrivals = firstArrivals(record);
  const stored = record.sent.filter(({ n, confirmedAt }) => confirmedAt !== undefined || arrivals.has(n));
  for (const { client, seen } of record.views) {
    const [had, gapAt] = [new Set(numbersOf(seen)), lastAt(seen, "gap")];
    if (gapAt > -Infinity && !record.allowsGaps)
      yield `${client} was told of a gap, but the history must have every message`;
    const since = Math.max(seen.find(({ type }) => type === "join")?.at ?? Infinity, gapAt);
    for (const { n, at } of stored)
      if (at > since && !had.has(n)) yield `${client} missed ${n}, and was told of no gap`;
  }
}

/** @type {Rule} */
function* noRefusal({ sent, allowsRefusals }) {
  for (const { n, sender, refusal } of sent)
    if (refusal && !allowsRefusals) yield `${n} of ${sender} was refused with "${refusal}"`;
}

/** After a snapshot, a member gets each change, and gets it before the reply to that change. @type {Rule} */
function* everyChange({ views }) {
  for (const { client, seen } of views) {
    /** @type {number[] | undefined} */
    let items;
    for (const event of seen) {
      if (event.type === "join") items = [...(event.items ?? [])];
      if (event.type === "reply" && items?.lastIndexOf(event.n) === -1)
        yield `${client} got the reply to ${event.n} before its broadcast`;
      if (event.type !== "message") continue;
      if (!items) yield `${client} got change ${event.length} before its first snapshot`;
      else if (items.push(event.n) !== event.length) {
        yield `${client} got change ${event.length} after change ${items.length - 1}, and no new snapshot`;
        items.length = event.length ?? 0;
      }
    }
  }
}

/** Each snapshot and its changes agree with the saved board, and the last ones are all of it. @type {Rule} */
function* sameBoard(record) {
  const { views, saved = [] } = record;
  const isWrong = contradicts(record);
  for (const { client, seen } of views) {
    const boards = split(seen, "join").map((run) =>
      run.flatMap((event) => (event.type === "join" ? (event.items ?? []) : numbersOf([event]))),
    );
    for (const items of boards) {
      const at = items.findIndex(isWrong);
      if (at >= 0)
        yield `${client} saw ${items[at]} as change ${at + 1}, but the saved board has ${saved[at] ?? "nothing"} there`;
    }
    const length = boards.at(-1)?.length;
    if (length !== saved.length) yield `${client} ends with ${length} changes, but the saved board has ${saved.length}`;
  }
}

/** @type {Rule} */
function* repliesAreTrue(record) {
  const { sent, saved = [] } = record;
  const isWrong = contradicts(record);
  for (const { n, length, refusal } of sent) {
    if (length && isWrong(n, length - 1))
      yield `${n} was confirmed as change ${length}, but the saved board has ${saved[length - 1] ?? "nothing"} there`;
    if (refusal && NOT_RUN.includes(refusal) && saved.includes(n))
      yield `${n} is on the saved board, but was refused with "${refusal}"`;
  }
}

/** A channel answers its pushes in order. So before a confirmed push, each one has an answer. @type {Rule} */
function* noPushSkipped({ sent }) {
  const unanswered = new Map();
  for (const { n, sender, join, confirmedAt, refusal } of sent) {
    const channel = `${sender} ${join}`;
    if (confirmedAt === undefined && refusal === undefined) unanswered.set(channel, n);
    if (confirmedAt === undefined || !unanswered.has(channel)) continue;
    yield `the channel of ${sender} confirmed ${n}, but skipped ${unanswered.get(channel)}`;
    unanswered.delete(channel);
  }
}

/** Returns a function that tells whether the saved board rules out a number at an index. @param {Record} record */
function contradicts(record) {
  const [sent, present] = [byNumber(record), new Set(record.saved)];
  return (/** @type {number} */ n, /** @type {number} */ index) =>
    record.saved?.[index] !== n && (present.has(n) || !sent.get(n)?.mayBeLost);
}

/**
 * The sequences that must be in order and without repeats. After a gap, a client loads its state again, so a new
 * sequence begins.
 * @param {Record} record
 */
function runsOf({ views, saved }) {
  const runs = views.flatMap(({ client, seen }) =>
    split(seen, "gap").map((run) => ({ client, numbers: numbersOf(run) })),
  );
  return saved ? [{ client: "the saved board", numbers: saved }, ...runs] : runs;
}

/** When each message first reached a client. @param {Record} record @returns {Map<number, number>} */
function firstArrivals({ views }) {
  const arrivals = new Map();
  for (const event of views.flatMap(({ seen }) => seen)) {
    if (event.type === "message") arrivals.set(event.n, Math.min(event.at, arrivals.get(event.n) ?? Infinity));
  }
  return arrivals;
}

/** Begins a new list at each event of this type. @param {Seen[]} seen @param {Seen["type"]} type */
function split(seen, type) {
  const starts = seen.flatMap((event, index) => (index === 0 || event.type === type ? [index] : []));
  return starts.map((start, index) => seen.slice(start, starts[index + 1]));
}

/** @param {Record} record */
const byNumber = ({ sent }) => new Map(sent.map((message) => [message.n, message]));

/** @param {Seen[]} seen */
const numbersOf = (seen) => seen.flatMap((event) => (event.type === "message" ? [event.n] : []));

/** @param {Seen[]} seen @param {Seen["type"]} type */
const lastAt = (seen, type) => seen.reduce((at, event) => (event.type === type ? event.at : at), -Infinity);
