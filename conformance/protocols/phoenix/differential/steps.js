// The steps of a run: calls of the application, and events of the network and the server.

import { ROWS } from "./exceptions.js";

/** @typedef {import("./run.js").Run} Run */
/** @typedef {import("./run.js").Room} Room */
/** @typedef {{name: string, weight: number, when?: (run: Run) => boolean, act: (run: Run) => void}} Step */

const TOPICS = ["a", "b"];
/** The callbacks from which the application may call the client. */
const CALLBACKS = ["onOpen", "onClose", "onError", "onMessage", "said", "joinReply", "pushReply", "channelError", "channelClose"];

const isOpen = (/** @type {Run} */ run) => run.connection?.readyState === 1;
const isLive = (/** @type {Run} */ run) => run.connection?.readyState <= 1;
const unused = (/** @type {Run} */ run) => run.rooms.filter(({ isUsed }) => !isUsed);
/** The rooms that have joined. Old ones are left out, because most of them are closed. */
const used = (/** @type {Run} */ run) => run.rooms.filter(({ isUsed }) => isUsed).slice(-3);
/** Whether the run avoids ending this room's channel now. */
const waits = (/** @type {Run} */ run, /** @type {Room} */ { channel, pushes }) =>
  run.excepts(ROWS.waitingPushes) && (channel.isJoining() || channel.isLeaving()) && pushes.size > 0;
const noneWaits = (/** @type {Run} */ run) => !run.rooms.some((room) => waits(run, room));

/** @type {Step[]} */
const SOCKET_CALLS = [
  {
    name: "connect",
    weight: 8,
    when: (run) => !run.wantsConnection || isLive(run) || !run.excepts(ROWS.connect),
    act(run) {
      run.wantsConnection = true;
      run.socket.connect();
    },
  },
  { name: "disconnect", weight: 1, when: noneWaits, act: disconnect },
  {
    name: "disconnect and connect",
    weight: 1,
    when: noneWaits,
    act(run) {
      disconnect(run);
      run.wantsConnection = true;
      run.socket.connect();
    },
  },
  {
    name: "replaceTransport",
    weight: 1,
    when: (run) => run.wantsConnection && (isLive(run) || run.connection.joins.length === 0 || !run.excepts(ROWS.replaceTransport)),
    act(run) {
      run.connection.isGivenUp = true;
      run.socket.replaceTransport(run.transport);
      if (run.wantsConnection && run.excepts(ROWS.replaceTransport)) run.socket.connect();
    },
  },
  { name: "ping", weight: 1, act: (run) => run.record(run.socket.ping((/** @type {number} */ ms) => run.hear("pong", ms))) },
];

/** @type {Step[]} */
const CHANNEL_CALLS = [
  { name: "channel", weight: 3, when: (run) => unused(run).length < 2, act: addRoom },
  { name: "join", weight: 3, when: (run) => unused(run).length > 0, act: (run) => join(run, run.pick(unused(run))) },
  { name: "push", weight: 8, when: (run) => used(run).length > 0, act: (run) => push(run, run.pick(used(run))) },
  { name: "leave", weight: 1, when: (run) => run.rooms.length > 0, act: (run) => leave(run, run.pick(run.rooms.slice(-3))) },
];

/** What the application does, by itself or in a callback. */
const CALLS = [...SOCKET_CALLS, ...CHANNEL_CALLS];

/** @type {Step[]} */
export const STEPS = [
  ...CALLS,
  { name: "plan a reaction", weight: 3, act: planReaction },
  { name: "wait", weight: 10, act: (run) => run.clock.advance(run.below(run.pick([200, 2000, 9000])), () => run.settle()) },
  { name: "open", weight: 15, when: (run) => run.connection?.readyState === 0, act: open },
  {
    name: "lose the connection",
    weight: 2,
    when: isLive,
    act: (run) => run.connection.end(run.pick([{ code: 1000 }, { code: 1006 }, undefined]), !isOpen(run) || run.below(2) === 0),
  },
  { name: "reply", weight: 25, when: (run) => isOpen(run) && run.connection.unanswered.length > 0, act: reply },
  { name: "event", weight: 8, when: isOpen, act: sendEvent },
  { name: "presence", weight: 6, when: isOpen, act: sendPresence },
  { name: "bad frame", weight: 1, when: (run) => isOpen(run) && !run.excepts(ROWS.badFrame), act: (run) => run.connection.say(42) },
];

