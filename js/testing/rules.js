// The standalone server's rules for patterns, permissions and event names.

/** @typedef {"join" | "watch" | "presence" | "send"} Permission */

/**
 * @typedef {object} Claims
 * @property {string | number} sub the user's ID
 * @property {object} [info] the user's meta in presence lists
 * @property {Record<string, Permission[]>} [topics] the permissions by pattern
 */

const PERMISSIONS = ["join", "watch", "presence", "send"];
const RESERVED_EVENT = /^(phx_|chan_reply_|(disconnect|heartbeat|reauth|presence_(state|diff|count)|wingbeat_dropped)$)/;
const RESERVED_TOPIC = /^(phoenix$|phx_|(private\/)?realtime:)/;

/** @param {string} pattern @param {string} topic */
export function matches(pattern, topic) {
  if (pattern === "*") return topic.includes(":");
  return pattern.endsWith("*") ? topic.startsWith(pattern.slice(0, -1)) : topic === pattern;
}

/** @param {unknown} patterns */
export function checkPatterns(patterns) {
  const isPattern = (/** @type {unknown} */ pattern) => typeof pattern === "string" && /^[^*=]*\*?$/.test(pattern);
  if (!Array.isArray(patterns) || !patterns.every(isPattern)) {
    throw new TypeError(`expected a list of patterns such as ["board:*"], found ${JSON.stringify(patterns)}`);
  }
}

/** @param {Record<string, Permission[]>} topics */
export function checkPermissions(topics) {
  checkPatterns(Object.keys(topics));
  for (const list of Object.values(topics)) checkPermissionList(list);
}

/** @param {unknown} list */
export function checkPermissionList(list) {
  if (!Array.isArray(list) || !list.every((name) => PERMISSIONS.includes(name))) {
    throw new TypeError(`expected a list of permissions (${PERMISSIONS.join(", ")}), found ${JSON.stringify(list)}`);
  }
}

/**
 * Returns the permissions in a topic, with those that they include.
 * @param {Record<string, Permission[]>} topics
 * @param {string} topic
 * @returns {Set<Permission>}
 */
export function permissionsIn(topics, topic) {
  if (RESERVED_TOPIC.test(topic)) return new Set();
  const granted = new Set(Object.entries(topics).flatMap(([pattern, list]) => (matches(pattern, topic) ? list : [])));
  if (granted.has("presence")) granted.add("watch");
  if (granted.size > 0) granted.add("join");
  return granted;
}

/** @param {string} event */
export function isReserved(event) {
  return RESERVED_EVENT.test(event);
}

/** @param {unknown} event */
export function checkEvent(event) {
  if (typeof event !== "string") throw new TypeError(`expected a string as the event, found ${typeof event}`);
  if (isReserved(event)) throw new TypeError(`the event "${event}" is reserved by the protocol`);
}
