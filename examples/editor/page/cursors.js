// Shares the selection of this page, and draws those of the others.
//
// y-codemirror.next can do this, too. But it copies colours from other clients into `style` attributes, which the
// content security policy forbids.

import { Decoration, EditorView, ViewPlugin, WidgetType } from "@codemirror/view";
import { Awareness } from "@y/protocols/awareness.js";
import * as Y from "yjs";

const theme = EditorView.theme({
  ".selection": { background: "oklch(65% 0.15 var(--hue) / 25%)" },
  ".caret": { position: "relative", margin: "0 -1px", borderLeft: "2px solid oklch(58% 0.15 var(--hue))" },
  ".caret::after": {
    content: "attr(data-name)",
    position: "absolute",
    bottom: "100%",
    insetInlineStart: "-2px",
    // A name can have very wide letters, stacked accents, or characters that change the direction.
    maxWidth: "10em",
    overflow: "clip",
    textOverflow: "ellipsis",
    unicodeBidi: "plaintext",
    padding: "0 5px",
    borderRadius: "5px",
    borderEndStartRadius: "0",
    font: "600 11px / 14px system-ui, sans-serif",
    whiteSpace: "nowrap",
    pointerEvents: "none",
    color: "#fff",
    background: "oklch(48% 0.15 var(--hue))",
  },
});

/** The cursors of all pages. With a plain `Awareness`, the provider sends back each cursor that it receives. */
export class QuietAwareness extends Awareness {
  /** The provider sends the cursors that the event `update` names. @param {string} name @param {any[]} values */
  emit(name, values) {
    if (name !== "update" || Object.values(values[0]).flat().includes(this.clientID)) super.emit(name, values);
  }

  /**
   * A client that has removed a cursor ignores it until its clock grows. So after each join, this page forgets the
   * clocks of the others, and advances its own.
   */
  refresh() {
    for (const client of this.meta.keys()) if (client !== this.clientID) this.meta.delete(client);
    this.setLocalState(this.getLocalState());
  }
}

/** Returns everybody who is here. @param {Awareness} awareness */
export function people(awareness) {
  return [...awareness.getStates()].map(([client, { name, selection }]) => ({
    name: (typeof name === "string" && [...name].slice(0, 24).join("")) || "Guest",
    hue: client % 360,
    isLocal: client === awareness.clientID,
    selection,
  }));
}

/** The extension for CodeMirror. @param {Y.Text} text @param {Awareness} awareness */
export function cursors(text, awareness) {
  const share = EditorView.updateListener.of(({ state, view }) => {
    if (!view.hasFocus) return;
    // A relative position names a character, so it stays right while others edit.
    const { anchor, head } = state.selection.main;
    const selection = [anchor, head].map((index) => Y.createRelativePositionFromTypeIndex(text, index));
    const isNew = JSON.stringify(selection) !== JSON.stringify(awareness.getLocalState()?.selection);
    if (isNew) awareness.setLocalStateField("selection", selection);
  });
  const draw = ViewPlugin.define(
    (view) => {
      const redraw = () => queueMicrotask(() => view.dispatch());
      awareness.on("change", redraw);
      return { destroy: () => awareness.off("change", redraw) };
    },
    { decorations: () => decorate(text, awareness) },
  );
  return [share, draw, theme];
}

/** @param {Y.Text} text @param {Awareness} awareness */
function decorate(text, awareness) {
  const ranges = people(awareness).flatMap(({ name, hue, isLocal, selection }) => {
    const [anchor, head] = [indexOf(selection?.[0], text), indexOf(selection?.[1], text)];
    if (isLocal || anchor === undefined || head === undefined) return [];
    const caret = Decoration.widget({ widget: new Caret(name, hue), side: 1 }).range(head);
    if (anchor === head) return [caret];
    // CodeMirror sets this style through the CSS object model, which the policy allows.
    const mark = Decoration.mark({ class: "selection", attributes: { style: `--hue: ${hue}` } });
    return [caret, mark.range(Math.min(anchor, head), Math.max(anchor, head))];
  });
  return Decoration.set(ranges, true);
}

/**
 * Returns the index of a relative position, if this page has its character.
 * @param {unknown} position any JSON, because it comes from another client
 * @param {Y.Text} text
 */
function indexOf(position, text) {
  try {
    const relative = Y.createRelativePositionFromJSON(position);
    const found = Y.createAbsolutePositionFromRelativePosition(relative, /** @type {Y.Doc} */ (text.doc));
    return found?.type === text && Number.isInteger(found.index) ? found.index : undefined;
  } catch {
    return undefined;
  }
}

class Caret extends WidgetType {
  /** @param {string} name @param {number} hue */
  constructor(name, hue) {
    super();
    this.name = name;
    this.hue = hue;
  }

  /** @param {Caret} other */
  eq(other) {
    return other.name === this.name && other.hue === this.hue;
  }

  toDOM() {
    const caret = document.createElement("span");
    caret.className = "caret";
    caret.ariaHidden = "true";
    caret.dataset.name = this.name;
    caret.style.setProperty("--hue", `${this.hue}`);
    return caret;
  }
}
