// Connects the page to its conversation. It needs no code to resume an answer: the client joins again by itself, and
// each join is answered with a snapshot that has the text so far.

import { Socket } from "/wingbeat.js";
import { find, Transcript } from "./transcript.js";

/** What the user reads when the server's reason begins with these words. */
const SENTENCES = Object.entries({
  "expected a message": "Your message is too long. Please shorten it.",
  "expected USER:ID": "This address names no conversation. Please start a new chat.",
  "not saved": "This is not saved yet, and may be lost.",
  rate_limited: "That was too fast. Please wait a moment.",
  "the conversation has changed": "The conversation has changed meanwhile. Please try again.",
  "the conversation has reached": "This conversation is full. Please start a new chat.",
  "this conversation belongs": "This conversation belongs to another user. Please start a new chat.",
});

// The address names the conversation, as `#USER:ID`, so a reload or a second tab finds it.
const user = new URLSearchParams(location.search).get("user") ?? "guest";
if (!location.hash) history.replaceState(null, "", `#${user}:${randomId()}`);
addEventListener("hashchange", () => location.reload());
find("#new").search = location.search;

const field = find("#prompt");
const transcript = new Transcript(send, (index) => call("retry", { index }));
const socket = new Socket("/socket", { params: { user } });
const channel = socket.channel(`conversation:${location.hash.slice(1)}`);
let wasRefused = false;

channel.on("turn", ({ index, turn }) => draw(() => transcript.setTurn(index, turn)));
channel.on("text", ({ index, text }) => draw(() => transcript.append(index, text)));
channel.on("status", ({ index, status }) => draw(() => transcript.setStatus(index, status)));
channel.onError(() => showStatus("Reconnecting"));
channel
  .join()
  .receive("ok", ({ turns }) => {
    draw(() => transcript.replace(turns));
    if (wasRefused) showAlert("");
    wasRefused = false;
    showStatus("Connected");
  })
  .receive("error", ({ reason }) => {
    wasRefused = true;
    showStatus("Not connected");
    showError(reason, "The conversation is not available at the moment. The page keeps trying.");
  });
socket.connect();

function randomId() {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** @param {string} text */
function showStatus(text) {
  find("#status").textContent = text;
  find("#status").classList.toggle("connected", text === "Connected");
}

/** @param {string} text */
function showAlert(text) {
  // A refused join is repeated, and a screen reader would announce the same text again.
  if (find("#alert").textContent !== text) find("#alert").textContent = text;
}

/** @param {string} reason from the server @param {string} otherwise the sentence for all other reasons */
function showError(reason, otherwise) {
  console.warn("the server has refused:", reason);
  showAlert(SENTENCES.find(([start]) => reason.startsWith(start))?.[1] ?? otherwise);
}

/** Changes the transcript, and follows its end unless the user has scrolled up. @param {() => void} change */
function draw(change) {
  const [main, focused] = [find("main"), document.activeElement];
  const isAtEnd = main.scrollHeight - main.scrollTop - main.clientHeight < 40;
  change();
  find("#empty").hidden = transcript.length > 0;
  find("#send").hidden = transcript.isStreaming;
  find("#stop").hidden = !transcript.isStreaming;
  if (isAtEnd) main.scrollTop = main.scrollHeight;
  if (focused && !focused.checkVisibility()) field.focus();
}

/**
 * Calls the room. Without a connection, the client keeps the call for 10 s.
 * @param {string} event
 * @param {{ index: number, prompt?: string }} payload
 */
function call(event, payload) {
  const unconfirmed = "The server has not confirmed this. Please try again.";
  showAlert("");
  return channel
    .push(event, payload)
    .receive("error", ({ reason }) => showError(reason, unconfirmed))
    .receive("timeout", () => showAlert(unconfirmed));
}

/** @param {string} prompt */
function send(prompt) {
  find("main").scrollTop = find("main").scrollHeight;
  return call("send", { index: transcript.length, prompt });
}

find("form").addEventListener("submit", (/** @type {SubmitEvent} */ event) => {
  event.preventDefault();
  const draft = field.value;
  if (transcript.isStreaming || draft.trim() === "") return;
  // The draft stays until the room has saved it.
  send(draft.trim()).receive("ok", () => {
    if (field.value.startsWith(draft)) field.value = field.value.slice(draft.length);
  });
});

field.addEventListener("keydown", (/** @type {KeyboardEvent} */ event) => {
  if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
  event.preventDefault();
  find("form").requestSubmit();
});

find("#stop").addEventListener("click", () => call("stop", { index: transcript.length - 1 }));

for (const suggestion of find("#empty").querySelectorAll("button")) {
  suggestion.addEventListener("click", () => send(suggestion.textContent));
}
