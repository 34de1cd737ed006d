// Promises for the callbacks of a channel. They work with each client of `clients.js`.

import assert from "node:assert/strict";
import { afterEach } from "node:test";

import { PATIENCE } from "./wait.js";

/** @typedef {import("./clients.js").Library} Library */

/**
 * Returns the reply to a push or a join.
 * @param {Library} push
 * @returns {Promise<{ status: string, response: any }>}
 */
export function answer(push) {
  return new Promise((resolve) => {
    for (const status of ["ok", "error", "timeout"]) {
      push.receive(status, (/** @type {unknown} */ response) => resolve({ status, response }));
    }
  });
}

/** Returns the response to a push or a join, and throws unless its status is `ok`. @param {Library} push */
export async function answered(push) {
  const { status, response } = await answer(push);
  if (status !== "ok") throw new Error(`${status}: ${JSON.stringify(response)}`);
  return response;
}

/**
 * Returns the payload of the next message with this event.
 * @param {Library} channel
 * @param {string} event
 * @returns {Promise<any>}
 */
export function next(channel, event) {
  return new Promise((resolve) => {
    const ref = channel.on(event, (/** @type {unknown} */ payload) => {
      channel.off(event, ref);
      resolve(payload);
    });
  });
}

/** Joins a topic whose reply is empty, and returns the channel. @param {Library} socket @param {string} topic */
export async function join(socket, topic, params = {}) {
  const channel = socket.channel(topic, params);
  assert.deepEqual(await answer(channel.join()), { status: "ok", response: {} });
  return channel;
}

/**
 * Returns a function that creates sockets, which are disconnected after each test. They reconnect at once, and their
 * pushes wait as long as the kit does.
 * @param {Library} Socket
 * @param {Library} transport
 */
export function socketMaker(Socket, transport) {
  /** @type {Library[]} */
  const sockets = [];
  afterEach(() => {
    for (const socket of sockets.splice(0)) socket.disconnect();
  });
  const timeouts = { timeout: PATIENCE, longpollerTimeout: PATIENCE };
  const defaults = { transport, ...timeouts, reconnectAfterMs: () => 20, rejoinAfterMs: () => 20 };
  return (/** @type {string} */ url, options = {}) => {
    const socket = new Socket(url, { ...defaults, ...options });
    sockets.push(socket);
    return socket;
  };
}
