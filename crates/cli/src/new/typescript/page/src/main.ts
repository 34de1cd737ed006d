// Shows a login form, then the lobby. Event and payload types are generated from the server's Rust code.

import { Presence, SendQueue, Socket } from "wingbeat";

import type { ChatTopic, Routes } from "./channels.ts";
import { login } from "./login.ts";
import * as view from "./view.ts";

type ShoutPush = ChatTopic["push"]["shout"]["payload"];

/** The socket and the queue of unsent messages, while a user is logged in. */
let socket: Socket<Routes> | null = null;
let queue: SendQueue<{ message: string }> | null = null;

function enter(token: string, name: string) {
  view.showChat();
  view.showStatus("Connecting");
  const opened = new Socket<Routes>("/socket", { authToken: token, longPollFallbackMs: 2500 });
  opened.onClose(({ code, reason }) => {
    if (socket !== opened) return; // logged out
    // The token was rejected because it has expired, another tab has logged out, or the server's secret has changed.
    // WebSockets report this in the close code, long polling in the reason.
    if (code === 4403 || reason === "forbidden") logout("Your login has expired. Please enter your name again.");
    // After any other close, the socket reconnects and the channel rejoins automatically.
    else view.showStatus("Reconnecting");
  });
  socket = opened;
  queue = joinLobby(opened, name);
  opened.connect();
}

function joinLobby(socket: Socket<Routes>, ownName: string) {
  const lobby = socket.channel("chat:lobby", {}, { history: { last: 100 } });

  // A restarted server can repeat a message, so show each ID of a user only once.
  const shown = new Set<string>();
  function showOnce(name: string, { id, message }: ShoutPush) {
    const key = JSON.stringify([name, id]);
    if (name === ownName) queue.remove(id);
    if (!shown.has(key)) view.showMessage(name, message, name === ownName);
    shown.add(key);
  }

  // The queue gives each message an ID, and retries until the server confirms or rejects it.
  const send = (shout: ShoutPush) =>
    lobby.push("shout", shout).receive("ok", ({ listeners }) => view.showAlone(listeners === 0));
  const queue = new SendQueue<{ message: string }>(send, {
    storageKey: `unsent:${ownName}`,
    onChange: () => view.showUnsent(queue),
    onSent: (shout) => showOnce(ownName, shout),
  });

  lobby.on("shout", (shout) => showOnce(shout.from, shout));
  lobby.onLoad((reason) => {
    if (reason === "gap") view.showGap();
  });

  const presence = new Presence(lobby);
  presence.onSync(() => {
    // A user has one meta for each open window.
    const people = presence.list((name, { metas }) => {
      const since = Math.min(...metas.map((meta) => meta.since));
      return { name, since: new Date(since * 1000) };
    });
    view.showPeople(people);
    if (people.length > 1) view.showAlone(false);
  });

  lobby
    .join()
    .receive("ok", ({ name }) => {
      view.messageInput.placeholder = `Write as ${name}`;
      view.showStatus("Connected", true);
    })
    .receive("error", ({ reason }) => {
      console.warn("the server has rejected the join:", reason);
      view.showStatus("The lobby is not available. Trying again");
    });

  view.shoutForm.onsubmit = (event) => {
    event.preventDefault();
    const message = view.messageInput.value.trim();
    if (message === "") return;
    queue.add({ message });
    view.messageInput.value = "";
    view.messageInput.focus();
  };
  return queue;
}

function logout(reason?: string) {
  const left = socket;
  socket = null;
  queue?.stop();
  left?.disconnect();
  sessionStorage.removeItem("token");
  view.showLogin(reason);
}

view.loginForm.addEventListener("submit", async (event) => {
  event.preventDefault();
  try {
    const name = view.nameInput.value;
    const token = await login(name);
    if (socket) return; // the form was submitted twice and the other login finished first
    if (name !== sessionStorage.getItem("name")) view.messageInput.value = ""; // the draft of another user
    sessionStorage.setItem("name", name);
    sessionStorage.setItem("token", token);
    enter(token, name);
  } catch (error) {
    if (!socket) view.showLogin(error instanceof Error ? error.message : String(error));
  }
});
view.logoutButton.addEventListener("click", async () => {
  // With `keepalive`, the request survives if the user closes the tab.
  const request = fetch("/logout", { method: "POST", body: sessionStorage.getItem("token"), keepalive: true });
  logout();
  // After an expired login, the user's text waits for the next login. After a logout, it must not stay behind.
  sessionStorage.clear();
  view.messageInput.value = "";
  const response = await request.catch(() => null);
  if (response?.status !== 204 && !socket) view.showLogin("The server did not confirm the logout, so other tabs may still be logged in.");
});

const token = sessionStorage.getItem("token");
if (token) enter(token, sessionStorage.getItem("name") ?? "");
else view.showLogin();
