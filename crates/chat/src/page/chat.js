// The page of the chat: connects the login, the topics and the message field with the server. It finds elements by
// their ids in `index.html`. `loginPage` is the login, `chat` contains the topics.

import { Socket } from "/wingbeat.js";
import { Composer, complain, find } from "./composer.js";
import { Idle } from "./idle.js";
import { clearSaved, load, openSaved } from "./saved.js";
import { topicName, showCount } from "./topic.js";
import { mayDiscard, Topics } from "./topics.js";
import { Refused, Session } from "./session.js";

/** The time for a WebSocket to open and to answer. After it, the client uses long polling. */
const FALLBACK_MS = 2500;
const CONNECTION = { connecting: "Connecting", open: "Connected", lost: "Reconnecting", removed: "Removed" };
const UNCONFIRMED_LOGOUT = "The server has not confirmed the logout, so you may still be logged in. Please try again.";

const loginPage = find("login-page");
const chat = find("chat");
const side = find("side");
const menu = find("menu");
const nameField = /** @type {HTMLInputElement} */ (find("name"));
const topicField = /** @type {HTMLInputElement} */ (find("topic"));
/** Whether the page is so narrow that the list of topics is behind a button. The style sheet uses the same width. */
const narrow = matchMedia("(max-width: 47.99rem)");

const composer = new Composer();
const idle = new Idle((away) => topics?.setAway(away));
let session = Session.found();
/** @type {Socket | null} */
let socket = null;
/** @type {Topics | null} */
let topics = null;
let loggingIn = false;
let loggingOut = false;
/** @type {"connecting" | "open" | "lost"} */
let connection = "connecting";

// This section handles the login.

/** @param {string} reason why the user must log in again; empty if there is no reason */
function showLogin(reason) {
  find("loading").hidden = true;
  chat.hidden = true;
  loginPage.hidden = false;
  document.title = "Wingbeat";
  nameField.value = load("name");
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
    enter(await Session.login(name));
  } catch (error) {
    complain(nameField, error instanceof Refused ? error.message : "The server cannot be reached. Please try again.");
  }
  loggingIn = false;
});

/** Connects, and shows the topics. @param {Session} entered */
function enter(entered) {
  session = entered;
  openSaved(entered.character.name);
  find("me").textContent = entered.character.name;
  find("loading").hidden = true;
  loginPage.hidden = true;
  chat.hidden = false;
  const authToken = entered.tokens((isLogout) => leave(entered, isLogout || loggingOut));
  const opened = new Socket("/socket", { authToken, longPollFallbackMs: FALLBACK_MS });
  opened.onOpen(() => showConnection("open"));
  opened.onClose(() => {
    if (socket === opened) showConnection("lost");
  });
  socket = opened;
  topics = new Topics(opened, entered, idle, {
    list: find("topics"),
    logs: find("logs"),
    people: find("people"),
    changed: showTopic,
    typing: showTyping,
    news: showNews,
    chosen: returnToMessages,
    left: handleLeft,
    edit: (text) => composer.append(text),
  });
  showConnection("connecting");
  opened.connect();
  // Showing a topic changes the address, so read it first.
  const requested = topicInAddress();
  const saved = topics.restore();
  if (topics.objection(requested)) openTopic(saved);
  if (requested) openTopic(requested);
}

/**
 * Shows the login after a session has ended. Only a logout deletes the saved topics and drafts.
 * @param {Session} ended
 * @param {boolean} isLogout
 */
function leave(ended, isLogout) {
  if (ended !== session) return;
  const reason = explainEnd(isLogout);
  const left = socket;
  session = null;
  socket = null;
  topics?.leaveAll();
  topics = null;
  left?.disconnect();
  ended.forget();
  showTopic(0);
  find("logout-error").textContent = "";
  showSide(false);
  showLogin(reason);
  if (!isLogout) return;
  clearSaved();
  ended.recordLogout();
}

/** Tells the user why the login appears, and what happens to unsent messages. @param {boolean} isLogout */
function explainEnd(isLogout) {
  if (loggingOut) return "";
  if (isLogout) return `You have logged out.${topics?.unsent ? " Your unsent messages were discarded." : ""}`;
  if (topics?.unsent) return "Your session has ended. Log in with the same name to get your unconfirmed messages back as drafts.";
  return "Your session has ended. Please log in again.";
}

/** Shows the login if another window has logged out. */
function checkLogout() {
  if (session?.hasLoggedOut) leave(session, true);
}

window.addEventListener("storage", checkLogout);
// The back button can return to a page that was frozen during the logout.
window.addEventListener("pageshow", checkLogout);

find("logout").addEventListener("click", async () => {
  const ending = session;
  if (!ending || loggingOut || !mayDiscard(topics?.unsent ?? 0)) return;
  loggingOut = true;
  find("logout").textContent = "Logging out…";
  find("logout-error").textContent = "";
  const hasEnded = await ending.logout().then(() => true, () => false);
  if (hasEnded) leave(ending, true);
  else if (ending === session) find("logout-error").textContent = UNCONFIRMED_LOGOUT;
  loggingOut = false;
  find("logout").textContent = "Log out";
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

/** Shows a topic, or the reason why it cannot be opened. @param {string} name */
function openTopic(name) {
  if (!topics) return;
  const objection = topics.objection(name);
  complain(topicField, objection);
  showSide(objection !== "" && narrow.matches);
  if (objection) {
    topicField.value = name;
    topicField.focus();
  } else {
    topics.open(name);
    composer.focus();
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
  if (topic !== undefined) returnToMessages();
}

/** Closes the list of topics if it covers the messages. */
function returnToMessages() {
  if (!side.classList.contains("open")) return;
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

if (session) enter(session);
else showLogin("");
checkLogout();
