// Combines the stored chat with the answer that is streaming. `useChat` holds only the newest question and answer.

import { useChat } from "@ai-sdk/react";
import type { UIMessage } from "ai";
import { useEffect } from "react";
import useSWR from "swr";

import { load, request } from "./backend";
import { transport } from "./socket";

export type State = "running" | "done" | "stopped" | "failed" | "lost" | "unsent";
export type Message = UIMessage<{ state: State }>;

/** How often the page loads the stored chat during an answer, in case it cannot follow the stream. */
const CHECK_EVERY_MS = 5000;

export function useStoredChat(id: string) {
  const { data: stored = [], error: loadError, isLoading, mutate } = useSWR<Message[], Error>(`/api/chat/${id}`, load);
  const live = useChat<Message>({ id, transport, onFinish: () => mutate() });
  const { resumeStream, stop: stopFollowing } = live;

  const findLive = (id?: string) => live.messages.find((message) => message.id === id);
  const unstored = live.messages.filter((message) => !stored.some(({ id }) => id === message.id));
  const isBusy = live.status === "submitted" || live.status === "streaming";
  const isRunning = stored.at(-1)?.metadata?.state === "running";

  // The id of the question that is being answered, whichever tab has asked it.
  let question: string | undefined;
  if (isRunning) question = stored.at(-2)?.id;
  else if (isBusy) question = unstored.find(({ role }) => role === "user")?.id;
  const isAskedHere = findLive(question) !== undefined;

  useEffect(() => {
    if (!question) return;
    if (!isAskedHere) resumeStream();
    const timer = setInterval(() => mutate(), CHECK_EVERY_MS);
    return () => {
      clearInterval(timer);
      stopFollowing();
    };
  }, [question, isAskedHere, resumeStream, stopFollowing, mutate]);

  const isUnsent = ({ id, role }: Message) => role === "user" && id !== question && !findLive(`${id}-answer`);
  const messages: Message[] = [
    ...stored.map((message) => (message.metadata?.state === "running" && findLive(message.id)) || message),
    ...unstored.map(
      (message): Message => (isUnsent(message) ? { ...message, metadata: { state: "unsent" } } : message),
    ),
  ];

  return {
    messages,
    isLoading,
    isAnswering: question !== undefined,
    // A Stop that overtakes its question would stop nothing.
    canStop: isRunning || live.status === "streaming",
    // A stream's error no longer matters once the stored answer is finished.
    error: (question || unstored.length > 0 ? live.error : undefined) ?? loadError,
    ask(text: string) {
      live.setMessages([]);
      live.sendMessage({ text });
    },
    stop: () => request(`/api/chat/${id}/${question}/stop`, "POST"),
  };
}
