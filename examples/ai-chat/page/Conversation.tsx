import { lastAssistantMessageIsCompleteWithApprovalResponses as isDecided } from "ai";
import { useEffect, useRef, useState } from "react";
import { mutate } from "swr";
import { useLiveChat } from "wingbeat/ai-sdk";
import { useSocket } from "wingbeat/react";

import { Answer, type Message, Question, textOf } from "./Bubble";
import { RequestError, request } from "./backend";
import { Field } from "./Field";

export function Conversation({ user, id }: { user: string; id: string }) {
  const socket = useSocket();
  const topic = `answer:${user}:${id}`;
  const chat = useLiveChat<Message>({ socket, topic, api: `/api/chat/${id}`, fetch: request, sendAutomaticallyWhen: isDecided });
  const [draft, setDraft] = useState(sessionStorage.getItem(`draft:${id}`) ?? "");
  useEffect(() => sessionStorage.setItem(`draft:${id}`, draft), [id, draft]);
  const scroller = useRef<HTMLDivElement>(null);

  const { unsent } = chat;
  const last = chat.messages.at(-1);
  const isIdle = !chat.isLoading && !chat.isAnswering;
  // biome-ignore lint/correctness/useExhaustiveDependencies: a new answer may add a chat, and a new part may rename it.
  useEffect(() => void mutate("/api/chats"), [last?.id, last?.parts.length]);

  function ask(text: string) {
    chat.sendMessage({ text });
    setDraft("");
    scroller.current?.scrollTo({ top: 0 });
  }

  function show(message: Message) {
    if (message.role === "user") {
      const edit = (text: string) => chat.sendMessage({ text, messageId: message.id });
      return <Question key={message.id} message={message} canEdit={isIdle} onEdit={edit} />;
    }
    if (message !== last) return <Answer key={message.id} message={message} ending={message.metadata?.ending} />;
    const actions = { decide: chat.addToolApprovalResponse, regenerate: () => chat.regenerate() };
    return <Answer key={message.id} message={message} ending={chat.ending} actions={isIdle ? actions : undefined} />;
  }

  return (
    <main>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll. */}
      <div ref={scroller} className="scroller" role="log" aria-label="Messages" aria-busy={chat.isAnswering} tabIndex={0}>
        <div className="messages">
          {!last && <p className="welcome">{chat.isLoading ? "Loading…" : "Ask, then reload or open a second tab. The answer continues."}</p>}
          {chat.messages.map(show)}
          {chat.isAnswering && <p className="writing">Writing…</p>}
        </div>
      </div>
      <div role="alert">
        {chat.loadError && !chat.error && <p>The chat can't be loaded. Trying again…</p>}
        {chat.error instanceof RequestError && (
          <p>
            {chat.error.message} <button type="button" onClick={() => chat.sendMessage()}>Retry</button>
          </p>
        )}
        {unsent && (
          <p>
            Not sent, because the chat had changed: “{textOf(unsent)}”{" "}
            <button type="button" disabled={!isIdle} onClick={() => chat.sendMessage({ parts: unsent.parts })}>Ask again</button>
          </p>
        )}
      </div>
      <Field label="Question" text={draft} onChange={setDraft} action="Send" canSubmit={isIdle} onSubmit={ask}>
        {/* Each button keeps its place, so that a double click on Send does not press Stop. */}
        <button type="button" disabled={!chat.isAnswering} onClick={chat.stop}>Stop</button>
      </Field>
    </main>
  );
}
