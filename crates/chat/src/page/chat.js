// The page of the chat: connects the login, the topics and the message field with the server. It finds elements by
// their ids in `index.html`. `loginPage` is the login, `chat` contains the topics.

import { Socket } from "/wingbeat.js";
import { Composer, complain, find } from "./composer.js";
import { Idle } from "./idle.js";
import { clearSaved, openSaved } from "./saved.js";
import { topicName, showCount } from "./topic.js";
import { mayDiscard, Topics } from "./topics.js";
import { Refused, Session } from "./session.js";

/** The time for a WebSocket to open and to answer. After it, the client uses long polling. */
const FALLBACK_MS = 2500;
const CONNECTION = { connecting: "Connecting", open: "Connected", lost: "Reconnecting", removed: "Removed" };

const loginPage = find("login-page");
const chat = find("chat");
const side = find("side");
const menu = find("menu");
const nameField = /** @type {HTMLInputElement} */ (find("name"));
const topicField = /** @type {HTMLInputElement} */ (find("topic"));
/** Whether the page is so narrow that the list of topics is behind a button. The style sheet uses the same width. */
const narrow = matchMedia("(max-width: 47.99rem)");

const session = Session.found();
const composer = new Composer();
const idle = new Idle((away) => topics?.setAway(away));
/** @type {Socket | null} */
let socket = null;
/** @type {Topics | null} */
let topics = null;
let loggingIn = false;
let loggingOut = false;
/** @type {"connecting" | "open" | "lost"} */
let connection = "connecting";

/** @param {unknown} error */
const wordsOf = (error) => (error instanceof Refused ? error.message : "The server cannot be reached. Please try again.");

// This section handles the login.

/** @param {string} reason why the user must log in again; empty if there is no reason */
function showLogin(reason) {
  find("loading").hidden = true;
  chat.hidden = true;
  loginPage.hidden = false;
  document.title = "Wingbeat";
  nameField.value = session.character?.name ?? "";
  complain(nameField, reason);
  nameField.focus();
}

find("login").addEventListener("submit", async (event) => {
  event.preventDefault();
  const name = nameField.value.trim();
  if (name === "") return complain(nameField, "Please enter your name.");
  if (loggingIn) return;
  loggingIn = true;
  try {
    await session.login(name);
    enter();
  } catch (error) {
    complain(nameField, wordsOf(error));
  }
  loggingIn = false;
});

/** Connects with the current token, and shows the topics. */
function enter() {
  find("loading").hidden = true;
  openSaved(session.character?.name ?? "");
  loginPage.hidden = true;
  chat.hidden = false;
  /** @type {Socket} */
  const opened = new Socket("/socket", { params: () => askForParams(opened), longPollFallbackMs: FALLBACK_MS });
  opened.onOpen(() => {
    session.handleOpen();
    showConnection("open");
  });
  opened.onError(() => session.handleError());
  opened.onClose(() => {
    if (socket === opened) showConnection("lost");
  });
  socket = opened;
  topics = new Topics(opened, session, idle, {
    list: find("topics"),
    logs: find("logs"),
    people: find("people"),
    changed: showTopic,
    typing: showTyping,
    news: showNews,
    refused: handleRefused,
    left: handleLeft,
    edit: (text) => composer.append(text),
  });
  showConnection("connecting");
  opened.connect();
  // Showing a topic changes the address, so read it first.
  const requested = topicInAddress();
  const saved = topics.restore();
  if (!requested || !openTopic(requested)) openTopic(saved);
}

/**
 * Returns the parameters for the next connection, with a renewed token if needed. Shows the login if the token is invalid.
 * @param {Socket} asking
 */
async function askForParams(asking) {
  try {
    return await session.params();
  } catch (error) {
    if (socket !== asking) throw error;
    if (error instanceof Refused) handleBadToken(error);
    else showConnection("lost");
    throw error;
  } finally {
    find("me").textContent = session.character?.name ?? "";
  }
}

/** Shows the login. The saved drafts and messages stay for the next login, unless the user has logged out. @param {Refused} error */
function handleBadToken(error) {
  if (!error.isLogout) return leave(`Login failed: ${error.message}. Enter your name to log in again.`);
  const unsent = topics?.unsent ? " Your unsent messages were discarded." : "";
  // The server disconnects this window, too, perhaps before its request to log out has an answer.
  leave(loggingOut ? "" : `You have logged out.${unsent}`);
  clearSaved();
}

/** @param {string} reason why the user must log in again; empty if the user has just logged out */
function leave(reason) {
  const left = socket;
  socket = null;
  topics?.leaveAll();
  topics = null;
  left?.disconnect();
  session.forget();
  showTopic(0);
  find("logout-error").textContent = "";
  showSide(false);
  showLogin(reason);
}

