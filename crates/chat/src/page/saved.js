// The user's topics, drafts and unsent messages, which the tab's storage keeps across a reload.
//
// They belong to a name, so they outlast a session that a restart has ended. Its unsent messages become drafts.

const PREFIX = "wingbeat.saved.";

/** The key under which a `SendQueue` stores the unsent messages of a topic. @param {string} topic */
export const unsentKey = (topic) => `${PREFIX}unsent.${topic}`;

/** The key for `load` and `save` of a topic's draft. @param {string} topic */
export const draftKey = (topic) => `draft.${topic}`;

/** Keeps the saved data if it belongs to `name`, and deletes it otherwise. @param {string} name */
export function openSaved(name) {
  if (load("name") !== name) clearSaved();
  save("name", name);
}

export function clearSaved() {
  for (const key of Object.keys(sessionStorage)) {
    if (key.startsWith(PREFIX)) sessionStorage.removeItem(key);
  }
}

/** Returns the saved text, or an empty one. @param {string} key */
export function load(key) {
  return sessionStorage.getItem(PREFIX + key) ?? "";
}

/** @param {string} key @param {string} text */
export function save(key, text) {
  sessionStorage.removeItem(PREFIX + key);
  try {
    if (text !== "") sessionStorage.setItem(PREFIX + key, text);
  } catch (error) {
    console.warn(`${key} will not survive a reload:`, error);
  }
}
