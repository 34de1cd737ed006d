// Keeps what the room has not saved over a reload. Each tab has its own `sessionStorage`, so tabs do not interfere.
//
// A draft is a whole Yjs document, which the page merges with the room's. A copy is the plain text of a document that
// the room has refused. Only the user can merge that.

/** @typedef {{ unsaved: number, update: Uint8Array }} Draft */

/** @returns {Draft | undefined} */
export function readDraft() {
  const [unsaved, bytes] = [Number(sessionStorage.getItem("unsaved")), sessionStorage.getItem("draft")];
  return bytes ? { unsaved: unsaved || 1, update: Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)) } : undefined;
}

/** @param {Draft | undefined} draft */
export function keepDraft(draft) {
  store("unsaved", `${draft?.unsaved ?? ""}`);
  store("draft", Array.from(draft?.update ?? [], (byte) => String.fromCharCode(byte)).join(""));
}

/** @type {string[]} */
let copies = JSON.parse(sessionStorage.getItem("copies") ?? "[]");
const section = /** @type {HTMLElement} */ (document.querySelector("#copies"));
const field = /** @type {HTMLTextAreaElement} */ (section.querySelector("textarea"));

export const hasCopy = () => copies.length > 0;

/** @param {string} text */
export function keepCopy(text) {
  copies.push(text);
  store("copies", JSON.stringify(copies));
}

/** Shows the copies that differ from the shared text, and drops the others. @param {string} shared */
export function showCopies(shared) {
  setCopies(copies.filter((copy) => copy !== shared));
}

section.querySelector("button")?.addEventListener("click", () => setCopies([]));

/** @param {string[]} texts */
function setCopies(texts) {
  copies = texts;
  store("copies", JSON.stringify(copies));
  field.value = copies.join("\n\n―――\n\n");
  section.hidden = !hasCopy();
}

/** @param {string} key @param {string} value */
function store(key, value) {
  try {
    sessionStorage.setItem(key, value);
  } catch (error) {
    // Browsers store about 5 MB. The page still has the text, and asks before it is closed or reloaded.
    console.warn(`cannot keep the ${key} over a reload`, error);
  }
}
