import { type KeyboardEvent, type SubmitEvent, useEffect, useRef, useState } from "react";
import { useConnectionState } from "wingbeat/react";

import { Bubble, Outgoing } from "./Bubble";
import { post, RequestError } from "./backend";
import { type ChatProps, type Message, type Question, useConversation } from "./useConversation";

const MAX_QUESTION_LENGTH = 4000;

export function Conversation(props: ChatProps) {
  const draftKey = `draft:${props.user}:${props.id}`;
  const [draft, setDraft] = useState(sessionStorage.getItem(draftKey) ?? "");
  useEffect(() => sessionStorage.setItem(draftKey, draft), [draftKey, draft]);
  const [stopError, setStopError] = useState<Error>();
  const chat = useConversation(props);
  const isOnline = useConnectionState() === "open";
  const scroller = useRef<HTMLDivElement>(null);

  const question = draft.trim();
  const excess = question.length - MAX_QUESTION_LENGTH;
  const canSend = question !== "" && excess <= 0;
  const last = chat.messages.at(-1);
  // Other errors come from a stream, after which the page loads the stored answer or resumes the next one.
  const error = (chat.isAnswering && stopError) || chat.error;

  function submit(event: SubmitEvent | KeyboardEvent) {
    event.preventDefault();
    if (!canSend) return;
    chat.queue.current?.add({ chat: props.id, text: question });
    setDraft("");
    setStopError(undefined);
    scroller.current?.scrollTo({ top: 0 });
  }

  function submitOnEnter(event: KeyboardEvent) {
    if (event.key === "Enter" && !event.shiftKey && !event.nativeEvent.isComposing) submit(event);
  }

  function stop() {
    setStopError(undefined);
    post(`/api/chat/${props.id}/stop`).catch(setStopError);
  }

  function edit({ message }: Question) {
    setDraft(`${message.text}\n${draft}`.trim());
    chat.queue.current?.remove(message.id);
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
          {!last && !chat.outgoing[0] && <p className="welcome">Ask, then reload or open a second tab. The answer continues.</p>}
          {chat.messages.map((message) => (
            <Bubble
              key={message.id}
              message={message}
              ending={endingOf(message)}
              onDecide={message === last && !chat.isAnswering ? chat.decide : undefined}
            />
          ))}
          {chat.isAnswering && <p className="writing">{isOnline ? "Writing…" : "Reconnecting…"}</p>}
          {chat.outgoing.map((question) => (
            <Outgoing key={question.message.id} question={question} chat={props.id} onEdit={() => edit(question)} />
          ))}
        </div>
      </div>
      <p role="alert">
        {excess > 0 && `This question is too long. Remove ${excess} of its ${question.length} characters. `}
        {error instanceof RequestError && error.message}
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
