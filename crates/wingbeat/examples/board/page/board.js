// Connects the page to the board. Rooms need nothing new in a client: each join is answered with a snapshot, and the
// Phoenix client joins again by itself after any error.

import { Socket } from "/wingbeat.js";
import { BOARD, COLOURS, drawCards, find, focusCard, isList, onBoard, textOf } from "./cards.js";
import { drawCursor, hideCursors, watchPointer } from "./cursors.js";
import { Replica } from "./replica.js";

const replica = new Replica(draw, (reason, { payload }) => {
  console.warn("the server has refused an edit:", reason);
  if (reason === "the card is gone") return showLostText(payload);
  const isFull = reason === "the board is full";
  find("#alert").textContent = isFull ? "The board is full. Delete a card first." : "A change was refused and undone.";
});
/** What the page says about its connection. */
let connection = "Connecting";
/** Whether the room's last save has failed. The room then has edits that a restart would lose. */
let isSaveFailing = false;
/** @type {Map<string, string>} what this person wrote on cards that are gone, by the card's id */
const lostTexts = new Map();

const name = find("#name");
name.value = sessionStorage.getItem("name") ?? `Guest ${Math.ceil(Math.random() * 99)}`;

const socket = new Socket("/socket");
socket.connect();
let channel = join();

function join() {
  const channel = socket.channel("board:team", { name: textOf(name).trim() || "Guest" });
  let you = 0;
  channel.on("edited", ({ edit, member, person }) => {
    if (edit.event !== "cursor") replica.handleBroadcast(edit);
    else if (member !== you) drawCursor(member, person.name, edit.payload.at);
  });
  channel.on("saving", ({ is_save_failing }) => {
    isSaveFailing = is_save_failing;
    draw();
  });
  channel.onError(() => showConnection("Reconnecting"));
  channel
    .join()
    .receive("ok", (snapshot) => {
      you = snapshot.you;
      // The room may have loaded an older board in the meantime.
      if (isSaveFailing) find("#alert").textContent = "The board was not saved for a while. Check your recent changes.";
      isSaveFailing = false;
      hideCursors();
      replica.handleSnapshot(channel, snapshot.cards);
      showConnection("Connected");
    })
    .receive("error", ({ reason }) => {
      console.warn("the server has refused the join:", reason);
      isSaveFailing ||= reason === "not saved";
      showConnection("Reconnecting");
    });
  return channel;
}

/** @param {string} text */
function showConnection(text) {
  connection = text;
  draw();
}

/** @param {{ id: string, text?: string }} write */
function showLostText({ id, text }) {
  if (!text) return;
  lostTexts.set(id, text);
  find("#lost textarea").value = [...lostTexts.values()].join("\n\n");
  find("#lost").hidden = false;
}

find("#lost button").addEventListener("click", () => {
  lostTexts.clear();
  find("#lost").hidden = true;
  find("#add").focus();
});

function draw() {
  drawCards(replica);
  find("#empty").hidden = replica.cards.size > 0 || connection === "Connecting";
  find("#cards").ariaBusy = `${replica.hasUnconfirmedEdits}`;
  const trouble = currentTrouble();
  const status = trouble && connection === "Connected" ? trouble.status : connection;
  say(find("#status"), status);
  find("#status").classList.toggle("connected", status === "Connected");
  say(find("#warning"), trouble?.warning ?? "");
}

/** Returns what the page says while edits could be lost. */
function currentTrouble() {
  if (isSaveFailing) {
    return { status: "Not saved", warning: "The server cannot save the board. Copy recent changes: they may be lost." };
  }
  if (replica.lateCards.size === 0) return undefined;
  return { status: "Waiting", warning: "Some changes are not confirmed yet. Keep this page open, or they may be lost." };
}

/** Leaves an unchanged text alone: a screen reader would announce it again. @param {Node} node @param {string} text */
function say(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

// An edit becomes late without any event.
setInterval(() => replica.hasUnconfirmedEdits && draw(), 250);

// The browser asks before it leaves a page that shows something which is stored nowhere.
addEventListener("beforeunload", (event) => {
  if (replica.hasUnconfirmedEdits || isSaveFailing || lostTexts.size > 0) event.preventDefault();
});

/** Returns the free place that is nearest to the top left of the visible part, or a random place if none is free. */
function freePlace() {
  const { scrollLeft, scrollTop, clientWidth, clientHeight } = find("main");
  const [left, top] = isList() ? [0, 0] : [scrollLeft, scrollTop];
  const cards = [...replica.cards.values()];
  let best = { at: onBoard(left + Math.random() * 200, top + Math.random() * 200), distance: Infinity };
  for (let y = top + 36; y + 152 < BOARD.height; y += 24) {
    for (let x = left + 36; x + 208 < BOARD.width; x += 24) {
      const distance = Math.max((x - left + 208) / clientWidth, (y - top + 152) / clientHeight);
      if (distance >= best.distance) break;
      const isFree = cards.every(({ at }) => Math.abs(at[0] - x) >= 232 || Math.abs(at[1] - y) >= 176);
      if (isFree) best = { at: onBoard(x, y), distance };
    }
  }
  return best.at;
}

find("#add").addEventListener("click", () => {
  const id = `${Date.now()}-${Math.random().toString(36).slice(2, 10)}`;
  const colour = COLOURS[replica.cards.size % COLOURS.length] ?? "yellow";
  find("#alert").textContent = "";
  replica.edit("add", { id, card: { text: "", colour, at: freePlace() } });
  focusCard(id);
});

// The name is the payload of the join, so a new name needs a new join.
name.addEventListener("change", () => {
  sessionStorage.setItem("name", name.value);
  channel.leave();
  channel = join();
});

watchPointer((at) => channel.canPush() && channel.push("cursor", { at }));
