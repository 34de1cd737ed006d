// One message, with its calls of the tool and a note on how it has ended.

import type { Ending, Message, Question } from "./useConversation";

const UNFINISHED = "This answer was not finished.";

/** By the reason of an ending. Those after `cancelled` come from `backend/model.py`. */
const NOTES: Record<string, string> = {
  user: "You stopped this answer.",
  superseded: "A newer question replaced this answer.",
  lost: "This answer was interrupted. Ask again.",
  cancelled: "The server restarted during this answer. Ask again.",
  busy: "The model is busy. Try again in a moment.",
  context: "This chat is too long for the model. Start a new chat.",
  empty: "The model gave no answer. Try other words.",
  filter: "The model's content filter ended this answer.",
  key: "The model's provider has denied this site access.",
  length: "This answer reached its maximum length.",
  quota: "This site has used up its quota for the model.",
  timeout: "The model stopped responding. Ask again.",
  unknown_model: "This site's model is not available.",
};

type Decide = (approval: string, approved: boolean) => void;
/** `ending` is `null` if the answer has ended without a trace. `onDecide` is set while the user can approve a call. */
type Props = { message: Message; ending?: Ending | null; onDecide?: Decide };

export function Bubble({ message, ending, onDecide }: Props) {
  const hasNote = ending !== undefined && ending?.end !== "ok";
  return (
    <article className={message.role}>
      {message.parts.map((part, index) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: parts have no IDs, and keep their order.
        <Part key={index} part={part} onDecide={onDecide} />
      ))}
      {hasNote && <p className="note">{NOTES[ending?.reason ?? ""] ?? UNFINISHED}</p>}
    </article>
  );
}

/** A question that the stored chat does not have yet. `onEdit` moves a rejected one back to the field. */
export function Outgoing({ question, chat, onEdit }: { question: Question; chat: string; onEdit: () => void }) {
  let note = question.status === "sent" ? "Sent" : "Sending…";
  if (question.status === "rejected") note = `Not sent. ${question.error?.status === 409 ? question.error.body : ""}`;
  return (
    <div className={`user outgoing ${question.status}`}>
      <p className="text">{question.message.text}</p>
      <p className="note">
        {note} {question.message.chat !== chat && <a href={`?chat=${question.message.chat}`}>In another chat</a>}
        {question.status === "rejected" && <button type="button" onClick={onEdit}>Edit</button>}
      </p>
    </div>
  );
}

function Part({ part, onDecide }: { part: Message["parts"][number]; onDecide?: Decide }) {
  if (part.type === "text") return <p className="text">{part.text}</p>;
  if (part.type !== "tool-rename_chat") return null;

  const title = `“${part.input?.title}”`;
  let status = `Rename this chat to ${title}?`;
  if (part.state === "output-available") status = `Renamed this chat to ${title}.`;
  if (part.state === "output-denied") status = `Did not rename this chat to ${title}.`;
  return (
    <div className="tool">
      <p>{status}</p>
      {part.state === "approval-requested" && onDecide && (
        <div>
          <button type="button" onClick={() => onDecide(part.approval.id, false)}>
            Deny
          </button>
          <button type="button" className="primary" onClick={() => onDecide(part.approval.id, true)}>
            Approve
          </button>
        </div>
      )}
    </div>
  );
}
