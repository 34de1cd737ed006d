// The access token. It arrives in the URL, is removed from there at once, and is stored for this tab only.

const STORAGE_KEY = "wingbeat.inspector.token";

/** Returns the token from `#token=..` in the URL or from the tab's storage, or `null`. */
export function findToken() {
  const fragment = new URLSearchParams(location.hash.slice(1));
  const token = fragment.get("token");
  if (token === null) return sessionStorage.getItem(STORAGE_KEY);
  fragment.delete("token");
  const rest = fragment.size > 0 ? `#${fragment}` : "";
  history.replaceState(null, "", location.pathname + location.search + rest);
  keepToken(token);
  return token;
}

/** @param {string} token */
export function keepToken(token) {
  sessionStorage.setItem(STORAGE_KEY, token);
}
