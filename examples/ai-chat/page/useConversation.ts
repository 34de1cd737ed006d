// Sends questions, and keeps `useChat` in sync with the stored chat and its running answer.

import { useChat } from "@ai-sdk/react";
import { DefaultChatTransport, type UIDataTypes, type UIMessage } from "ai";
import { useEffect, useRef, useState } from "react";
import { mutate } from "swr";
import { SendQueue, type Socket, type Unsent } from "wingbeat";
import { type AnswerState, resumableFetch, watchAnswers } from "wingbeat/stream";

import { fetchAsUser, load, request } from "./backend";

export type Ending = Pick<AnswerState, "end" | "reason">;
type Tools = { rename_chat: { input: { title: string }; output: string } };
/** A stored answer has metadata. Its `ending` is `null` if no worker has stored one. */
export type Message = UIMessage<{ ending: Ending | null }, UIDataTypes, Tools>;
type Fields = { chat: string; text: string };
export type Question = Unsent<Fields> | { message: Fields & { id: string }; status: "sent" };
export type ChatProps = { socket: Socket; user: string; id: string; stored: Message[] };

export function useConversation({ socket, user, id, stored }: ChatProps) {
  const [answer, setAnswer] = useState<Ending | null>();
  const [sent, setSent] = useState<Question[]>([]);
  const [unsent, setUnsent] = useState<readonly Question[]>([]);
  const queue = useRef<SendQueue<Fields>>(undefined);
  // `useChat` sends only decisions, because it does not retry.
  const transport = new DefaultChatTransport<Message>({
    fetch: resumableFetch(socket, { fetch: request }),
    prepareSendMessagesRequest: ({ body }) => ({ api: "/api/decision", body: { chat: id, ...body } }),
  });
  // Without the throttle, the backlog after a reload would render once for each word.
  const chat = useChat<Message>({ id, messages: stored, transport, throttle: 50, onFinish });
  const { setMessages, resumeStream, clearError } = chat;

  // One queue serves all chats, so that a question still goes out after the user opens another.
  useEffect(() => {
    const send = (body: Fields, signal: AbortSignal) => fetchAsUser("/api/chat", { method: "POST", body: JSON.stringify(body), signal });
    function onSent(message: Question["message"]) {
      if (message.chat === id) setSent((sent) => [...sent, { message, status: "sent" }]);
      else mutate("/api/chats");
    }
    queue.current = new SendQueue(send, { storageKey: `unsent:${user}`, onChange: setUnsent, onSent });
    return () => queue.current?.stop();
  }, [user, id]);

  useEffect(() => {
    return watchAnswers(socket, `answer:${user}:${id}`, async (answer, signal) => {
      setAnswer(answer);
      mutate("/api/chats");
      setMessages(await load<Message[]>(`/api/chat/${id}`, signal));
      if (answer && !answer.end) resumeStream();
      else clearError();
    });
  }, [socket, user, id, setMessages, resumeStream, clearError]);

  /** `watchAnswers` reports a Stop only after the worker has stored its text, and a worker may be slow or dead. */
  function onFinish({ isAbort }: { isAbort: boolean }) {
    if (isAbort) setAnswer((answer) => (answer?.end === "stopped" ? answer : { end: "stopped", reason: "user" }));
  }

  return {
    messages: chat.messages,
    outgoing: [...sent, ...unsent].filter(({ message }) => !chat.messages.some(({ id }) => id === message.id)),
    queue,
    error: chat.error,
    /** The latest answer. It is `undefined` until Wingbeat has reported it, and `null` if it has expired. */
    answer,
    isAnswering: chat.status === "submitted" || chat.status === "streaming" || answer?.end === null,
    decide: (approval: string, approved: boolean) => chat.sendMessage(undefined, { body: { id: approval, approved } }),
  };
}
