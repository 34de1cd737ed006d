// Converts the form for sending to requests to the server, and a recorded message to the values of the form.

import { digits, digitsOf, fromBase64, MASKED, MASKED_BYTE, parseHex, textsAround, toBase64 } from "./hex.js";
import { readJson, writeJson } from "./json.js";

/** @typedef {import("./protocol.js").Opened} Opened */
/** @typedef {import("./protocol.js").Side} Side */

/**
 * The values of the form. Each kind has its own fields.
 * @typedef {object} Draft
 * @property {string} kind `channel`, `text`, `binary` or `raw`
 * @property {string} [text] for `text`
 * @property {string} [recorded] the text of the message that is sent again
 * @property {string} [hex] for `binary` and `raw`
 * @property {string} [topic]
 * @property {string} [event]
 * @property {string} [payload] JSON
 * @property {string} [joinRef] the ref of the client's join
 * @property {string} [ref] the reply has the same ref
 */

/**
 * Returns the request that sends a draft. Throws an error with a text for the user.
 * @param {number} connection
 * @param {Side} from the side that appears to send it
 * @param {Draft} draft
 * @returns {[string, object]} event and payload of the request
 */
export function outgoing(connection, from, draft) {
  switch (draft.kind) {
    case "channel":
      return ["send", { connection, from, kind: "text", text: unmasked(channelMessage(draft), MASKED) }];
    case "text":
      return ["send", { connection, from, kind: "text", text: unmasked(withRecordedBreaks(draft), MASKED) }];
    case "binary":
      return ["send", { connection, from, kind: "binary", base64: toBase64(bytesOf(draft)) }];
    case "raw": {
      const frame = bytesOf(draft);
      if (frame.length === 0) throw new Error("Expected the bytes of a frame, found none.");
      return ["sendRaw", { connection, from, hex: [...frame].map(digits).join("") }];
    }
    default:
      throw new Error(`Cannot send a message of kind "${draft.kind}".`);
  }
}

/** Returns `text`, or throws if it has the `mark` of a masked secret. @param {string} text @param {string} mark */
function unmasked(text, mark) {
  if (text.includes(mark)) throw new Error(`The message has a masked secret. Replace ${mark} with the real value.`);
  return text;
}

/** A text field turns each line break into LF, but protocols such as NATS and IRC need CRLF. @param {Draft} draft */
function withRecordedBreaks({ text = "", recorded = "" }) {
  if (text === recorded.replace(/\r\n?/g, "\n")) return recorded;
  const hasOnlyCrlf = recorded.includes("\r\n") && !/(?<!\r)\n/.test(recorded);
  return hasOnlyCrlf ? text.replace(/\r?\n/g, "\r\n") : text;
}

/** @param {Draft} draft */
const bytesOf = ({ hex = "" }) => parseHex(unmasked(hex, MASKED_BYTE));

/** A message in version 2 of Phoenix's wire format: `[join_ref, ref, topic, event, payload]`. @param {Draft} draft */
function channelMessage({ topic = "", event = "", payload = "", joinRef = "", ref = "" }) {
  if (topic.trim() === "") throw new Error("Expected a topic, found none.");
  if (event.trim() === "") throw new Error("Expected an event, found none.");
  let read;
  try {
    read = readJson(payload.trim() === "" ? "{}" : payload);
  } catch (error) {
    throw new Error(`The payload is not JSON: ${/** @type {Error} */ (error).message}.`);
  }
  return writeJson([joinRef.trim() || null, ref.trim() || null, topic.trim(), event.trim(), read]);
}

/** Whether a one-line field of the form gives this value back unchanged. @param {unknown} value */
const fitsField = (value) => typeof value === "string" && /^\S(.*\S)?$/.test(value);

/**
 * Whether `said` is a channel message that the fields of the form can hold.
 * @param {unknown} said
 * @returns {said is [string | null, string | null, string, string, unknown]}
 */
function fitsChannelForm(said) {
  if (!Array.isArray(said) || said.length !== 5) return false;
  const [joinRef, ref, topic, event] = said;
  return [joinRef, ref].every((id) => id === null || fitsField(id)) && fitsField(topic) && fitsField(event);
}

/**
 * Returns the draft that would send a recorded message again, or `null` if the message was not recorded completely.
 * The user must replace its masked secrets before it can be sent.
 * @param {Opened} opened
 * @returns {Draft & {from: Side} | null}
 */
export function draftOf({ row, views, masked = [] }) {
  const bytes = fromBase64(views.find(({ name }) => name === "Base64")?.text ?? "");
  if (row.from === undefined || row.fragments === 0 || bytes.length < row.message_bytes) return null;
  const text = textsAround(bytes, masked).join(MASKED);
  const { from, kind } = row;
  const said = views.some(({ name, tree }) => name === "JSON" && tree) ? readJson(text) : null;
  if (kind === "text" && fitsChannelForm(said)) {
    const [joinRef, ref, topic, event, payload] = said;
    const draft = { kind: "channel", topic, event, payload: writeJson(payload, 2) };
    return { from, ...draft, joinRef: joinRef ?? "", ref: ref ?? "" };
  }
  if (kind === "text") return { from, kind: "text", text, recorded: text };
  return { from, kind: "binary", hex: digitsOf(bytes, masked).join(" ") };
}