/** @param {Run} run */
function planReaction(run) {
  const kind = run.pick(CALLBACKS);
  // npm phoenix rejoins after the application's `onOpen`, even if that has disconnected.
  run.reactions.set(kind, () => run.take(kind === "onOpen" && run.excepts(ROWS.offlineJoin) ? CHANNEL_CALLS : CALLS));
}

/** @param {Run} run */
function disconnect(run) {
  run.wantsConnection = false;
  if (run.connection) run.connection.isGivenUp = true;
  const done = run.excepts(ROWS.ownClose) ? undefined : () => run.record("disconnected");
  run.socket.disconnect(done, ...run.pick([[], [3000, "bye"]]));
}

/** @param {Run} run */
function addRoom(run) {
  const topic = run.pick(TOPICS);
  const name = `${topic}${run.rooms.length}`;
  const values = run.excepts(ROWS.sharedJoin) ? { name, step: run.trace.length } : {};
  const params = run.pick([values, () => (run.excepts(ROWS.offlineJoin) ? values : { now: run.clock.now })]);
  const channel = run.wrap(run.socket.channel(topic, params));
  const presence = run.wrap(new run.client.Presence(channel));
  run.rooms.push({ name, channel, presence, isUsed: false, pushes: new Set() });
  run.record("params", channel.params(), run.socket.params(), run.socket.endPoint);

  /** @type {(kind: string) => (payload: unknown, ref: unknown, joinRef: unknown) => void} */
  const listener = (kind) => (payload, ref, joinRef) => run.hear(kind, name, payload, run.nameOf(ref), run.nameOf(joinRef));
  channel.on("said", listener("said"));
  const once = channel.on("said", () => {
    channel.off("said", once);
    run.record("once", name);
  });
  if (run.client.isReference && run.excepts(ROWS.closedJoin)) channel.onClose(() => channel.joinPush.cancelTimeout());
  if (run.client.isReference && run.excepts(ROWS.leave)) {
    // npm phoenix delivers the current message to a channel that an earlier callback for it has left.
    channel.onClose(() => Object.assign(channel, { isMember: () => false }));
  }
  if (!run.client.isReference && run.excepts(ROWS.lostReplies)) channel.member.join.outbox.unanswered = () => [];
  channel.onClose(listener("channelClose"));
  channel.onError((/** @type {unknown[]} */ ...items) => run.hear("channelError", name, items, run.socket.isConnected()));
  /** @type {(event: string | null, payload: unknown, ref: unknown, joinRef: unknown) => unknown} */
  channel.onMessage = (event, payload, ref, joinRef) => {
    const isHidden = run.excepts(ROWS.replyEvents) && (event === null || event.startsWith("chan_reply_"));
    if (!isHidden) run.record("channel.onMessage", name, event, payload, run.nameOf(ref), run.nameOf(joinRef));
    if (event === "presence_state" && run.excepts(ROWS.presenceState)) return structuredClone(payload);
    return event === "said" ? { seen: payload } : payload;
  };
  presence.onJoin((/** @type {unknown[]} */ ...items) => run.record("onJoin", name, items));
  presence.onLeave((/** @type {unknown[]} */ ...items) => run.record("onLeave", name, items));
  presence.onSync(() => run.record("onSync", name, presence.list()));
}

/** @param {Run} run @param {Room} room */
function join(run, room) {
  const { name, channel } = room;
  const rivals = run.rooms.filter((other) => other !== room && other.channel.topic === channel.topic);
  if (rivals.some((rival) => waits(run, rival))) return;
  room.isUsed = true;
  run.withoutReactions(() => {
    for (const rival of rivals) if (rival.channel.isErrored() && run.excepts(ROWS.rival)) leave(run, rival);
    // Different timeouts keep two timers from ending in the same millisecond.
    const joining = channel.join(2500 + run.rooms.indexOf(room) * 13);
    for (const status of ["ok", "error", "timeout"]) {
      joining.receive(status, (/** @type {unknown} */ response) => run.hear("joinReply", name, status, response));
    }
  });
}

