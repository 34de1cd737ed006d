import { type KeyboardEvent, type SubmitEvent, useState } from "react";

import { type Message, type State, useStoredChat } from "./useStoredChat";

const NOTES: Partial<Record<State, string>> = {
  stopped: "You stopped this answer.",
  failed: "The model did not finish this answer.",
  lost: "The backend stopped before this answer was finished.",
  unsent: "This question was not sent.",
};

export function Conversation({ id }: { id: string }) {
  const chat = useStoredChat(id);
  const [draft, setDraft] = useState("");
  const [stopError, setStopError] = useState<Error>();
  const error = chat.error ?? (chat.isAnswering ? stopError : undefined);

  function submit(event: SubmitEvent | KeyboardEvent) {
    event.preventDefault();
    if (chat.isAnswering || draft.trim() === "") return;
    chat.ask(draft.trim());
    setDraft("");
    setStopError(undefined);
  }

  function submitOnEnter(event: KeyboardEvent) {
    if (event.key === "Enter" && !event.shiftKey && !event.nativeEvent.isComposing) submit(event);
  }

  function stop() {
    setStopError(undefined);
    chat.stop().catch(setStopError);
  }

  return (
    <main>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll. */}
      <div className="scroller" role="log" aria-label="Messages" aria-busy={chat.isAnswering} tabIndex={0}>
        <div className="messages">
          {chat.messages.length === 0 && !chat.isLoading && <Welcome />}
          {chat.messages.map((message) => (
            <Bubble key={message.id} message={message} />
          ))}
          {chat.isAnswering && <p className="writing">Writing…</p>}
        </div>
      </div>
      <p role="alert">{error?.message}</p>
      <form onSubmit={submit}>
        <textarea
          aria-label="Question"
          placeholder="Ask a question"
          dir="auto"
          rows={1}
          maxLength={4000}
          value={draft}
          onChange={(event) => setDraft(event.target.value)}
          onKeyDown={submitOnEnter}
        />
        {chat.isAnswering ? (
          <button key="stop" type="button" disabled={!chat.canStop} onClick={stop}>
            Stop
          </button>
        ) : (
          <button key="send" type="submit">
            Send
          </button>
        )}
      </form>
    </main>
  );
}

function Welcome() {
  return (
    <div className="welcome">
      <h2>Ask, then reload</h2>
      <p>The answer continues after a reload, and in a second tab.</p>
    </div>
  );
}

function Bubble({ message }: { message: Message }) {
  const text = message.parts.map((part) => (part.type === "text" ? part.text : "")).join("");
  const note = message.metadata && NOTES[message.metadata.state];
  return (
    <article className={message.role}>
      <p className="text">{text}</p>
      {note && <p className="note">{note}</p>}
    </article>
  );
}
