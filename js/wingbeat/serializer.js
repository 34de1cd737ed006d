// The two versions of the protocol. 2.0.0: text frames contain `[join_ref, ref, topic, event, payload]`, and binary
// frames have a short header. 1.0.0: text frames contain objects, and there are no binary frames.

import { decodeUtf8, encodeUtf8 } from "./base64.js";
import { classOf, stringify } from "./json.js";

/**
 * @typedef {object} Message
 * @property {string | null} join_ref the join this message belongs to; null on broadcasts
 * @property {string | null} ref identifies a message of the client; its reply has the same ref
 * @property {string} topic
 * @property {string} event
 * @property {any} payload
 */

/** @typedef {string | ArrayBuffer} Frame the content of one frame */

const PUSH = 0;
const REPLY = 1;
const BROADCAST = 2;

/**
 * Version 2.0.0. Both functions pass their result to a callback, so that an application can replace them with
 * asynchronous ones. A payload that is an ArrayBuffer or a view of one is sent as binary data, any other as JSON.
 */
export const Serializer = {
  /**
   * @template T
   * @param {Message} message
   * @param {(frame: Frame) => T} callback
   * @returns {T}
   */
  encode(message, callback) {
    const { join_ref, ref, topic, event, payload = {} } = message;
    const bytes = bytesOf(payload);
    return callback(bytes ? encodePush(message, bytes) : stringify([join_ref, ref, topic, event, payload]));
  },

  /**
   * Throws if the frame is not a message.
   * @template T
   * @param {Frame} frame
   * @param {(message: Message) => T} callback
   * @returns {T}
   */
  decode(frame, callback) {
    return callback(messageOf(typeof frame === "string" ? JSON.parse(frame) : decodeBinary(frame)));
  },
};

/** Version 1.0.0, for servers that do not support 2.0.0. */
export const SerializerV1 = {
  /**
   * Throws if the payload is binary.
   * @template T
   * @param {Message} message
   * @param {(frame: Frame) => T} callback
   * @returns {T}
   */
  encode({ join_ref, ref, topic, event, payload = {} }, callback) {
    if (bytesOf(payload)) throw new TypeError("version 1.0.0 has no binary messages");
    return callback(stringify({ topic, event, payload, ref, join_ref: join_ref ?? undefined }));
  },

  /**
   * Throws if the frame is not a message.
   * @template T
   * @param {Frame} frame
   * @param {(message: Message) => T} callback
   * @returns {T}
   */
  decode(frame, callback) {
    const { join_ref, ref, topic, event, payload } = JSON.parse(String(frame));
    // In version 1, a `phx_close` carries the ref of the channel's join in `ref`, and not in `join_ref`.
    return callback(messageOf([event === "phx_close" ? ref : join_ref, ref, topic, event, payload]));
  },
};

/**
 * @param {unknown} items decoded and not checked yet
 * @returns {Message}
 */
function messageOf(items) {
  if (!Array.isArray(items)) throw new TypeError(`expected a message as an array, found ${classOf(items)}`);
  const { 0: join_ref = null, 1: ref = null, 2: topic, 3: event, 4: payload } = items;
  if (typeof topic !== "string" || typeof event !== "string" || payload === undefined) {
    throw new TypeError("no topic, event or payload");
  }
  return { join_ref, ref, topic, event, payload };
}

/**
 * The bytes of a binary payload, without copying them; undefined for any other payload.
 * @param {unknown} payload
 */
export function bytesOf(payload) {
  if (ArrayBuffer.isView(payload)) return new Uint8Array(payload.buffer, payload.byteOffset, payload.byteLength);
  return classOf(payload) === "ArrayBuffer" ? new Uint8Array(/** @type {ArrayBuffer} */ (payload)) : undefined;
}

/**
 * Encodes a push of the client. Unlike a push of the server, its header has a ref.
 * @param {Message} message
 * @param {Uint8Array} payload
 */
function encodePush({ join_ref, ref, topic, event }, payload) {
  const fields = [join_ref ?? "", ref ?? "", topic, event].map((field) => encodeUtf8(String(field)));
  const lengths = fields.map((field) => field.length);
  if (Math.max(...lengths) > 255) {
    throw new RangeError(`join_ref, ref, topic and event of a binary message have at most 255 bytes each, not ${lengths}`);
  }
  const header = [PUSH, ...lengths, ...fields.flatMap((field) => [...field])];
  const frame = new Uint8Array(header.length + payload.length);
  frame.set(header);
  frame.set(payload, header.length);
  return frame.buffer;
}

/**
 * Decodes a binary message of the server into `[join_ref, ref, topic, event, payload]`.
 * @param {ArrayBuffer} frame
 * @returns {any[]}
 */
function decodeBinary(frame) {
  const bytes = new Uint8Array(frame);
  /**
   * Splits the frame into `count` text fields and the payload. The first byte is the kind of message. It is followed by
   * one byte for the length of each field, then the fields, then the payload.
   */
  const split = (/** @type {number} */ count) => {
    let at = 1 + count;
    const fields = Array.from(bytes.slice(1, at), (length) => {
      const start = at;
      at += length;
      return decodeUtf8(bytes.subarray(start, at));
    });
    if (at > bytes.length) throw new RangeError("binary message is cut");
    return [...fields, frame.slice(at)];
  };
  if (bytes[0] === PUSH) {
    const [join_ref, ...rest] = split(3);
    return [join_ref || null, null, ...rest];
  }
  if (bytes[0] === REPLY) {
    const [join_ref, ref, topic, status, response] = split(4);
    return [join_ref || null, ref, topic, "phx_reply", { status, response }];
  }
  if (bytes[0] === BROADCAST) return [null, null, ...split(2)];
  throw new TypeError(`unknown kind of binary message: ${bytes[0]}`);
}
