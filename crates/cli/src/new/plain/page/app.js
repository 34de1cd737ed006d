// Shows a login form, then the lobby.

import { SendQueue, Socket } from "/wingbeat.js";

const find = (id) => document.getElementById(id);

/** The socket and the queue of unsent messages, while a user is logged in. */
let socket = null;
let queue = null;

function showStatus(text, isConnected = false) {
  find("status").textContent = text;
  find("status").dataset.connected = isConnected;
}

/** Shows the login form, with an optional reason. */
function showLogin(reason = "") {
  find("chat").hidden = find("logout").hidden = true;
  find("login").hidden = false;
  find("refusal").textContent = reason;
  find("name").focus();
  showStatus("");
}

/** Returns a token for `name`, or throws an error with a user-facing message. */
async function login(name) {
  const headers = { "content-type": "application/json" };
  const request = fetch("/login", { method: "POST", headers, body: JSON.stringify({ name }) });
  const response = await request.catch(() => {
    throw new Error("The server cannot be reached. Please try again.");
  });
  // If the server is down, a reverse proxy responds with HTML.
  const { token, reason } = (await response.json().catch(() => null)) ?? {};
  if (response.ok && token) return token;
  if (typeof reason === "string") throw new Error(reason);
  throw new Error(`The server is not available (status ${response.status}). Please try again.`);
}

function logout(reason) {
  const left = socket;
  socket = null;
  queue.stop();
  left.disconnect();
  sessionStorage.removeItem("token");
  for (const id of ["messages", "unsent"]) find(id).replaceChildren();
  showLogin(reason);
}

/** Connects with this tab's token. */
function enter() {
  find("login").hidden = true;
  find("chat").hidden = find("logout").hidden = false;
  find("message").focus();
  showStatus("Connecting");

  const opened = new Socket("/socket", { authToken: sessionStorage.getItem("token") });
  opened.onClose(({ code }) => {
    if (socket !== opened) return; // logged out
    // The token was rejected because it has expired, another tab has logged out, or the server's secret has changed.
    if (code === 4403) logout("Your login has expired. Please enter your name again.");
    // After any other close, the socket reconnects and the channel rejoins automatically.
    else showStatus("Reconnecting");
  });
  socket = opened;

  const ownName = sessionStorage.getItem("name");
  const lobby = socket.channel("chat:lobby", {}, { history: { last: 100 } });

  // A restarted server can repeat a message, so show each ID of a user only once.
  const shown = new Set();
  function handleShout({ id, from, message }) {
    const key = JSON.stringify([from, id]);
    if (from === ownName) queue.remove(id);
    if (!shown.has(key)) showMessage(from, message, from === ownName);
    shown.add(key);
  }

  // The queue gives each message an ID, and retries until the server confirms or rejects it.
  queue = new SendQueue((shout) => lobby.push("shout", shout), {
    storageKey: `unsent:${ownName}`,
    onChange: showUnsent,
    onSent: (shout) => handleShout({ ...shout, from: ownName }),
  });

  lobby.on("shout", handleShout);
  lobby.onLoad((reason) => {
    if (reason === "gap") showGap();
  });
  lobby
    .join()
    .receive("ok", ({ name }) => {
      find("message").placeholder = `Write as ${name}`;
      showStatus("Connected", true);
    })
    .receive("error", ({ reason }) => {
      console.warn("the server has rejected the join:", reason);
      showStatus("The lobby is not available. Trying again");
    });

  find("shout").onsubmit = (event) => {
    event.preventDefault();
    const message = find("message").value.trim();
    if (message === "") return;
    queue.add({ message });
    find("message").value = "";
    find("message").focus();
  };
  socket.connect();
}

function createLine(heading, message) {
  const line = document.createElement("p");
  line.append(Object.assign(document.createElement("b"), { textContent: heading }));
  line.append(Object.assign(document.createElement("span"), { textContent: message }));
  return line;
}

function createButton(textContent, onclick) {
  return Object.assign(document.createElement("button"), { textContent, onclick });
}

function showMessage(from, message, isOwn) {
  const line = createLine(from, message);
  line.classList.toggle("own", isOwn);
  find("messages").append(line);
  line.scrollIntoView({ block: "nearest" });
}

function showGap() {
  find("messages").append(Object.assign(document.createElement("small"), { textContent: "Some messages may be missing here." }));
}

function showUnsent(unsent) {
  const lines = unsent.map(({ message: shout, status, error }) => {
    if (status !== "rejected") return createLine("Sending…", shout.message);
    const line = createLine(`Not sent: ${error.reason}`, shout.message);
    line.append(createButton("Send again", () => queue.add(shout)), " ");
    line.append(createButton("Discard", () => queue.remove(shout.id)));
    return line;
  });
  find("unsent").replaceChildren(...lines);
  lines.at(-1)?.scrollIntoView({ block: "nearest" });
}

find("login").addEventListener("submit", async (event) => {
  event.preventDefault();
  try {
    const name = find("name").value;
    const token = await login(name);
    if (socket) return; // the form was submitted twice and the other login finished first
    if (name !== sessionStorage.getItem("name")) find("message").value = ""; // the draft of another user
    sessionStorage.setItem("name", name);
    sessionStorage.setItem("token", token);
    enter();
  } catch (error) {
    if (!socket) showLogin(error.message);
  }
});
find("logout").addEventListener("click", async () => {
  // With `keepalive`, the request survives if the user closes the tab.
  const request = fetch("/logout", { method: "POST", body: sessionStorage.getItem("token"), keepalive: true });
  logout();
  // After an expired login, the user's text waits for the next login. After a logout, it must not stay behind.
  sessionStorage.clear();
  find("message").value = "";
  const response = await request.catch(() => null);
  if (response?.status !== 204 && !socket) showLogin("The server did not confirm the logout, so other tabs may still be logged in.");
});

find("loading").hidden = true;
if (sessionStorage.getItem("token")) enter();
else showLogin();