/** @param {Run} run @param {Room} room */
function push(run, { name, channel, pushes }) {
  const id = run.trace.length;
  const payload = run.pick([{ id }, [id], "text", undefined, ...(run.excepts(ROWS.falsyPayload) ? [true, 1] : [null, 0])]);
  const pushed = channel.push("say", payload, run.pick([undefined, 700 + run.below(5000)]));
  pushes.add(pushed);
  for (const status of ["ok", "error", "other", "timeout"]) {
    pushed.receive(status, (/** @type {unknown} */ response) => {
      pushes.delete(pushed);
      if (!(channel.isClosed() && run.excepts(ROWS.closedPushes))) run.hear("pushReply", name, id, status, response);
    });
  }
}

/** @param {Run} run @param {Room} room */
function leave(run, room) {
  const { name, channel, isUsed } = room;
  if (waits(run, room)) return;
  const isNeedless = !(run.socket.isConnected() && (channel.isJoined() || channel.isJoining()));
  if (isUsed && channel.isClosed() && run.excepts(ROWS.needlessLeave)) return;
  // A channel that leaves before its join is closed, and takes no further steps.
  if (!isUsed) run.rooms.splice(run.rooms.indexOf(room), 1);
  run.hidesLeave = isNeedless && run.excepts(ROWS.needlessLeave);
  const leaving = channel.leave();
  run.hidesLeave = false;
  leaving.receive("ok", () => run.record("left", name));
}

/** @param {Run} run */
function open(run) {
  const start = run.trace.length;
  // npm phoenix rejoins after the application's `onOpen`, which then sees other states.
  const rejoins = run.rooms.some(({ channel }) => channel.isErrored());
  if (rejoins && run.excepts(ROWS.offlineJoin)) run.withoutReactions(() => run.connection.open());
  else run.connection.open();
  if (run.excepts(ROWS.offlineJoin)) run.trace.push(...run.trace.splice(start).sort());
}

/** @param {Run} run */
function reply(run) {
  // The order of joins for different topics must not decide which one gets the reply.
  const frames = [...run.connection.unanswered].sort((a, b) => a[2].localeCompare(b[2]));
  run.connection.reply(run.pick(frames), run.pick(["ok", "ok", "ok", "ok", "error", "other"]));
}

/** Sends a broadcast, or an event for the current or an earlier join. @param {Run} run */
function sendEvent(run) {
  const topic = run.pick(TOPICS);
  const joins = run.connection.joins.filter((frame) => frame[2] === topic);
  const [joinRef = null] = run.pick([...joins.slice(-2), []]);
  const event = joinRef ? run.pick(["said", "said", "said", "phx_error", "phx_close"]) : "said";
  run.connection.say([joinRef, event === "said" ? null : joinRef, topic, event, { n: run.below(100) }]);
}

/** @param {Run} run */
function sendPresence(run) {
  const some = (/** @type {string[]} */ items) => items.filter(() => run.below(2) === 0);
  const entry = () => ({ metas: ["0", ...some(["1", "2"])].slice(-1 - run.below(2)).map((phx_ref) => ({ phx_ref })) });
  const presences = () => Object.fromEntries(some(["ann", "bob", "eve"]).map((key) => [key, entry()]));
  const topic = run.pick(TOPICS);
  const rooms = run.rooms.filter(({ channel, isUsed }) => channel.topic === topic && !(isUsed && channel.isClosed()));
  const isEarly = rooms.some(({ channel, presence }) => !channel.isJoined() || presence.inPendingSyncState());
  const [joinRef = null] = run.connection.joins.filter((frame) => frame[2] === topic).at(-1) ?? [];
  if (run.below(3) === 0 || (isEarly && run.excepts(ROWS.earlyDiffs))) {
    if (joinRef) run.connection.say([joinRef, null, topic, "presence_state", presences()]);
  } else run.connection.say([null, null, topic, "presence_diff", { joins: presences(), leaves: presences() }]);
}
