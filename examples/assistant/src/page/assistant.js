// Connects the page to its conversation. It needs no code to catch up: the client rejoins automatically, and each join
// is answered with a snapshot.

import { SendQueue, Socket } from "/wingbeat.js";
import { drawTranscript, find, say } from "./transcript.js";

/** `turn.rs` has the same limit. */
const MAX_PROMPT_BYTES = 4000;

find("#unloaded").remove();

// The address names the conversation, as `#USER:ID`, so a reload or a second tab finds it.
const user = new URLSearchParams(location.search).get("user") || "guest";
if (!location.hash) history.replaceState(null, "", `#${user}:${randomId()}`);
addEventListener("hashchange", () => location.reload());
find("#new").search = location.search;

const field = find("#prompt");
const topic = `conversation:${location.hash.slice(1)}`;
const socket = new Socket("/socket", { params: { user } });
const channel = socket.channel(topic);
/** @type {import("./transcript.js").Turn[]} */
let turns = [];

/** @type {SendQueue<import("./transcript.js").Call>} */
const queue = new SendQueue((call) => channel.push("question" in call ? "decide" : "send", call), {
  onChange: draw,
  storageKey: `unsent:${user}:${topic}`,
});

channel.on("turn", ({ index, turn }) => {
  turns[index] = turn;
  draw();
});
channel.onError(() => showStatus("Reconnecting"));
channel
  .join()
  .receive("ok", (snapshot) => {
    turns = snapshot.turns;
    showStatus("Connected");
    draw();
  })
  .receive("error", ({ reason }) => showStatus("Not connected", `Cannot open this conversation: ${reason}.`));
socket.connect();

function randomId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** @param {string} text */
function showStatus(text, alert = "") {
  say(find("#status"), text);
  say(find("#alert"), alert);
  find("#status").classList.toggle("connected", text === "Connected");
}

/** Updates the transcript, and follows its end unless the user has scrolled up. */
function draw() {
  const main = find("main");
  const focused = document.activeElement;
  const isAtEnd = main.scrollHeight - main.scrollTop - main.clientHeight < 40;
  drawTranscript(turns, queue);
  find("#empty").hidden = turns.length > 0 || queue.unsent.length > 0;
  if (isAtEnd) main.scrollTop = main.scrollHeight;
  if (focused && !focused.checkVisibility()) field.focus();
}

/** @param {string} prompt */
function send(prompt) {
  // The server can't parse half of a surrogate pair.
  queue.add({ prompt: prompt.replace(/\p{Surrogate}/gu, "\ufffd") });
  find("main").scrollTop = find("main").scrollHeight;
}

find("form").addEventListener("submit", () => {
  if (field.value.trim() === "") return;
  send(field.value.trim());
  field.value = "";
  field.focus();
});

field.addEventListener("input", () => {
  const isTooLong = new Blob([field.value]).size > MAX_PROMPT_BYTES;
  field.setCustomValidity(isTooLong ? "Your message is too long. Please shorten it." : "");
});

field.addEventListener("keydown", (/** @type {KeyboardEvent} */ event) => {
  if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
  event.preventDefault();
  find("form").requestSubmit();
});

for (const suggestion of find("#empty").querySelectorAll("button")) {
  suggestion.addEventListener("click", () => send(suggestion.textContent));
}

// Unsent messages survive a reload, but not a closed tab.
addEventListener("beforeunload", (event) => {
  if (queue.unsent.length > 0) event.preventDefault();
});
