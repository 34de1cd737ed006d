// Connects the page to the board. Rooms need nothing new in a client: each join is answered with a snapshot, and the
// Phoenix client joins again by itself after any error.

import { Socket } from "/wingbeat.js";
import { COLOURS, drawCards, find, focusCard, onBoard } from "./cards.js";
import { drawCursor, hideCursors, watchPointer } from "./cursors.js";
import { Replica } from "./replica.js";

const replica = new Replica(draw, (reason) => {
  find("#alert").textContent = `Not changed: ${reason}.`;
});

const name = find("#name");
name.value = sessionStorage.getItem("name") ?? `Guest ${Math.ceil(Math.random() * 99)}`;

const socket = new Socket("/socket");
socket.connect();
let channel = join();

function join() {
  const channel = socket.channel("board:team", { name: name.value.trim() || "Guest" });
  let you = 0;
  channel.on("edited", ({ edit, member, person }) => {
    if (edit.event !== "cursor") replica.handleBroadcast(edit);
    else if (member !== you) drawCursor(member, person.name, edit.payload.at);
  });
  channel.onError(() => showStatus("Reconnecting"));
  channel
    .join()
    .receive("ok", (snapshot) => {
      you = snapshot.you;
      hideCursors();
      replica.handleSnapshot(channel, snapshot.cards);
      showStatus("Connected");
    })
    .receive("error", ({ reason }) => showStatus(`Reconnecting: ${reason}`));
  return channel;
}

/** @param {string} text */
function showStatus(text) {
  find("#status").textContent = text;
  find("#status").classList.toggle("connected", text === "Connected");
}

function draw() {
  drawCards(replica);
  find("#empty").hidden = replica.cards.size > 0;
  find("#cards").ariaBusy = `${replica.hasUnconfirmedEdits}`;
}

/** Returns a free place in the visible part of the board, or a random one if that part is full. */
function freePlace() {
  const { scrollLeft, scrollTop, clientWidth, clientHeight } = find("main");
  const cards = [...replica.cards.values()];
  for (let y = scrollTop + 36; y + 152 < scrollTop + clientHeight; y += 24) {
    for (let x = scrollLeft + 36; x + 208 < scrollLeft + clientWidth; x += 24) {
      if (cards.every(({ at }) => Math.abs(at[0] - x) >= 232 || Math.abs(at[1] - y) >= 176)) return onBoard(x, y);
    }
  }
  return onBoard(scrollLeft + Math.random() * (clientWidth - 208), scrollTop + Math.random() * (clientHeight - 152));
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
