// Connects the page to the board. Rooms need nothing new in a client: each join is answered with a snapshot, and the
// Phoenix client joins again by itself after any error.

import { Socket } from "/wingbeat.js";
import { COLOURS, copy, drawCards, find, isList, isTooLong, onBoard, revealCard, say, wholeCharacters } from "./cards.js";
import { drawCursor, hideCursors, watchPointer } from "./cursors.js";
import { Replica } from "./replica.js";

/** @typedef {import("/wingbeat.js").Unsent<import("./replica.js").Edit>} Unsent */

find("#unloaded").remove();

const name = find("#name");
name.value = sessionStorage.getItem("name") ?? `Guest ${Math.ceil(Math.random() * 99)}`;

const socket = new Socket("/socket");
socket.connect();
const channel = socket.channel("board:team");
const replica = new Replica((edit) => channel.push("edit", edit), draw, revealCard);
/** @type {Map<string, HTMLElement>} the items in the list of unsent changes, by the ID of their edit */
const items = new Map();
let you = 0;

channel.on("card", ({ id, card }) => replica.handleBroadcast(id, card));
channel.on("cursor", ({ member, name, at }) => member !== you && drawCursor(member, name, at));
channel.onError(() => showStatus("Reconnecting"));
channel
  .join()
  .receive("ok", (snapshot) => {
    you = snapshot.you;
    hideCursors();
    showStatus("Connected");
    replica.handleSnapshot(snapshot.cards);
  })
  .receive("error", ({ reason }) => {
    console.warn("the server has rejected the join:", reason);
    showStatus("Reconnecting");
  });

/** @param {string} text */
function showStatus(text) {
  say(find("#status"), text);
  find("#status").classList.toggle("connected", text === "Connected");
}

function draw() {
  const { cards, queue } = replica;
  drawCards(replica);
  find("#empty").hidden = cards.size > 0 || !channel.isJoined();
  find("#cards").ariaBusy = `${queue.unsent.some(({ status }) => status !== "rejected")}`;
  // A card shows its own pending edits. The list below the board shows all others.
  const listed = queue.unsent.filter(({ message, status }) => status === "rejected" || !cards.has(message.card));
  for (const [id, item] of items) {
    if (listed.some(({ message }) => message.id === id)) continue;
    item.remove();
    items.delete(id);
  }
  listed.forEach(drawUnsent);
}

/** @param {Unsent} unsent */
function drawUnsent({ message: { id, change }, status, error }) {
  const item = items.get(id) ?? find("#unsent").appendChild(copy("#edit"));
  const hasChanged = item.className !== status;
  items.set(id, item);
  item.className = status;
  say(find(".text", item), change.text ?? (change.kind === "delete" ? `Delete “${change.was}”` : "Change a card"));
  say(find(".state", item), status === "rejected" ? `Not sent: ${error.reason}.` : "Sending…");
  find("button", item).hidden = status !== "rejected";
  find("button", item).onclick = ({ detail }) => {
    if (detail > 1) return; // A double click must not discard the next item, too.
    replica.queue.remove(id);
    find("main").focus();
  };
  if (hasChanged) item.scrollIntoView({ block: "nearest" });
}

// Unsent edits survive a reload, but not a closed tab.
addEventListener("beforeunload", (event) => {
  if (replica.queue.unsent.length > 0 || find(".card[data-was]")) event.preventDefault();
});

const field = find("#new");
field.addEventListener("input", () => {
  field.setCustomValidity(isTooLong(field.value) ? "A card holds at most 200 characters." : "");
});

find("form").addEventListener("submit", () => {
  const text = wholeCharacters(field.value).trim();
  if (text === "") return;
  const id = `${Date.now()}-${Math.random().toString(36).slice(2, 10)}`;
  const colour = COLOURS[replica.cards.size % COLOURS.length];
  const { scrollLeft, scrollTop } = find("main");
  // The room moves the card to the nearest free place.
  const at = isList() ? onBoard(36, 36) : onBoard(scrollLeft + 36, scrollTop + 36);
  replica.edit(id, { kind: "add", text, colour, at });
  field.value = "";
  field.focus();
});

name.addEventListener("input", () => sessionStorage.setItem("name", name.value));

// The name only labels the cursor, so it travels with each position.
watchPointer((at) => {
  if (channel.canPush()) channel.push("cursor", { at, name: wholeCharacters(name.value.slice(0, 24)).trim() || "Guest" });
});