find("logout").addEventListener("click", async () => {
  if (loggingOut || !mayDiscard(topics?.unsent ?? 0)) return;
  const current = socket;
  loggingOut = true;
  find("logout").textContent = "Logging out…";
  find("logout-error").textContent = "";
  const hasEnded = await session.logout().then(() => true, () => false);
  loggingOut = false;
  find("logout").textContent = "Log out";
  if (socket !== current) return;
  if (!hasEnded) {
    find("logout-error").textContent = "The server has not confirmed the logout, so you may still be logged in. Please try again.";
    return;
  }
  leave("");
  clearSaved();
});

/** Shows the state of the connection, or that the user was removed from the shown topic. @param {typeof connection} latest */
function showConnection(latest) {
  connection = latest;
  composer.setConnected(latest === "open");
  const state = latest === "open" && topics?.shown?.isRemoved ? "removed" : latest;
  const status = find("connection");
  if (status.dataset.state === state) return;
  status.dataset.state = state;
  status.textContent = CONNECTION[state];
}

// This section opens and shows the topics.

function topicInAddress() {
  return topicName(new URLSearchParams(location.hash.slice(1)).get("room") ?? "");
}

window.addEventListener("hashchange", () => {
  const name = topicInAddress();
  if (name !== "") openTopic(name);
});

/** Returns whether the topic is shown. @param {string} name */
function openTopic(name) {
  try {
    topics?.open(name);
    complain(topicField, "");
    composer.focus();
    return true;
  } catch (error) {
    topicField.value = name;
    complain(topicField, /** @type {Error} */ (error).message);
    return false;
  }
}

find("rejoin").addEventListener("click", () => {
  topics?.rejoin();
  composer.focus();
});

/** @param {number} unread the unread messages in all topics */
function showTopic(unread) {
  const topic = topics?.shown?.name;
  const heading = find("topic-name");
  const isOther = heading.dataset.topic !== topic;
  heading.dataset.topic = topic ?? "";
  heading.textContent = topic ?? "No topic";
  composer.show(topics?.shown ?? null);
  showConnection(connection);
  find("people").hidden = topic === undefined;
  showCount(find("menu-unread"), unread);
  showTyping();
  document.title = `${unread ? `(${unread}) ` : ""}${topic ?? "No topic"} · Wingbeat`;
  if (!isOther || !topics) return;
  showNews("");
  history.replaceState(null, "", topic ? `#${new URLSearchParams({ room: topic })}` : location.pathname + location.search);
  if (topic === undefined || !side.classList.contains("open")) return;
  showSide(false);
  composer.focus();
}

/** Shows above the message field who else is typing. */
function showTyping() {
  const [typing, words] = [find("typing"), new DocumentFragment()];
  words.append(...(topics?.shown?.typing.words ?? []));
  // Change the element only if its text differs. The `typing` event is repeated while somebody types, but screen
  // readers must announce it only once.
  if (typing.textContent !== words.textContent) typing.replaceChildren(words);
}

/** @param {string} news who has joined or left, for screen readers */
function showNews(news) {
  find("news").textContent = news;
}

/** The user has left a topic. Its button had the focus and is now removed, so this moves the focus to a field. */
function handleLeft() {
  (side.classList.contains("open") || !topics?.shown ? topicField : composer).focus();
}

/**
 * @param {string} name
 * @param {string} reason
 */
function handleRefused(name, reason) {
  showSide(narrow.matches);
  topicField.value = name;
  complain(topicField, `You cannot enter ${name}: ${reason}.`);
  topicField.focus();
}

find("join").addEventListener("submit", (event) => {
  event.preventDefault();
  const name = topicName(topicField.value);
  if (name === "") return complain(topicField, "Please enter the name of a topic.");
  topicField.value = "";
  openTopic(name);
});

/**
 * Opens or closes the list of topics on a narrow page. It covers the messages, which are inert while it is open.
 * @param {boolean} open
 */
function showSide(open) {
  side.classList.toggle("open", open);
  menu.setAttribute("aria-expanded", `${open}`);
  for (const covered of ["people", "logs", "composer"]) find(covered).inert = open;
}

narrow.addEventListener("change", () => showSide(false));

menu.addEventListener("click", () => showSide(!side.classList.contains("open")));

chat.addEventListener("keydown", (event) => {
  if (event.key !== "Escape" || !side.classList.contains("open")) return;
  showSide(false);
  menu.focus();
});

document.addEventListener("visibilitychange", () => {
  if (!document.hidden) topics?.look();
});

// The server checks a stored token before the page uses it.
if (!session.hasToken) {
  showLogin("");
} else {
  try {
    await session.params();
    enter();
  } catch (error) {
    // Forget the token only if the server refused it. If the server is just down, the token works after a reload.
    if (error instanceof Refused) handleBadToken(error);
    else showLogin(wordsOf(error));
  }
}
