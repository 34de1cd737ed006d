// The form for sending a message or frame as the client or as the server. The names of its fields are those of `Draft`,
// which `outgoing.js` converts to a request.

import { element } from "./element.js";
import { outgoing } from "./outgoing.js";

/** @typedef {import("./outgoing.js").Draft} Draft */
/** @typedef {import("./protocol.js").Connection} Connection */
/** @typedef {import("./protocol.js").Side} Side */
/** @typedef {import("./protocol.js").Welcome} Welcome */

const KINDS = /** @type {const} */ ([
  ["channel", "Channel message"],
  ["text", "Text"],
  ["binary", "Bytes"],
  ["raw", "Raw frame"],
]);

/** The fields of the form. `kinds` lists the kinds of message for which a field is shown. */
const FIELDS = /** @type {const} */ ([
  { name: "topic", label: "Topic", kinds: ["channel"], list: "topics-known" },
  { name: "event", label: "Event", kinds: ["channel"] },
  { name: "joinRef", label: "Join ref", kinds: ["channel"], hint: "Filled in if the inspector has seen the join." },
  { name: "ref", label: "Ref", kinds: ["channel"], hint: "The reply has the same ref; leave it empty for no reply." },
  { name: "payload", label: "Payload, as JSON", kinds: ["channel"], isLong: true },
  { name: "text", label: "Text", kinds: ["text"], isLong: true },
  {
    name: "hex",
    label: "Bytes, as hexadecimal digits",
    kinds: ["binary", "raw"],
    isLong: true,
    hint:
      "These bytes are sent unchanged, valid or not, and include the frame header: 81 05 48 65 6c 6c 6f as a server, " +
      "81 85 37 fa 21 3d 7f 9f 4d 51 58 as a client.",
  },
]);

/** The last input. It is kept for the next time that the form opens. @type {Draft & {from: Side}} */
let draft = { kind: "", from: "server", payload: "{}" };

/** Sets the values that the form for sending has when it next opens. @param {Partial<typeof draft>} begun */
export function begin(begun) {
  draft = { ...draft, ...begun };
}

/**
 * @param {Connection} connection
 * @param {Welcome["can"]} can
 * @param {object} handlers
 * @param {(event: string, payload: object) => Promise<any>} handlers.ask
 * @param {(topic: string) => Promise<string | undefined>} handlers.joinRef returns the ref with which the client joined
 * a topic, if its join was recorded
 */
export function composer(connection, can, { ask, joinRef }) {
  const sides = [
    ...(can.toClient ? [["server", "To the client, as the server"]] : []),
    ...(can.toServer ? [["client", "To the server, as the client"]] : []),
  ];
  if (!sides.some(([side]) => side === draft.from)) draft.from = /** @type {Side} */ (sides[0]?.[0] ?? "server");
  if (draft.kind === "") draft.kind = connection.topics.length > 0 ? "channel" : "text";
  const choice = (
    /** @type {string} */ name,
    /** @type {readonly (readonly string[])[]} */ choices,
    /** @type {string} */ chosen,
  ) =>
    element(
      "span",
      { class: "either" },
      ...choices.map(([value, label]) =>
        element("label", element("input", { type: "radio", name, value, checked: value === chosen }), label ?? ""),
      ),
    );
  const group = (/** @type {string} */ legend, /** @type {HTMLElement} */ choices) =>
    element("fieldset", element("legend", legend), choices);
  const fields = FIELDS.map((field) => input(field));
  const status = element("p", { role: "status" });
  const known = element(
    "datalist",
    { id: "topics-known" },
    ...connection.topics.map((topic) => element("option", { value: topic })),
  );
  const form = element(
    "form",
    { class: "composer" },
    group("Where to", choice("from", sides, draft.from)),
    group("What", choice("kind", KINDS, draft.kind)),
    ...fields,
    known,
    element("p", { class: "row" }, element("button", { class: "primary" }, "Send"), status),
  );
  const read = () => {
    draft = /** @type {typeof draft} */ ({ ...draft, ...Object.fromEntries(new FormData(form)) });
    for (const [index, { kinds }] of FIELDS.entries()) {
      const field = fields[index];
      if (field) field.hidden = !(/** @type {readonly string[]} */ (kinds).includes(draft.kind));
    }
  };
  read();
  form.addEventListener("input", read);
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    read();
    status.className = "";
    status.textContent = "";
    try {
      const needsRef = draft.kind === "channel" && draft.from === "client" && !draft.joinRef;
      const found = needsRef ? await joinRef(draft.topic ?? "") : undefined;
      await ask(...outgoing(connection.id, draft.from, found === undefined ? draft : { ...draft, joinRef: found }));
      status.textContent = "Sent.";
    } catch (error) {
      status.className = "error";
      status.textContent = `Not sent. ${/** @type {Error} */ (error).message}`;
    }
  });
  return form;
}

/** @param {typeof FIELDS[number]} field */
function input(field) {
  const { name, label } = field;
  const value = draft[name] ?? "";
  const attributes = { name, spellcheck: "false", autocomplete: "off", class: "code" };
  const control =
    "isLong" in field
      ? element("textarea", { ...attributes, rows: 3 }, value)
      : element("input", { ...attributes, value, list: "list" in field ? field.list : undefined });
  const hint = "hint" in field ? [element("span", { class: "hint" }, field.hint)] : [];
  return element("label", { class: "isLong" in field ? "long" : "" }, label, control, ...hint);
}
