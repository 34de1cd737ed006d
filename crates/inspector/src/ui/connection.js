// The details of a connection: properties, topics, handshake, end, and the available actions. Also names the state of a
// connection; `app.css` uses the same names.

import { definitions, element } from "./element.js";
import { bytes, counted, duration, moment } from "./figures.js";

/** @typedef {import("./protocol.js").Connection} Connection */
/** @typedef {import("./protocol.js").End} End */
/** @typedef {import("./protocol.js").Handshake} Handshake */
/** @typedef {import("./protocol.js").Tally} Tally */
/** @typedef {import("./protocol.js").Welcome} Welcome */

/**
 * @typedef {object} ConnectionHandlers
 * @property {() => void} close closes the connection
 * @property {() => void} disconnect closes all connections of the client
 * @property {(topic: string) => void} kick
 * @property {() => void} send
 */

const NOT_RECORDED = "not recorded";

/**
 * Whether the server refused the handshake. Over HTTP/2, it accepts with a 2xx status (RFC 8441). The status is 0
 * if a file does not have the response.
 * @param {Connection} connection
 */
const isRefused = ({ status, version }) =>
  status !== 0 && status !== 101 && !(version.startsWith("HTTP/2") && status >= 200 && status < 300);

/** The connection's state in one word. @param {Connection} connection */
export function stateOf(connection) {
  if (isRefused(connection)) return "refused";
  return connection.isOpen ? "open" : connection.end?.isClean === false ? "lost" : "closed";
}

/**
 * @param {Connection} connection including its handshake
 * @param {Welcome["can"]} can
 * @param {ConnectionHandlers} handlers
 * @returns {HTMLElement[]}
 */
export function describeConnection(connection, can, handlers) {
  const { handshake, end, topics } = connection;
  const isOpen = stateOf(connection) === "open";
  const button = (/** @type {string} */ name, /** @type {() => void} */ click) =>
    element("button", { type: "button", click }, name);
  const actions = [
    ...(can.toClient || can.toServer ? [button("Send…", handlers.send)] : []),
    ...(can.close ? [button("Close…", handlers.close)] : []),
    ...(can.kick && connection.socketId ? [button("Disconnect…", handlers.disconnect)] : []),
  ];
  const about = [
    ...(isOpen && actions.length > 0 ? [element("p", { class: "row" }, ...actions)] : []),
    ...(end && !isRefused(connection) ? [section("End", describeEnd(end))] : []),
    section("Connection", facts(connection)),
    ...(topics.length > 0 ? [section("Topics", topicList(topics, isOpen && can.kick ? handlers.kick : null))] : []),
  ];
  const heads = handshake ? [section("Handshake", ...describeHandshake(handshake))] : [];
  return [element("div", { class: "column" }, ...about), element("div", { class: "column" }, ...heads)];
}

/** @param {string} title @param {HTMLElement[]} content */
const section = (title, ...content) => element("section", element("h3", title), ...content);

/** @param {End} end */
function describeEnd({ at, by, code, name, reason, isClean, cause }) {
  const clean = isClean ? "yes, both sides have sent a Close" : "no, not both sides have sent a Close";
  return definitions([
    ["Code", code === null ? NOT_RECORDED : `${code} ${name.trim()}`],
    ["Reason", reason || (isClean === null ? NOT_RECORDED : "none given")],
    ["First to close", by ? `the ${by}` : isClean === false ? "nobody: the connection was lost" : NOT_RECORDED],
    ["Clean", isClean === null ? NOT_RECORDED : clean],
    .../** @type {[string, string][]} */ (cause ? [["Cause", cause]] : []),
    ["When", moment(at)],
  ]);
}

/** @param {Connection} connection */
function facts(connection) {
  const { client, node, socketId, userAgent, subprotocol, extensions, version, rtt, queueBytes, forgotten, openedAt } =
    connection;
  const said = (/** @type {Tally} */ { frames, messages, wireBytes }) =>
    connection.lacksHeaders
      ? `${counted(messages, "message")}, ${counted(wireBytes, "byte")} of payload`
      : `${counted(messages, "message")}, ${counted(frames, "frame")}, ${counted(wireBytes, "byte")}`;
  const absent = connection.handshake?.response.length === 0 ? NOT_RECORDED : "none";
  /** @type {[string, string | null | undefined][]} */
  const entries = [
    ["Client", client],
    ["Node", node],
    ["Socket id", socketId],
    ["User agent", userAgent],
    ["Over", version],
    ["Subprotocol", subprotocol ?? absent],
    ["Extensions", extensions ?? absent],
    ["Opened", moment(openedAt)],
    ["↑ Client", said(connection.fromClient)],
    ["↓ Server", said(connection.fromServer)],
    ["Round trip", rtt === null || rtt === undefined ? null : duration(rtt)],
    ["Queue", queueBytes ? `${bytes(queueBytes)} wait for the client` : null],
    ["Forgotten", forgotten > 0 ? `${counted(forgotten, "frame")}, because the memory was full` : null],
  ];
  return definitions(entries.flatMap(([name, value]) => (value ? [[name, value]] : [])));
}

/** @param {string[]} topics @param {((topic: string) => void) | null} kick */
function topicList(topics, kick) {
  const button = (/** @type {string} */ topic) =>
    kick
      ? [
          element(
            "button",
            { type: "button", "aria-label": `Kick out of ${topic}…`, click: () => kick(topic) },
            "Kick…",
          ),
        ]
      : [];
  return element(
    "ul",
    { class: "topic-list" },
    ...topics.map((topic) => element("li", element("span", { class: "code" }, topic), " ", ...button(topic))),
  );
}

/** @param {Handshake} handshake @returns {HTMLElement[]} */
function describeHandshake({ method, url, version, request, status, response, body, faults }) {
  const head = (/** @type {string} */ first, /** @type {[string, string][]} */ fields) =>
    element("div", { class: "head code" }, element("p", first), definitions(fields));
  return [
    ...faults.map((fault) => element("p", { class: "error" }, fault)),
    head(`${method} ${url} ${version}`, request),
    head(status === 0 ? "No response was recorded." : `${version} ${status}`, response),
    ...(body === "" ? [] : [element("pre", { tabindex: 0, class: "code" }, body)]),
  ];
}
