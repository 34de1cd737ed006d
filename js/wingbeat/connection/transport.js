// The transports of a socket: a WebSocket, or a class with the same interface.

/** @typedef {import("../serializer.js").Frame} Frame */

/**
 * The part of the WebSocket interface that a socket needs.
 * @typedef {object} Connection
 * @property {number} readyState
 * @property {number} [bufferedAmount] React Native and mock-socket do not have it
 * @property {string} [protocol] the subprotocol that the server has selected
 * @property {string} binaryType npm `ws` has other values than a browser
 * @property {((event: any) => any) | null} onopen
 * @property {((event: any) => any) | null} onmessage
 * @property {((event: any) => any) | null} onerror
 * @property {((event: any) => any) | null} onclose
 * @property {() => void} [onprogress] long polling calls it when a part of a message arrives
 * @property {(frame: Frame) => void} send
 * @property {(code?: number, reason?: string) => void} close
 * @property {boolean} [skipHeartbeat] whether it needs no heartbeats, because it notices by itself that the server is
 *   gone
 * @property {number} [timeout] how many milliseconds the server may be silent during a long-poll request
 */

/** @typedef {new (address: string, protocols?: string[]) => Connection} Transport */

/** @typedef {{code: number, reason: string, wasClean: boolean}} Closed how a connection ended */

// The values of `readyState`.
export const CONNECTING = 0;
export const OPEN = 1;
export const CLOSING = 2;
export const CLOSED = 3;

/** The prefix of the subprotocol that contains the auth token. */
export const BEARER = "base64url.bearer.phx.";
