// The page's elements and the functions that update them.

import type { SendQueue } from "wingbeat";

function find<T extends HTMLElement>(id: string, type: new () => T): T {
  const element = document.getElementById(id);
  if (element instanceof type) return element;
  throw new Error(`index.html has no ${type.name} with the id ${id}`);
}

export const loginForm = find("login", HTMLFormElement);
export const nameInput = find("name", HTMLInputElement);
export const logoutButton = find("logout", HTMLButtonElement);
export const shoutForm = find("shout", HTMLFormElement);
export const messageInput = find("message", HTMLInputElement);
const status = find("status", HTMLElement);
const refusal = find("refusal", HTMLElement);
const chat = find("chat", HTMLElement);
const people = find("people", HTMLElement);
const messages = find("messages", HTMLElement);
const unsent = find("unsent", HTMLElement);
const note = find("note", HTMLElement);

find("loading", HTMLElement).hidden = true;

/** Shows the login form, with an optional reason. */
export function showLogin(reason = "") {
  chat.hidden = logoutButton.hidden = true;
  loginForm.hidden = false;
  refusal.textContent = reason;
  nameInput.focus();
  showStatus("");
}

/** Shows an empty chat. */
export function showChat() {
  for (const element of [people, messages, unsent, note]) element.replaceChildren();
  loginForm.hidden = true;
  chat.hidden = logoutButton.hidden = false;
  messageInput.focus();
}

export function showStatus(text: string, isConnected = false) {
  status.textContent = text;
  status.dataset.connected = String(isConnected);
}

export function showAlone(isAlone: boolean) {
  note.textContent = isAlone ? "Nobody else is here." : "";
}

export function showGap() {
  messages.append(Object.assign(document.createElement("small"), { textContent: "Some messages may be missing here." }));
}

export function showPeople(list: { name: string; since: Date }[]) {
  const items = list.map(({ name, since }) => {
    const item = document.createElement("li");
    item.textContent = name;
    item.title = `Here since ${since.toLocaleTimeString()}`;
    return item;
  });
  people.replaceChildren(...items);
}

export function showMessage(from: string, message: string, isOwn: boolean) {
  const line = createLine(from, message);
  line.classList.toggle("own", isOwn);
  messages.append(line);
  line.scrollIntoView({ block: "nearest" });
}

export function showUnsent(queue: SendQueue<{ message: string }>) {
  const lines = queue.unsent.map(({ message: shout, status, error }) => {
    if (status !== "rejected") return createLine("Sending…", shout.message);
    const line = createLine(`Not sent: ${error.reason}`, shout.message);
    line.append(createButton("Send again", () => queue.add(shout)), " ");
    line.append(createButton("Discard", () => queue.remove(shout.id)));
    return line;
  });
  unsent.replaceChildren(...lines);
  lines.at(-1)?.scrollIntoView({ block: "nearest" });
}

function createLine(heading: string, message: string) {
  const line = document.createElement("p");
  line.append(Object.assign(document.createElement("b"), { textContent: heading }));
  line.append(Object.assign(document.createElement("span"), { textContent: message }));
  return line;
}

function createButton(textContent: string, onclick: () => void) {
  return Object.assign(document.createElement("button"), { textContent, onclick });
}
