// Builds the request of each call, and rejects what every server would reject for its form. A function returns
// `undefined` if a list is empty, and there is nothing to send. This file does no IO.

import { checkObject, oneOrMany, quote, sessionId, text, userId, wrongType } from "./arguments.js";
import { NEVER_SENT, WingbeatError } from "./error.js";
import { checkJsonObject } from "./json_value.js";
import { isId, MAX_REASON_BYTES } from "./lifecycle.js";
import { utf8Length, wellFormed } from "./utf8.js";
import { classOf } from "../wingbeat/json.js";

/** The most messages, topics, users, or pairs of user and topic in a call. */
export const MAX_ITEMS = 1000;

const MAX_NAME_CHARACTERS = 1024;

const RESERVED_TOPIC = /^(phx_|phoenix$)/;
const RESERVED_EVENT =
  /^(phx_|chan_reply_|(disconnect|heartbeat|reauth|presence_(state|diff|count)|wingbeat_dropped)$)/;

/** A star within a name and a UUID in braces are ordinary text. */
const PATTERN = /\*(:|$)|\{[0-9a-f-]*[^0-9a-f{}-][^{}]*\}/i;

/** @typedef {import("./transport.js").ApiRequest} ApiRequest */
/** @typedef {{ topic: string, answer?: string, continues?: string }} Target a checked ticket, or only a topic */

/** @param {unknown} topics @param {unknown} event @param {unknown} payload */
export function broadcast(topics, event, payload) {
  const names = oneOrMany(topics, ownTopic);
  checkCount("topics", names.length);
  const message = { topic: names[0], event: ownEvent(event), payload: checkedPayload(payload) };
  if (names.length === 0) return undefined;
  return post("broadcast", names.length === 1 ? message : { ...message, topic: undefined, topics: names });
}

/** @param {unknown} messages */
export function batch(messages) {
  if (!Array.isArray(messages)) throw wrongType("the messages as an array", messages);
  checkCount("messages", messages.length);
  if (messages.length === 0) return undefined;
  return post("batch", { messages: Array.from(messages, numberedMessage) });
}

/** @param {string} topic @param {object} payload */
export const piece = (topic, payload) => post("broadcast", { topic, event: "piece", payload });

/** @param {string[]} topics @returns {ApiRequest} */
export const answerStates = (topics) => ({ ...post("answers", { topics }), isRead: true });

/** @param {any} ticket @returns {Target} */
export function target(ticket) {
  if (classOf(ticket) === "String") return { topic: ownTopic(ticket) };
  if (classOf(ticket) !== "Object") throw wrongType("a ticket from beginAnswer, or a topic as a string", ticket);
  const topic = ownTopic(ticket.topic);
  const answer = answerId("answer", ticket.answer);
  if (ticket.continues === undefined || ticket.continues === null) return { topic, answer };
  return { topic, answer, continues: answerId("continues", ticket.continues) };
}

/** @param {unknown} value */
export function stopReason(value) {
  const reason = wellFormed(text("a reason", value));
  const bytes = utf8Length(reason);
  if (bytes > MAX_REASON_BYTES) throw invalid(`reason: expected at most ${MAX_REASON_BYTES} bytes, found ${bytes}`);
  return reason;
}

/** @param {unknown} users */
export function revoke(users) {
  const ids = oneOrMany(users, id);
  checkCount("ids", ids.length);
  return ids.length === 0 ? undefined : post("revoke", { ids });
}

/** @param {unknown} user @param {unknown} session */
export function revokeSession(user, session) {
  return post("revoke", { id: id(user), session: name("session", sessionId(session)) });
}

/** @param {unknown} users @param {unknown} topics */
export function revokeTopics(users, topics) {
  const ids = [...new Set(oneOrMany(users, id))];
  const names = [...new Set(oneOrMany(topics, revokedTopic))];
  const pairs = ids.length * names.length;
  checkCount("pairs of id and topic", pairs);
  return pairs === 0 ? undefined : post("revoke", { ids, topics: names });
}

