// Runs a JavaScript client in this process.

import { WebSocket } from "ws";

import { client, keepPlace } from "../../../kit/clients.js";
import { drive } from "./script.js";

/** @param {string} name a client of the kit */
export function inNode(name) {
  return async (/** @type {import("./script.js").Options} */ options) => {
    const library = await client(name);
    return drive({ library, WebSocket, keepPlace: name === "wingbeat" ? undefined : keepPlace }, options);
  };
}
