// A dialog that asks for confirmation before an action.

import { element } from "./element.js";

/**
 * An input field of the dialog.
 * @typedef {{name: string, label: string, value: string, hint?: string, pattern?: string, maxlength?: number}} Field
 */

/**
 * @typedef {object} Question
 * @property {string} title
 * @property {string} text the consequences of the action
 * @property {string} action the label of the confirming button
 * @property {Field[]} [fields]
 */

/**
 * Resolves with the values of the fields by name, or with `null` if the user cancels.
 * @param {Question} question
 * @returns {Promise<Record<string, string> | null>}
 */
export function confirm({ title, text, action, fields = [] }) {
  const rows = fields.map(({ name, label, value, hint, pattern, maxlength }) =>
    element(
      "label",
      label,
      element("input", { name, value, pattern, maxlength, autocomplete: "off", spellcheck: "false" }),
      ...(hint ? [element("span", { class: "hint" }, hint)] : []),
    ),
  );
  const form = element(
    "form",
    { method: "dialog" },
    element("h2", { id: "confirm-title" }, title),
    element("p", { id: "confirm-text" }, text),
    ...rows,
    element(
      "p",
      { class: "row end" },
      element("button", { value: "", formnovalidate: true, autofocus: fields.length === 0 }, "Cancel"),
      element("button", { value: "do", class: "alarm" }, action),
    ),
  );
  const dialog = element(
    "dialog",
    { class: "ask", "aria-labelledby": "confirm-title", "aria-describedby": "confirm-text" },
    form,
  );
  document.body.append(dialog);
  // Make Enter in a field confirm. By default it would press the first button, which cancels.
  form.addEventListener("keydown", (event) => {
    if (event.key !== "Enter" || !(event.target instanceof HTMLInputElement)) return;
    event.preventDefault();
    form.requestSubmit(form.querySelector("button[value=do]"));
  });
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      const values = Object.fromEntries([...new FormData(form)].map(([name, value]) => [name, `${value}`]));
      dialog.remove();
      resolve(dialog.returnValue === "do" ? values : null);
    });
  });
}
