// Compiled by `package.test.js`: the types of `wingbeat/ai-sdk` and its backend, as an application uses them.

import { type InferUITools, jsonSchema, type LanguageModel, streamText, tool, toUIMessageStream, type UIMessage } from "ai";
import type { Socket } from "wingbeat";
import { type AnswerMetadata, useLiveChat } from "wingbeat/ai-sdk";
import { storedChat } from "wingbeat/ai-sdk/backend";
import type { Api } from "wingbeat/backend";

const tools = { pay: tool({ inputSchema: jsonSchema<{ sum: number }>({}), execute: async () => "paid" }) };
type Message = UIMessage<AnswerMetadata, { place: string }, InferUITools<typeof tools>>;

export function useOwnChat(socket: Socket | null) {
  const chat = useLiveChat<Message>({
    socket,
    topic: "answer:1",
    api: "/api/chat/1",
    token: async () => "token",
    onFinish: ({ message }) => message.metadata?.ending?.reason,
  });
  const part = chat.messages[0]?.parts[0];
  const sum: number | undefined = part?.type === "tool-pay" ? part.input?.sum : undefined;
  const end: "ok" | "stopped" | "failed" | undefined = chat.ending?.end;
  const status: number | undefined = chat.loadError?.status;
  if (chat.unsent) chat.sendMessage({ parts: chat.unsent.parts });
  chat.regenerate().then(chat.stop);
  // @ts-expect-error: the hook follows answers itself.
  chat.resumeStream();
  // @ts-expect-error: the route is required.
  useLiveChat({ socket, topic: "answer:1" });
  // @ts-expect-error: the hook creates the chat.
  useLiveChat({ socket, topic: "answer:1", api: "/api/chat/1", resume: true });
  return { sum, end, status };
}

export function route(api: Api, model: LanguageModel, body: unknown, stored: Message[]): Promise<Response> {
  storedChat(api, "answer:1", { load: () => ({ version: 0, messages: [] as UIMessage[] }), save: (version, _) => version === 0 });
  storedChat(api, "answer:1", { load: () => ({ version: 0, messages: JSON.parse("[]") }), save: (_, all) => all[0]?.role === "user" });
  // @ts-expect-error: `save` has to say whether it has stored the chat.
  storedChat(api, "answer:1", { load: () => ({ version: 0, messages: stored }), save: async () => {} });
  const chat = storedChat(api, "answer:1", {
    load: async () => ({ version: "etag", messages: stored }),
    save: async (version, _, { changed, removed }) => version.startsWith(removed.join()) && changed[0]?.metadata?.ending === null,
  });
  return chat.ask(body, ({ prompt, abortSignal, onError }) =>
    toUIMessageStream({ stream: streamText({ model, tools, prompt, abortSignal }).stream, tools, onError }),
  );
}
