// Finds elements of the page and creates new ones. Strings become text, never HTML, because many of them come from
// recorded messages.

/**
 * Returns an element of `index.html`. Throws if it does not exist.
 * @template {HTMLElement} [T=HTMLElement]
 * @param {string} id
 * @returns {T}
 */
export function find(id) {
  const found = document.getElementById(id);
  if (!found) throw new Error(`index.html has no element "${id}"`);
  return /** @type {T} */ (found);
}

/**
 * Attributes of a new element. A function becomes a listener for the event of that name. `false` and `undefined` values
 * are left out.
 * @typedef {Record<string, string | number | boolean | undefined | ((event: any) => void)>} Attributes
 */

/**
 * Creates an element. The attributes are optional: `first` may also be the first child.
 * @template {keyof HTMLElementTagNameMap} T
 * @param {T} tag
 * @param {Attributes | Node | string} [first]
 * @param {(Node | string)[]} rest
 */
export function element(tag, first = {}, ...rest) {
  const made = document.createElement(tag);
  const isChild = typeof first === "string" || first instanceof Node;
  const [attributes, children] = isChild ? [{}, [first, ...rest]] : [first, rest];
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") made.addEventListener(name, value);
    else if (value === true) made.setAttribute(name, "");
    else if (value !== false && value !== undefined) made.setAttribute(name, `${value}`);
  }
  // Do not escape the text of a textarea, because the user edits it and it is then sent unchanged.
  made.append(...children.map((child) => (typeof child === "string" && tag !== "textarea" ? escaped(child) : child)));
  return made;
}

/**
 * Replaces the characters that set the direction of text by their JSON escapes. They are invisible, and would reorder
 * the text after them.
 * @param {string} text
 */
export function escaped(text) {
  return text.replace(/[\u202a-\u202e\u2066-\u2069]/g, (control) => `\\u${control.charCodeAt(0).toString(16)}`);
}

/**
 * Creates a `<dl>` list of names and values.
 * @param {[string, Node | string][]} entries
 */
export function definitions(entries) {
  const pairs = entries.map(([name, value]) => element("div", element("dt", name), element("dd", value)));
  return element("dl", ...pairs);
}
