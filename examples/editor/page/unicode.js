// Extensions of CodeMirror for emoji, right-to-left text and accents.

import { EditorState, Transaction } from "@codemirror/state";
import { Decoration, EditorView } from "@codemirror/view";
import { ySyncAnnotation } from "y-codemirror.next";

/**
 * Whether `index` lies between the two halves that UTF-16 has for a character such as an emoji.
 * @param {import("@codemirror/state").Text} doc
 * @param {number} index
 */
export function isInsideCharacter(doc, index) {
  return /^[\ud800-\udbff][\udc00-\udfff]$/.test(doc.sliceString(index - 1, index + 1));
}

/**
 * Widens each edit to whole characters. From 😀 to 😁, CodeMirror would replace only the second half. Yjs turns both
 * halves of a split character into U+FFFD.
 */
export const wholeCharacters = EditorState.transactionFilter.of((transaction) => {
  if (transaction.annotation(ySyncAnnotation)) return transaction;
  const { startState, newDoc, newSelection: selection, effects, scrollIntoView } = transaction;
  /** @type {import("@codemirror/state").ChangeSpec[]} */
  const changes = [];
  let isWhole = true;
  transaction.changes.iterChanges((from, to, newFrom, newTo, inserted) => {
    const left = Number(isInsideCharacter(startState.doc, from));
    const right = Number(isInsideCharacter(startState.doc, to));
    // A half that is still alone reaches the others as U+FFFD, so this page must show the same.
    const insert = newDoc.sliceString(newFrom - left, newTo + right).replace(/\p{Surrogate}/gu, "\ufffd");
    changes.push({ from: from - left, to: to + right, insert });
    isWhole &&= insert === inserted.toString();
  });
  const userEvent = transaction.annotation(Transaction.userEvent);
  return isWhole ? transaction : { changes, selection, effects, scrollIntoView, userEvent };
});

const paragraph = Decoration.line({ attributes: { dir: "auto" } });
const stack = Decoration.mark({ class: "stack" });
/** Matches a letter with four or more accents or format characters. Such a stack can reach the next line. */
const STACK = /.?[\p{Mark}\p{Format}]{4,}/gu;

/** Gives each paragraph the direction of its first letter, and cuts off stacked accents at the height of their line. */
export const scripts = [
  EditorView.perLineTextDirection.of(true),
  EditorView.theme({ ".stack": { display: "inline-block", overflow: "clip" } }),
  EditorView.decorations.of(({ state: { doc }, visibleRanges }) => {
    const ranges = [];
    for (const { from, to } of visibleRanges) {
      for (let at = from; at <= to; at = doc.lineAt(at).to + 1) ranges.push(paragraph.range(doc.lineAt(at).from));
      for (const { 0: found, index } of doc.sliceString(from, to).matchAll(STACK)) {
        ranges.push(stack.range(from + index, from + index + found.length));
      }
    }
    return Decoration.set(ranges, true);
  }),
];
