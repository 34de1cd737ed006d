// The hooks of `wingbeat/react`, with React 18 and 19 in StrictMode, against the fake server.

// biome-ignore-all lint/correctness/noComponentHookFactories: the components depend on the version of React

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { FakeServer } from "../../../js/testing.js";
import { eventually } from "../../kit/wait.js";
import { LIBRARIES } from "./react.js";

globalThis.IS_REACT_ACT_ENVIRONMENT = true;

for (const [version, lib] of Object.entries(LIBRARIES)) describe(`React ${version}`, () => defineTests(lib));

function defineTests(lib) {
  const { act, createElement: h, Socket, SocketProvider, StrictMode, useEffect, useLayoutEffect, useState } = lib;
  const { useConnectionState, usePresence, useSendQueue, useSocket, useTopic } = lib;

  /** Runs an action and the microtasks that follow it. */
  const run = (action) =>
    act(async () => {
      await action();
      await new Promise(setImmediate);
    });

  /** Creates a page. The test fails if React or the client logs a warning that the test doesn't remove from `warnings`. */
  function openPage(t, { topics } = {}) {
    const server = new FakeServer({ history: ["board:*"] });
    const element = document.createElement("div");
    const root = lib.createRoot(element);
    const sockets = [];
    const warnings = [];
    for (const method of ["warn", "error"]) t.mock.method(console, method, (...words) => warnings.push(words.join(" ")));
    t.after(async () => {
      await run(() => root.unmount());
      assert.deepEqual(server.topics, []);
      assert.deepEqual(warnings, []);
    });
    const render = (children, user = "ann") => {
      const createSocket = () => {
        sockets.push(new Socket("ws://fake/socket", server.socketOptions({ sub: user, topics })));
        return sockets.at(-1);
      };
      return run(() => root.render(h(StrictMode, null, h(SocketProvider, { user, createSocket }, ...[children].flat()))));
    };
    const whileOffline = async (action) => {
      await run(() => server.disconnect());
      await run(action);
      await run(async () => {
        server.reconnect();
        await eventually("the client reconnects", () => sockets.at(-1).isConnected());
      });
    };
    const note = (topic, n) => run(() => server.broadcast(topic, "note", { n }));
    return { server, sockets, warnings, render, whileOffline, note, text: () => element.textContent };
  }

  /** Logs its loads and messages, and shows its error. */
  function Listener({ topic, log = [], ...options }) {
    const { error } = useTopic(topic, { ...options, onLoad: () => log.push("load"), on: { note: ({ n }) => log.push(n) } });
    return error?.reason ?? "";
  }

  function People({ topic, state, renders = [] }) {
    const { users } = usePresence(topic, { state });
    const text = users.map(({ id, metas }) => `${id}${metas[0].phx_state?.ticket ?? ""}`).sort().join();
    renders.push(`${topic} ${text}`);
    return text;
  }

  test("components share a topic, and the last one to unmount leaves it", async (t) => {
    const { server, sockets, render, note } = openPage(t);
    const [first, second] = [[], []];
    const one = h(Listener, { key: 1, topic: "board:1", log: first });
    const two = h(Listener, { key: 2, topic: "board:1", log: second, history: { last: 1 } });
    await render([one]);
    await note("board:1", 1);
    await note("board:1", 2);
    await render([one, two]);
    await note("board:1", 3);
    await render([two]);
    await note("board:1", 4);
    assert.deepEqual(first, ["load", 1, 2, 3]);
    assert.deepEqual(second, ["load", 2, 3, 4]);
    await render([]);
    assert.deepEqual(server.topics, []);
    assert.equal(sockets.length, 1);
  });

  test("onLoad runs after a gap, and after a rejoin that can't catch up", async (t) => {
    const { server, render, note, whileOffline } = openPage(t);
    const [board, live, optedOut] = [[], [], []];
    await render([
      h(Listener, { topic: "board:1", log: board }),
      h(Listener, { topic: "live:1", log: live }),
      h(Listener, { topic: "board:2", log: optedOut, history: false }),
    ]);
    await whileOffline(() => {
      for (const topic of ["board:1", "live:1", "board:2"]) server.broadcast(topic, "note", { n: 1 });
    });
    assert.deepEqual([board, live, optedOut], [["load", 1], ["load", "load"], ["load", "load"]]);
    await run(() => server.gap("board:1"));
    await note("board:1", 2);
    await whileOffline(() => server.gap("board:1"));
    assert.deepEqual(board, ["load", 1, "load", 2, "load"]);
  });

  test("a failed load is an error until a retry succeeds, and an unmount aborts a load", async (t) => {
    const { server, render, text, warnings } = openPage(t);
    const calls = [];
    const onLoad = (reason, signal) => new Promise((resolve, reject) => calls.push({ reason, signal, resolve, reject }));
    function Board() {
      const { error } = useTopic("board:1", { onLoad });
      return error && `${error.reason} ${error.cause.status}`;
    }
    await render(h(Board));
    await run(() => calls[0].reject({ status: 502 }));
    assert.equal(text(), "load_failed 502");
    await run(async () => (await eventually("the load runs again", () => calls[1])).resolve());
    assert.equal(text(), "");
    await run(() => server.gap("board:1"));
    await render([]);
    assert.deepEqual(calls.map(({ reason, signal }) => `${reason} ${signal.aborted}`), ["join false", "join false", "gap true"]);
    assert.match(warnings.pop(), /will run again/);
  });

  test("a gap is logged if the component has no onLoad", async (t) => {
    const { server, render, warnings } = openPage(t);
    await render(h(() => void useTopic("board:1", { on: { note() {} } })));
    await run(() => server.gap("board:1"));
    assert.match(warnings.pop(), /board:1/);
  });

  test("new handlers and equal options cause no join, and a message causes no render", async (t) => {
    const { server, sockets, render, note } = openPage(t);
    const log = [];
    let renders = 0;
    function Component({ label, event }) {
      renders += 1;
      const options = { params: { team: [1], token: label }, history: { last: 0 } };
      useTopic("board:1", { ...options, on: { [event]: ({ n }) => log.push(`${label} ${n}`) } });
    }
    await render(h(Component, { label: "a", event: "note" }));
    const push = t.mock.method(sockets[0].conn, "send");
    await render(h(Component, { label: "b", event: "note" }));
    const before = renders;
    await note("board:1", 1);
    assert.equal(renders, before);
    await render(h(Component, { label: "c", event: "other" }));
    await note("board:1", 2);
    await run(() => server.broadcast("board:1", "other", { n: 3 }));
    assert.deepEqual(log, ["b 1", "c 3"]);
    assert.equal(push.mock.callCount(), 0);
  });

  test("a rejoin sends the latest token", async (t) => {
    const { sockets, render, whileOffline } = openPage(t);
    const page = (token) => [h(Listener, { topic: "live:1", params: { token } }), h(Listener, { topic: "live:2", params: () => ({ token }) })];
    await render(page("old"));
    await render(page("new"));
    const send = t.mock.method(sockets[0].transport.prototype, "send");
    await whileOffline(() => {});
    assert.deepEqual(send.mock.calls.map((call) => JSON.parse(call.arguments[0])[4].token), ["new", "new"]);
  });

  test("no event of the former topic arrives once React has committed a change", async (t) => {
    const { server, render, note } = openPage(t);
    const log = [];
    function Component({ topic }) {
      // This runs before the effects that leave the former topic.
      useLayoutEffect(() => {
        if (topic !== "live:1") server.broadcast("live:1", "note", { n: 1 });
      }, [topic]);
      return Listener({ topic, log });
    }
    await render(h(Component, { topic: "live:1" }));
    await render(h(Component, { topic: "live:2" }));
    await note("live:2", 2);
    await render(h(Component, { topic: null }));
    assert.deepEqual(log, ["load", "load", 2]);
    assert.deepEqual(server.topics, []);
  });

  test("a rejected join is an error until the topic changes", async (t) => {
    const { render, text } = openPage(t, { topics: { "live:1": ["join"] } });
    await render(h(Listener, { topic: "live:2" }));
    assert.match(text(), /^missing the permission join in live:2/);
    await render(h(Listener, { topic: "live:1" }));
    assert.equal(text(), "");
  });

  test("an error ends when the server accepts a later join", async (t) => {
    const topics = {};
    const { render, text, whileOffline } = openPage(t, { topics });
    await render(h(Listener, { topic: "live:1" }));
    assert.notEqual(text(), "");
    await whileOffline(() => Object.assign(topics, { "live:1": ["join"] }));
    assert.equal(text(), "");
  });

  test("a join with other params replaces the earlier one, which reports an error", async (t) => {
    const { render, text, note, warnings } = openPage(t);
    const [first, second] = [[], []];
    const one = (page) => h(Listener, { key: 1, topic: "live:1", log: first, params: { page } });
    const two = (page) => h(Listener, { key: 2, topic: "live:1", log: second, params: { page } });
    await render([one(1), two(1)]);
    await render([one(2), two(2)]);
    assert.equal(text(), "", "params that change together replace nothing");
    await render([one(2), two(3)]);
    await note("live:1", 1);
    assert.equal(text(), "replaced");
    assert.deepEqual([first, second], [["load", "load"], ["load", "load", "load", 1]]);
    assert.equal(warnings.splice(0).length, 1);
  });

  test("push works from a child's first effect, and never reaches another topic", async (t) => {
    const { server, render } = openPage(t);
    const pushes = new Set();
    function Child({ push, topic }) {
      useEffect(() => void push("hello", { topic }), [push, topic]);
    }
    function Parent({ topic }) {
      const { push } = useTopic(topic);
      useEffect(() => void pushes.add(push));
      return h(Child, { push, topic });
    }
    await render(h(Parent, { topic: "live:1" }));
    await render(h(Parent, { topic: "live:1" }));
    await render(h(Parent, { topic: "live:2" }));
    assert.equal(pushes.size, 2, "push changes only with the topic");
    const [former, current] = pushes;
    await assert.rejects(former("late"), { status: "error", response: { source: "client", reason: "channel_closed" } });
    assert.deepEqual(await current("hello", { topic: "live:2" }), {});
    assert.deepEqual(new Set(server.pushes.map(({ topic, payload }) => `${topic} ${payload.topic}`)), new Set(["live:1 live:1", "live:2 live:2"]));
    // The test would fail if this counted as an unhandled rejection.
    await run(() => void current("presence_diff"));
  });

  test("usePresence has the list and sets the user's state, which ends with the component", async (t) => {
    const { server, render, text, whileOffline } = openPage(t);
    const list = h(People, { key: 1, topic: "board:1" });
    const Viewer = ({ ticket }) => void usePresence("board:1", { state: { ticket } });
    await render([list]);
    await run(() => server.setPresence("board:1", "bob", { phx_state: { ticket: 3 } }));
    assert.equal(text(), "ann,bob3");
    await render([list, h(Viewer, { key: 2, ticket: 1 })]);
    assert.equal(text(), "ann1,bob3");
    await render([list, h(Viewer, { key: 2, ticket: 2 })]);
    assert.equal(text(), "ann2,bob3");
    await whileOffline(() => server.setPresence("board:1", "bob", null));
    assert.equal(text(), "ann2");
    await render([list]);
    assert.equal(text(), "ann");
  });

  test("a component that replaces another keeps the user in the topic", async (t) => {
    const { server, sockets, render } = openPage(t);
    const events = [];
    await render(h(People, { key: 0, topic: "board:1" }));
    const { push } = sockets[0];
    t.mock.method(sockets[0], "push", (message) => events.push(message.event) && push.call(sockets[0], message));
    await render(h(Listener, { key: 1, topic: "board:1" }));
    await render(h(Listener, { key: 2, topic: "board:1", params: { token: "T" }, history: { last: 1 } }));
    await render(h(People, { key: 3, topic: "board:1" }));
    assert.equal(events.includes("phx_leave"), false);
    await render(h(Listener, { key: 4, topic: "board:1", params: { other: 1 } }));
    assert.equal(events.includes("phx_leave"), true);
    assert.deepEqual(server.topics, ["board:1"]);
  });

  test("a component in a hidden Activity leaves, and catches up when it is shown", { skip: !lib.Activity }, async (t) => {
    const { server, render, note, text } = openPage(t);
    const log = [];
    const children = [h(Listener, { key: 1, topic: "board:1", log }), h(People, { key: 2, topic: "board:1", state: { ticket: 1 } })];
    await render(h(lib.Activity, { mode: "visible" }, children));
    await render(h(lib.Activity, { mode: "hidden" }, children));
    assert.deepEqual(server.topics, []);
    await note("board:1", 1);
    await render(h(lib.Activity, { mode: "visible" }, children));
    await note("board:1", 2);
    assert.deepEqual([log, text()], [["load", 1, 2], "ann1"]);
  });

  for (const isShared of [false, true]) {
    const name = `a hidden component ${isShared ? "in a shared topic " : ""}repeats no last message, and loads after a gap`;
    test(name, { skip: !lib.Activity }, async (t) => {
      const { server, render, note } = openPage(t);
      const [log, other] = [[], []];
      const hidden = h(Listener, { topic: "board:1", log, history: { last: 2 } });
      const show = (mode) => render([h(lib.Activity, { mode }, hidden), isShared && h(Listener, { topic: "board:1", log: other })]);
      await note("board:1", 1);
      for (const [n, mode] of [[2, "visible"], [3, "hidden"], [4, "visible"], [5, "hidden"]]) {
        await show(mode);
        await note("board:1", n);
      }
      await run(() => server.gap("board:1"));
      await note("board:1", 6);
      await show("visible");
      assert.deepEqual([log, other], [["load", 1, 2, 3, 4, "load", 6], isShared ? ["load", 2, 3, 4, 5, "load", 6] : []]);
    });
  }

  test("a component that is hidden during its load loads again", { skip: !lib.Activity }, async (t) => {
    const { render } = openPage(t);
    const signals = [];
    const Board = () => void useTopic("board:1", { onLoad: (_reason, signal) => new Promise(() => signals.push(signal)) });
    for (const mode of ["visible", "hidden", "visible"]) await render(h(lib.Activity, { mode }, h(Board)));
    assert.deepEqual(signals.map(({ aborted }) => aborted), [true, false]);
  });

  test("children keep their state when a user arrives, and lose it when the user goes", async (t) => {
    const { render, note, text } = openPage(t);
    const log = [];
    let edit;
    function Form() {
      const [draft, setDraft] = useState("");
      edit = setDraft;
      return draft;
    }
    const page = [h(Form), h(Listener, { topic: "board:1", log }), h(People, { topic: "board:1", state: { ticket: 1 } })];
    await render(page, null);
    await run(() => edit("draft "));
    await render(page, "ann");
    await note("board:1", 1);
    assert.deepEqual([text(), log], ["draft ann1", ["load", 1]]);
    await render(page, null);
    await render(page, "bob");
    assert.equal(text(), "bob1");
  });

  /** Shows the unsent messages, and puts the result of its hook into `hooks`. */
  function Sender({ hooks, topic = "live:1", onSent }) {
    const hook = useSendQueue(topic, "say", { onSent });
    hooks.push(hook);
    return `[${hook.unsent.map(({ message }) => message.text)}]`;
  }

  test("components share a send queue, which continues at the next mount, but not in another topic", async (t) => {
    const { server, render, text, whileOffline } = openPage(t);
    // Messages must outlast an unmount even if the storage drops them.
    const value = { getItem() {}, setItem() {}, removeItem() {} };
    Object.defineProperty(globalThis, "sessionStorage", { value, configurable: true });
    const [hooks, sent] = [[], []];
    const onSent = ({ text }) => sent.push(text);
    await render([h(Sender, { hooks, onSent }), h(Sender, { hooks })]);
    await run(() => hooks.at(-1).add({ text: "one" }));
    await whileOffline(async () => {
      for (const text of ["two", "three"]) hooks.at(-1).add({ id: text, text });
      hooks.at(-1).remove("two");
    });
    await run(() => server.disconnect());
    await run(() => hooks.at(-1).add({ text: "four" }));
    assert.equal(text(), "[four][four]");
    await render(h(Sender, { hooks, topic: "live:2" }));
    await whileOffline(() => {});
    assert.deepEqual([text(), sent], ["[]", ["one", "three"]]);
    await render(h(Sender, { hooks, onSent }));
    assert.deepEqual([text(), sent], ["[]", ["one", "three", "four"]]);
    assert.deepEqual(new Set(server.pushes.map(({ topic, payload }) => `${topic} ${payload.text}`)), new Set(sent.map((text) => `live:1 ${text}`)));
    await render(h(Sender, { hooks }), null);
    assert.throws(() => hooks.at(-1).add({ text: "five" }), /expected a user and a topic/);
  });

  test("a component that mounts opens the topic of a send queue again, after the server has closed it", async (t) => {
    const { server, sockets, render } = openPage(t);
    const hooks = [];
    const first = h(Sender, { key: 1, hooks });
    await render(first);
    await run(async () => {
      server.revoke("ann", "live:1");
      await eventually("the channel closes", () => sockets.at(-1).channels.length === 0);
    });
    server.revoke("ann", "live:1", ["send"]);
    await render([first, h(Sender, { key: 2, hooks })]);
    await run(() => hooks.at(-1).add({ text: "back" }));
    assert.deepEqual(server.pushes.map(({ payload }) => payload.text), ["back"]);
  });

  test("push works while a component unmounts", async (t) => {
    const { server, render } = openPage(t);
    function Editor() {
      const { push } = useTopic("live:1");
      useEffect(() => () => void push("bye"), [push]);
    }
    await render(h(Editor));
    const before = server.pushes.length;
    await render([]);
    assert.deepEqual(server.pushes.slice(before).map(({ event }) => event), ["bye"]);
  });

  test("a latecomer waits for a push only if the component uses its result", async (t) => {
    const { sockets, render } = openPage(t);
    let hook;
    function Editor() {
      hook = useTopic("live:1");
    }
    await render(h(Editor));
    const pushes = t.mock.method(sockets[0].channels[0], "push");
    hook.push("ignored");
    await hook.push("awaited");
    assert.deepEqual(pushes.mock.calls.map(({ result }) => result.isAwaited()), [false, true]);
  });

  test("onJoin gets the reply to each join", async (t) => {
    const { render, whileOffline } = openPage(t);
    const replies = [];
    await render(h(Listener, { topic: "board:1", onJoin: (reply) => replies.push(reply) }));
    await whileOffline(() => {});
    assert.deepEqual(replies, [{}, {}]);
  });

  test("rows share one presence list, and a join that does not change it causes no render", async (t) => {
    const { server, sockets, render, text } = openPage(t);
    const renders = [];
    const rows = [0, 1, 2].map((key) => h(People, { key, topic: "board:1", renders }));
    await render(rows.slice(0, 1));
    const sent = t.mock.method(sockets[0], "push");
    await render(rows);
    await render(rows.slice(1));
    await run(() => server.setPresence("board:1", "bob", {}));
    assert.deepEqual([text(), sent.mock.callCount()], ["ann,bobann,bob", 0]);
    renders.length = 0;
    await render([...rows.slice(1), h(Listener, { key: 3, topic: "board:1" })]);
    assert.deepEqual(renders, []);
  });

  test("usePresence never renders the list of the former topic", async (t) => {
    const { server, render } = openPage(t);
    server.setPresence("live:1", "bob", {});
    const renders = [];
    await render(h(People, { topic: "live:1", renders }));
    await render(h(People, { topic: "live:2", renders }));
    assert.deepEqual([...new Set(renders)], ["live:1 ", "live:1 ann,bob", "live:2 ", "live:2 ann"]);
  });

  test("useConnectionState follows the connection", async (t) => {
    const { render, whileOffline, text } = openPage(t);
    const states = [];
    function Status() {
      const state = useConnectionState();
      if (state !== states.at(-1)) states.push(state);
      return state;
    }
    await render(h(Status));
    await whileOffline(() => assert.equal(text(), "offline"));
    await render(h(Status), null);
    assert.deepEqual(states, ["connecting", "open", "offline", "open", "offline"]);
  });

  test("a new user gets a new socket, and none of the former user's state", async (t) => {
    const { server, sockets, render, note } = openPage(t);
    const renders = new Set();
    function Notes({ user }) {
      const [notes, setNotes] = useState([]);
      useTopic("live:1", { on: { note: ({ n }) => setNotes([...notes, n]) } });
      const { users } = usePresence("live:1");
      renders.add(`${user}: ${notes} ${users.map(({ id }) => id)}`);
      assert.equal(useSocket(), user && sockets.at(-1));
    }
    await render(h(Notes, { user: "ann" }), "ann");
    await note("live:1", 1);
    await render(h(Notes, { user: "bob" }), "bob");
    await note("live:1", 2);
    await render(h(Notes, { user: null }), null);
    assert.deepEqual([...renders], ["ann:  ", "ann:  ann", "ann: 1 ann", "bob:  ", "bob:  bob", "bob: 2 bob", "null:  "]);
    assert.deepEqual(sockets.filter((socket) => socket.connectionState() !== "closed"), []);
    assert.deepEqual(server.topics, []);
  });

  test("a server renders without a socket, and the page hydrates", async (t) => {
    const { server } = openPage(t);
    const Status = () => useConnectionState();
    const children = [h(Listener, { topic: "live:1" }), h("p", null, h(Status)), h(People, { topic: "live:1" })];
    const page = (createSocket) => h(StrictMode, null, h(SocketProvider, { user: "ann", createSocket }, ...children));
    const element = document.createElement("div");
    element.innerHTML = lib.renderToString(page(assert.fail));
    assert.equal(element.textContent, "connecting");
    let root;
    await run(() => {
      root = lib.hydrateRoot(element, page(() => new Socket("ws://fake/socket", server.socketOptions({ sub: "ann" }))));
    });
    assert.equal(element.textContent, "openann");
    await run(() => root.unmount());
  });

  test("mistakes have clear errors", () => {
    const render = (props, child) => () => lib.renderToString(h(SocketProvider, props, child));
    assert.throws(() => lib.renderToString(h(Listener, { topic: "live:1" })), /expected a SocketProvider/);
    assert.throws(render({ user: { id: 7 } }), /expected an ID or null as the user of SocketProvider, found object/);
    assert.throws(render({}), /expected an ID or null as the user of SocketProvider, found undefined/);
    assert.throws(render({ user: 7 }, h(Listener, { topic: 12 })), /expected a string or null as the topic/);
    assert.throws(render({ user: 7, createSocket() {} }, h(useSocket)), /expected createSocket to return a Socket/);
  });
}
