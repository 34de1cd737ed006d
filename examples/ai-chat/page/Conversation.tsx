import { type KeyboardEvent, type SubmitEvent, useRef, useState } from "react";

import { Bubble } from "./Bubble";
import { RequestError } from "./backend";
import { type ChatProps, type Message, useConversation } from "./useConversation";

const MAX_QUESTION_LENGTH = 4000;
/** After these errors of a stream, the page loads the stored answer, or resumes the one that has replaced it. */
const HANDLED_CODES: unknown[] = ["failed", "silent", "superseded", "incomplete"];

export function Conversation(props: ChatProps) {
  const [draft, setDraft] = useState("");
  const [stopError, setStopError] = useState<Error>();
  const chat = useConversation(props, (unsent) => setDraft((draft) => `${unsent}\n${draft}`.trim()));
  const scroller = useRef<HTMLDivElement>(null);

  const question = draft.trim();
  const excess = question.length - MAX_QUESTION_LENGTH;
  const canSend = question !== "" && excess <= 0 && !chat.isAnswering;
  const last = chat.messages.at(-1);

  function submit(event: SubmitEvent | KeyboardEvent) {
    event.preventDefault();
    if (!canSend) return;
    chat.ask(question);
    setDraft("");
    setStopError(undefined);
    scroller.current?.scrollTo({ top: 0 });
  }

  function submitOnEnter(event: KeyboardEvent) {
    if (event.key === "Enter" && !event.shiftKey && !event.nativeEvent.isComposing) submit(event);
  }

  function stop() {
    setStopError(undefined);
    chat.stop().catch(setStopError);
  }

  /** Only Wingbeat knows the ending of an answer whose worker has died, or has never started. */
  function endingOf(message: Message) {
    if (message.role === "user" || (message === last && chat.isAnswering)) return undefined;
    return message.metadata?.ending ?? (message === last ? chat.answer : message.metadata?.ending);
  }

  return (
    <main>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll. */}
      <div ref={scroller} className="scroller" role="log" aria-label="Messages" aria-busy={chat.isAnswering} tabIndex={0}>
        <div className="messages">
          {!last && <Welcome />}
          {chat.messages.map((message) => (
            <Bubble
              key={message.id}
              message={message}
              ending={endingOf(message)}
              onDecide={message === last && !chat.isAnswering ? chat.decide : undefined}
            />
          ))}
          {chat.isAnswering && <p className="writing">Writing…</p>}
        </div>
      </div>
      <p role="alert">
        {excess > 0
          ? `This question is too long. Remove ${excess} of its ${question.length} characters.`
          : describe((chat.isAnswering && stopError) || chat.error)}
      </p>
      <form onSubmit={submit}>
        <textarea
          aria-label="Question"
          placeholder="Ask a question"
          dir="auto"
          rows={1}
          value={draft}
          onChange={(event) => setDraft(event.target.value)}
          onKeyDown={submitOnEnter}
        />
        {/* Each button keeps its place, so that a double click on Send does not press Stop. */}
        <button type="button" disabled={!chat.isAnswering} onClick={stop}>
          Stop
        </button>
        <button type="submit" className="primary" disabled={!canSend}>
          Send
        </button>
      </form>
    </main>
  );
}

function describe(error: (Error & { code?: unknown }) | undefined) {
  if (!error || HANDLED_CODES.includes(error.code)) return "";
  return error instanceof RequestError ? error.message : "This answer can't be shown while it is being written.";
}

function Welcome() {
  return (
    <div className="welcome">
      <h2>Ask, then reload</h2>
      <p>The answer continues after a reload, and in a second tab.</p>
    </div>
  );
}