/** @param {unknown} user */
export const disconnect = (user) => post("disconnect", { id: id(user) });

/** @param {unknown} user @param {unknown} topic */
export const kick = (user, topic) => post("kick", { id: id(user), topic: anyTopic(topic) });

/** @param {unknown} topic */
export const presence = (topic) => get("presence", { topic: anyTopic(topic) });

/** @param {unknown} topic */
export const topicInfo = (topic) => get("topic", { topic: ownTopic(topic) });

/** @param {unknown} user */
export const userInfo = (user) => get("user", { id: id(user) });

/** @param {string} route @param {object} fields @returns {ApiRequest} */
const post = (route, fields) => ({ route, body: JSON.stringify(fields) });

/** @param {string} route @param {Record<string, string>} query @returns {ApiRequest} */
const get = (route, query) => ({ route: `${route}?${new URLSearchParams(query)}` });

/** @param {unknown} message @param {number} index */
function numberedMessage(message, index) {
  try {
    return batchMessage(message);
  } catch (error) {
    if (error instanceof WingbeatError) throw new WingbeatError(`messages[${index}].${error.message}`, error);
    throw error;
  }
}

/** @param {any} given */
function batchMessage(given) {
  const message = typeof given?.toJSON === "function" ? given.toJSON() : given;
  checkObject("each message", message);
  for (const field of Object.keys(message)) {
    if (field === "topic" || field === "event" || field === "payload" || message[field] === undefined) continue;
    throw invalid(`${field}: unknown field, expected only topic, event, payload`);
  }
  return { topic: ownTopic(message.topic), event: ownEvent(message.event), payload: checkedPayload(message.payload) };
}

/** @param {unknown} payload */
function checkedPayload(payload) {
  // The server takes all three for an empty object.
  if (payload === undefined || payload === null || (Array.isArray(payload) && payload.length === 0)) return undefined;
  checkJsonObject("payload", payload, invalid);
  return payload;
}

/** @param {unknown} user */
const id = (user) => name("id", userId(user));

/** @param {unknown} topic */
const anyTopic = (topic) => name("topic", text("a topic", topic));

/** @param {unknown} topic */
export const ownTopic = (topic) => unreserved("topic", anyTopic(topic), RESERVED_TOPIC);

/** @param {unknown} event */
const ownEvent = (event) => unreserved("event", name("event", text("an event", event)), RESERVED_EVENT);

/** @param {string} field @param {unknown} value */
function answerId(field, value) {
  const id = text(`the ticket's ${field}`, value);
  if (!isId(id)) throw invalid(`ticket.${field}: expected an ID from beginAnswer, found other text`);
  return id;
}

/** @param {unknown} value */
function revokedTopic(value) {
  const topic = ownTopic(value);
  if (PATTERN.test(topic)) {
    throw invalid(`topic: expected one topic, found the pattern ${quote(topic)}`);
  }
  return topic;
}

/** @param {string} field @param {string} value */
function name(field, value) {
  // A name has no more characters than UTF-16 units, so only a long one needs counting.
  const length = value.length <= MAX_NAME_CHARACTERS ? value.length : [...value].length;
  if (length === 0 || length > MAX_NAME_CHARACTERS) {
    throw invalid(`${field}: expected 1 to ${MAX_NAME_CHARACTERS} characters, found ${length}`);
  }
  return value;
}

/** @param {string} field @param {string} value @param {RegExp} reserved */
function unreserved(field, value, reserved) {
  if (reserved.test(value)) throw invalid(`${field}: ${quote(value)} is reserved by the protocol`);
  return value;
}

/** @param {string} what @param {number} count */
function checkCount(what, count) {
  if (count <= MAX_ITEMS) return;
  const message = `expected at most ${MAX_ITEMS} ${what}, found ${count}; ${NEVER_SENT}`;
  throw new WingbeatError(message, { code: "too_large", status: 413 });
}

/** @param {string} why */
const invalid = (why) => new WingbeatError(`${why}; ${NEVER_SENT}`, { code: "invalid", status: 400 });
