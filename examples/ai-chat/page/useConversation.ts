// Keeps `useChat` in sync with the stored chat and with its running answer, whichever tab has asked.

import { useChat } from "@ai-sdk/react";
import { DefaultChatTransport, generateId, type UIDataTypes, type UIMessage } from "ai";
import { useEffect, useRef, useState } from "react";
import type { Socket } from "wingbeat";
import { type AnswerState, resumableFetch, watchAnswers } from "wingbeat/stream";

import { load, post, RequestError, request } from "./backend";

export type Ending = Pick<AnswerState, "end" | "reason">;
type Tools = { rename_chat: { input: { title: string }; output: string } };
/** A stored answer has metadata. Its `ending` is `null` if no worker has stored one. */
export type Message = UIMessage<{ ending: Ending | null }, UIDataTypes, Tools>;
export type ChatProps = { socket: Socket; user: string; id: string; stored: Message[] };

/** `onUnsent` gets the text of a question that the backend has not accepted. */
export function useConversation({ socket, user, id, stored }: ChatProps, onUnsent: (text: string) => void) {
  const [answer, setAnswer] = useState<Ending | null>();
  const lastRequest = useRef<Promise<Response>>(undefined);
  const transport = new DefaultChatTransport<Message>({
    fetch: resumableFetch(socket, { fetch: (input, init) => (lastRequest.current = request(input, init)) }),
    prepareSendMessagesRequest: ({ body }) => ({ api: body?.text ? "/api/chat" : "/api/decision", body: { chat: id, ...body } }),
  });
  // Without the throttle, the backlog after a reload would render once for each word.
  const chat = useChat<Message>({ id, messages: stored, transport, experimental_throttle: 50, onError: takeBack, onFinish });
  const { setMessages, resumeStream, clearError } = chat;

  useEffect(() => {
    return watchAnswers(socket, `answer:${user}:${id}`, async (answer, signal) => {
      setAnswer(answer);
      setMessages(await load<Message[]>(`/api/chat/${id}`, signal));
      if (answer && !answer.end) resumeStream();
      else clearError();
    });
  }, [socket, user, id, setMessages, resumeStream, clearError]);

  /** `watchAnswers` reports a Stop only after the worker has stored its text, and a worker may be slow or dead. */
  function onFinish({ isAbort }: { isAbort: boolean }) {
    if (isAbort) setAnswer((answer) => (answer?.end === "stopped" ? answer : { end: "stopped", reason: "user" }));
  }

  function takeBack(error: Error) {
    setMessages((messages) => {
      const last = messages.at(-1);
      if (!(error instanceof RequestError) || last?.role !== "user") return messages;
      for (const part of last.parts) if (part.type === "text") onUnsent(part.text);
      return messages.slice(0, -1);
    });
  }

  return {
    messages: chat.messages,
    error: chat.error,
    /** The latest answer. It is `undefined` until Wingbeat has reported it, and `null` if it has expired. */
    answer,
    isAnswering: chat.status === "submitted" || chat.status === "streaming" || answer?.end === null,
    ask(text: string) {
      const question = { id: generateId(), text };
      if (answer) setMessages((messages) => withEnding(messages, answer));
      setAnswer(undefined);
      chat.sendMessage({ id: question.id, role: "user", parts: [{ type: "text", text }] }, { body: question });
    },
    decide(approval: string, approved: boolean) {
      chat.sendMessage(undefined, { body: { id: approval, approved } });
    },
    async stop() {
      // A Stop that overtook its question would stop nothing.
      await lastRequest.current?.catch(() => {});
      await post(`/api/chat/${id}/stop`);
    },
  };
}

/** Keeps the note of the last answer if its stored version has not loaded yet, such as during a deploy. */
function withEnding(messages: Message[], ending: Ending) {
  const last = messages.at(-1);
  if (last?.role !== "assistant" || last.metadata?.ending) return messages;
  return [...messages.slice(0, -1), { ...last, metadata: { ending } }];
}
