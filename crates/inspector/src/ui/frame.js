// The details of a frame: header, payload, meaning, and related frames.

import { definitions, element } from "./element.js";
import { count, counted, duration, moment, offset } from "./figures.js";
import { Header } from "./header.js";
import { draftOf } from "./outgoing.js";
import { payload } from "./payload.js";

/** @typedef {import("./protocol.js").Counterpart} Counterpart */
/** @typedef {import("./protocol.js").Opened} Opened */
/** @typedef {import("./protocol.js").Row} Row */

/**
 * @typedef {object} FrameHandlers
 * @property {(connection: number, number: number) => void} opened opens another frame
 * @property {(text: string) => void} copied
 * @property {((draft: import("./outgoing.js").Draft) => void) | null} again opens the form for sending it again; `null`
 * if that is not allowed
 */

const NO_HEADER = "The recording has this message, but not its frame header. Browsers don't save headers.";

/** The title for a frame's details. @param {Row} row */
export function titleOf({ number, kind, from, connection, fragments }) {
  const parts = fragments > 1 ? ` in ${counted(fragments, "frame")}` : "";
  return `${kind[0]?.toUpperCase()}${kind.slice(1)}${parts} from the ${from}: socket ${connection}, frame ${number}`;
}

/**
 * @param {Opened} opened
 * @param {FrameHandlers} handlers
 * @returns {HTMLElement[]}
 */
export function describeFrame(opened, handlers) {
  const { row, header } = opened;
  // The other side can send messages between the fragments.
  const isOwn = (/** @type {Row} */ frame) => frame.from === row.from || (frame.first_byte & 8) !== 0;
  const frames = opened.frames.filter((frame) => isOwn(frame) && (frame.number ?? 0) <= (row.number ?? 0));
  const wrong = row.violation ? [element("p", { class: "error" }, row.violation)] : [];
  const about = [
    section("Header", row.has_header ? new Header(header).element : element("p", { class: "hint" }, NO_HEADER)),
    ...(frames.length > 1 ? [section("Frames of the message", fragments(frames, row, handlers))] : []),
    section("Meaning", meaning(opened, handlers)),
  ];
  const draft = handlers.again && draftOf(opened);
  const again = draft
    ? [element("button", { type: "button", click: () => handlers.again?.(draft) }, "Send again…")]
    : [];
  const said = [...wrong, section("Payload", payload(opened, handlers.copied, again))];
  return [element("div", { class: "column" }, ...said), element("div", { class: "column" }, ...about)];
}

/** @param {string} title @param {HTMLElement[]} content */
const section = (title, ...content) => element("section", element("h3", title), ...content);

/** @param {Opened} opened @param {FrameHandlers} handlers */
function meaning({ row, decoded, answers, answeredBy }, handlers) {
  /** @type {[string, Node | string | null | undefined][]} */
  const entries = [
    ["Answers", answers && link(answers, handlers)],
    ["Answered by", answeredBy && link(answeredBy, handlers)],
    ["Topic", decoded.topic],
    ["Event", decoded.event],
    ["Status", decoded.status],
    ["Request", decoded.request],
    ["Reply to", decoded.replyTo],
    ...decoded.parts,
    ...(decoded.more ?? []).map(({ summary }) => /** @type {[string, string]} */ (["And then", summary])),
    ["Protocol", decoded.protocol],
    ["Time", `${moment(row.at)}, ${offset(row.since_open)} since open`],
    ["Size", size(row)],
    ["Origin", row.origin && `${row.origin} by the inspector`],
  ];
  return definitions(entries.flatMap(([name, value]) => (value ? [[name, value]] : [])));
}

/** @param {Row} row */
function size({ wire_bytes: wire, message_bytes: message, first_byte: byte, has_header: hasHeader }) {
  if (!hasHeader) return counted(message, "byte");
  const ratio = byte & 0x40 && message > 0 ? `, compressed to ${Math.round((wire / message) * 100)} %` : "";
  return `${counted(message, "byte")}, ${count(wire)} on the wire${ratio}`;
}

/** @param {Counterpart} counterpart @param {FrameHandlers} handlers */
function link({ connection, number, latency }, handlers) {
  const open = () => handlers.opened(connection, number);
  return element(
    "span",
    element("button", { type: "button", class: "link", click: open }, `${connection}.${number}`),
    ` after ${duration(latency)}`,
  );
}

/**
 * A table of the message's frames and of control frames between them.
 * @param {Row[]} frames
 * @param {Row} shown
 * @param {FrameHandlers} handlers
 */
function fragments(frames, shown, handlers) {
  const headings = ["Frame", "Kind", "FIN", "On the wire", "Since the previous one"].map((name) =>
    element("th", { scope: "col" }, name),
  );
  // The row of the last frame has the size of the whole message, so subtract the earlier fragments to get its own size.
  // That needs all of them, but the oldest may be forgotten, and the server lists only a limited number.
  const data = frames.filter(({ first_byte: byte, number }) => (byte & 8) === 0 && number !== shown.number);
  const lastBytes = (/** @type {number} */ bytes) => (data.length + 1 === shown.fragments ? count(bytes) : "");
  const before = data.reduce((all, { wire_bytes: bytes }) => all + bytes, 0);
  const lines = frames.map((row, index) => {
    const open = () => handlers.opened(row.connection, row.number ?? 0);
    const isShown = row.number === shown.number;
    const name = isShown
      ? element("strong", `${row.number}`)
      : element("button", { type: "button", class: "link", click: open }, `${row.number}`);
    const cells = [
      name,
      (row.first_byte & 0x0f) === 0 ? "continuation" : row.kind,
      row.first_byte & 0x80 ? "1" : "0",
      isShown ? lastBytes(row.wire_bytes - before) : count(row.wire_bytes),
      index === 0 ? "" : offset(row.at - (frames[index - 1]?.at ?? 0)),
    ];
    return element("tr", ...cells.map((cell) => element("td", cell)));
  });
  return element(
    "div",
    { class: "scrolls", tabindex: 0, role: "group", "aria-label": "Frames of the message" },
    element("table", element("thead", element("tr", ...headings)), element("tbody", ...lines)),
  );
}
