// The messages of a chat: a question that the user can edit, and an answer with its calls of the tool and its ending.

import type { UIDataTypes, UIMessage } from "ai";
import { useState } from "react";

import { Field } from "./Field";

type Ending = { end: string; reason: string | null } | null;
export type Message = UIMessage<{ ending: Ending }, UIDataTypes, { rename_chat: { input: { title: string }; output: string } }>;
type Actions = { decide: (decision: { id: string; approved: boolean }) => void; regenerate: () => void };

/** By the reason of an ending. Those after `cancelled` come from `backend/model.py`. */
const NOTES: Record<string, string> = {
  user: "You stopped this answer.",
  superseded: "A newer question replaced this answer.",
  lost: "This answer was interrupted.",
  cancelled: "The server restarted during this answer.",
  busy: "The model is busy. Try again in a moment.",
  "content-filter": "The model's content filter ended this answer. Edit your question.",
  context: "This chat is too long for the model. Start a new chat.",
  empty: "The model gave no answer. Try other words.",
  key: "The model's provider has denied this site access.",
  length: "This answer reached its maximum length.",
  model: "The model or its provider has failed. Try again.",
  quota: "This site has used up its quota for the model.",
  timeout: "The model took too long. Try again.",
  tool: "The model asked for a tool that it can't use here.",
  unknown_model: "This site's model is not available.",
};

export const textOf = (message: Message) => message.parts.map((part) => (part.type === "text" ? part.text : "")).join("");

export function Question({ message, canEdit, onEdit }: { message: Message; canEdit: boolean; onEdit: (text: string) => void }) {
  const [edited, setEdited] = useState<string>();
  function submit(text: string) {
    onEdit(text);
    setEdited(undefined);
  }
  if (edited !== undefined) {
    return (
      <article>
        <Field label="New text" text={edited} onChange={setEdited} action="Replace" canSubmit={canEdit} onSubmit={submit}>
          <button type="button" onClick={() => setEdited(undefined)}>Cancel</button>
        </Field>
        <p className="note">This removes all messages below.</p>
      </article>
    );
  }
  return (
    <article className="user">
      <p className="text">{textOf(message)}</p>
      <button type="button" disabled={!canEdit} onClick={() => setEdited(textOf(message))}>Edit</button>
    </article>
  );
}

/** `actions` is set for the chat's last answer, once that has ended. */
export function Answer({ message, ending, actions }: { message: Message; ending?: Ending; actions?: Actions }) {
  return (
    <article className="assistant">
      {message.parts.map((part, index) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: parts have no IDs, and keep their order.
        <Part key={index} part={part} decide={actions?.decide} />
      ))}
      {ending && ending.end !== "ok" && <p className="note">{NOTES[ending.reason ?? ""] ?? "This answer was not finished."}</p>}
      {actions && <button type="button" onClick={actions.regenerate}>Regenerate</button>}
    </article>
  );
}

function Part({ part, decide }: { part: Message["parts"][number]; decide?: Actions["decide"] }) {
  if (part.type === "text") return part.text && <p className="text">{part.text}</p>;
  if (part.type !== "tool-rename_chat") return null;

  let status = "Rename this chat to";
  // Until the backend has taken this tab's decision, that of another tab may win.
  if (part.state === "approval-responded") status = part.approval.approved ? "Asking to rename this chat to" : "Asking not to rename this chat to";
  if (part.state === "output-denied") status = "Did not rename this chat to";
  if (part.state === "output-available") status = "Renamed this chat to";
  if (part.state === "output-error") status = "May have renamed this chat to";
  return (
    <div className="tool">
      <p>{status} “{part.input?.title}”{part.state === "approval-requested" ? "?" : "."}</p>
      {part.state === "approval-requested" && decide && (
        <div>
          <button type="button" onClick={() => decide({ id: part.approval.id, approved: false })}>Deny</button>
          <button type="button" className="primary" onClick={() => decide({ id: part.approval.id, approved: true })}>Approve</button>
        </div>
      )}
    </div>
  );
}
