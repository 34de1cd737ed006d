// The page of the chat: connects the login, the topics and the message field with the server. It finds elements by
// their ids in `index.html`. `loginPage` is the login, `chat` contains the topics.

import { Socket } from "/wingbeat.js";
import { Idle } from "./idle.js";
import { topicName, showCount } from "./topic.js";
import { DEFAULT_TOPIC, Topics } from "./topics.js";
import { Refused, Session } from "./session.js";

/** If at most this many characters are left for a message, the page shows their number. */
const COUNT_FROM = 100;
/** The time for a WebSocket to open and to answer. After it, the client uses long polling. */
const FALLBACK_MS = 2500;
const CONNECTION = { connecting: "Connecting", open: "Connected", lost: "Reconnecting" };

const find = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const loginPage = find("login-page");
const chat = find("chat");
const side = find("side");
const menu = find("menu");
const nameField = /** @type {HTMLInputElement} */ (find("name"));
const topicField = /** @type {HTMLInputElement} */ (find("topic"));
const messageField = /** @type {HTMLTextAreaElement} */ (find("message"));
/** Whether the page is so narrow that the list of topics is behind a button. The style sheet uses the same width. */
const narrow = matchMedia("(max-width: 47.99rem)");

const session = Session.found();
const idle = new Idle((away) => topics?.setAway(away));
/** @type {Socket | null} */
let socket = null;
/** @type {Topics | null} */
let topics = null;
let loggingIn = false;
/** The number of messages that the server has not answered yet. */
let unsent = 0;

/**
 * Shows an error below a field. An empty `reason` removes it.
 * @param {HTMLInputElement | HTMLTextAreaElement} field
 * @param {string} reason
 */
function complain(field, reason) {
  field.setAttribute("aria-invalid", `${reason !== ""}`);
  find(`${field.id}-error`).textContent = reason;
}

/** @param {unknown} error */
const wordsOf = (error) => (error instanceof Refused ? error.message : "The server cannot be reached. Please try again.");

/** @param {Refused} error the server's error about the token */
const refusal = (error) => `Login failed: ${error.message}. Enter your name to log in again.`;

// This section handles the login.

/** @param {string} reason why the user must log in again; empty if there is no reason */
function showLogin(reason) {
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
  loginPage.hidden = true;
  chat.hidden = false;
  const opened = new Socket("/socket", { params: askForParams, longPollFallbackMs: FALLBACK_MS });
  opened.onOpen(() => {
    session.handleOpen();
    showConnection("open");
  });
  opened.onError(() => session.handleError());
  opened.onClose(() => showConnection("lost"));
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
  });
  showConnection("connecting");
  opened.connect();
  openTopic(topicInAddress() || DEFAULT_TOPIC);
}

/** Returns the parameters for the next connection, with a renewed token if needed. Logs out if the token is invalid. */
async function askForParams() {
  try {
    return await session.params();
  } catch (error) {
    if (error instanceof Refused) leave(refusal(error));
    else showConnection("lost");
    throw error;
  } finally {
    find("me").textContent = session.character?.name ?? "";
  }
}

/** @param {string} reason why the user was logged out; empty if the user wanted it */
function leave(reason) {
  topics?.leaveAll();
  socket?.disconnect();
  session.forget();
  messageField.value = "";
  fitMessage();
  showSide(false);
  showLogin(reason);
}

find("logout").addEventListener("click", () => leave(""));

/** @param {keyof typeof CONNECTION} state */
function showConnection(state) {
  const connection = find("connection");
  if (connection.dataset.state === state) return;
  connection.dataset.state = state;
  connection.textContent = CONNECTION[state];
  showHint();
}

// This section opens and shows the topics.

function topicInAddress() {
  return topicName(new URLSearchParams(location.hash.slice(1)).get("room") ?? "");
}

window.addEventListener("hashchange", () => {
  const name = topicInAddress();
  if (name !== "") openTopic(name);
});

/** @param {string} name */
function openTopic(name) {
  try {
    topics?.open(name);
    complain(topicField, "");
    messageField.focus();
  } catch (error) {
    complain(topicField, /** @type {Error} */ (error).message);
  }
}

/** @param {number} unread the unread messages in all topics */
function showTopic(unread) {
  const topic = topics?.shown?.name;
  find("topic-name").textContent = topic ?? "No topic";
  find("composer").hidden = topic === undefined;
  find("people").hidden = topic === undefined;
  showCount(find("menu-unread"), unread);
  showTyping();
  document.title = `${unread ? `(${unread}) ` : ""}${topic ?? "No topic"} · Wingbeat`;
  if (topic === undefined || topic === messageField.dataset.topic) return;
  messageField.dataset.topic = topic;
  messageField.placeholder = `Write a message in ${topic}`;
  complain(messageField, "");
  showNews("");
  history.replaceState(null, "", `#${new URLSearchParams({ room: topic })}`);
  if (!side.classList.contains("open")) return;
  showSide(false);
  messageField.focus();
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
  (side.classList.contains("open") || !topics?.shown ? topicField : messageField).focus();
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

// This section sends messages.

find("composer").addEventListener("submit", async (event) => {
  event.preventDefault();
  const message = messageField.value.trim();
  const topic = topics?.shown;
  if (message === "" || !topic) return;
  complain(messageField, "");
  messageField.value = "";
  unsent += 1;
  fitMessage();
  messageField.focus();
  try {
    await topic.say(message);
  } catch (error) {
    handleUnsent(topic, message, /** @type {Error} */ (error).message);
  }
  unsent -= 1;
  showHint();
});

/**
 * Puts a message that was not sent back into the field, before the text that was typed meanwhile. If another topic is
 * shown now, the message appears with the reason in the message list of the topic that it was meant for.
 * @param {import("./topic.js").Topic} topic
 * @param {string} message
 * @param {string} reason
 */
function handleUnsent(topic, message, reason) {
  // U+2068 and U+2069 keep a right-to-left message from reordering the text around it, as `<bdi>` does.
  if (topic !== topics?.shown) return topic.log.note(`${reason} You wrote: \u2068${message}\u2069`);
  complain(messageField, reason);
  messageField.value = messageField.value === "" ? message : `${message}\n${messageField.value}`;
  fitMessage();
}

messageField.addEventListener("keydown", (event) => {
  if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
  event.preventDefault();
  /** @type {HTMLFormElement} */ (find("composer")).requestSubmit();
});

messageField.addEventListener("input", () => {
  fitMessage();
  if (messageField.value.trim() !== "") topics?.shown?.type();
});

/** Adapts the height of the field to its text, and updates the hint below it. */
function fitMessage() {
  messageField.style.height = "auto";
  messageField.style.height = `${messageField.scrollHeight}px`;
  showHint();
}

/** Shows below the field that messages wait for the connection, or how many characters are left. */
function showHint() {
  const left = messageField.maxLength - messageField.value.length;
  const waits = unsent > 0 && find("connection").dataset.state !== "open";
  const count = left <= COUNT_FROM ? `${left} characters left` : "";
  find("message-left").textContent = waits ? "Your messages will be sent when the connection is back." : count;
}

// The server checks a stored token before the page uses it.
if (!session.hasToken) {
  showLogin("");
} else {
  try {
    await session.params();
    enter();
  } catch (error) {
    // Forget the token only if the server refused it. If the server is just down, the token works after a reload.
    if (error instanceof Refused) session.forget();
    showLogin(error instanceof Refused ? refusal(error) : wordsOf(error));
  }
}
