// Keeps the page equal to the table: joins first, then loads a snapshot, and loads another one after each change.

import { Socket } from "/wingbeat.js";
import { showSnapshot, showStatus } from "./view.js";

/** A node that cannot reach PostgreSQL announces nothing. To notice that, the page loads again after this long a pause. */
const CHECK_MS = 15_000;

/** @type {ReturnType<typeof setTimeout> | undefined} */
let checkTimer;
/** @type {object | null} the request for a snapshot, while one is loading */
let loading = null;
/** Whether the table has changed since the last request. */
let hasChanged = false;

const socket = new Socket("/socket");
const channel = socket.channel("orders");

channel.on("changed", () => {
  hasChanged = true;
  if (!loading) load();
});
// A `state` comes after each join, and whenever the page may have missed a message.
channel.on("phx_history", ({ state }) => {
  if (!state) return;
  showStatus("Loading");
  load();
});
channel.onError(() => showStatus("Reconnecting"));
channel.join();
socket.connect();

async function load() {
  clearTimeout(checkTimer);
  const request = channel.push("load");
  loading = request;
  hasChanged = false;
  const snapshot = await request.answer().catch(pause);
  // Only the latest request counts: an earlier snapshot may be from before a gap. The next join also loads again.
  if (loading !== request || !channel.isJoined()) return;
  loading = null;
  if (snapshot) showSnapshot(snapshot);
  showStatus(snapshot ? "Connected" : "Cannot load the orders. Trying again");
  if (hasChanged || !snapshot) load();
  else checkTimer = setTimeout(() => channel.isJoined() && load(), CHECK_MS);
}

/** Waits before the next attempt. */
function pause() {
  return new Promise((resolve) => setTimeout(resolve, 1000));
}
