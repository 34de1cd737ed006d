// The types of the React hooks. `tsc` reports each `@ts-expect-error` without an error.

import { createElement } from "react";
import { Socket } from "wingbeat";
import { SocketProvider, type TopicError, useConnectionState, usePresence, useSendQueue, useTopic } from "wingbeat/react";

interface Board {
  join: { payload: { view: string } };
  on: { moved: { id: number } };
  push: { typing: { payload: { ticket: number } }; rename: { payload: { title: string }; ok: { version: number } }; ping: object };
  meta: { name: string };
  state: { ticket: number };
}

export const provider = createElement(SocketProvider, { user: 7, createSocket: () => new Socket<[["board:1", Board]]>("/socket") });

export function useBoard(): [Promise<{ version: number }>, TopicError | null, unknown[], boolean] {
  const { push, error } = useTopic<Board>("board:1", {
    params: { view: "all" },
    history: { last: 5 },
    onLoad: async () => {},
    on: {
      moved: ({ id }) => id.toFixed(),
      client: (push) => push.event === "typing" && push.payload.ticket.toFixed() + push.from.trim(),
      wingbeat_dropped: ({ count }) => count.toFixed(),
    },
  });
  const { users } = usePresence<Board>(null, { state: { ticket: 12 } });
  const labels = users.flatMap(({ id, metas }) => metas.map((meta) => id + meta.name.trim() + meta.phx_state?.ticket.toFixed()));
  return [push("rename", { title: "New" }), error, labels, useConnectionState() === "offline"];
}

export function useQueue() {
  const { unsent, add, remove } = useSendQueue<{ text: string }>("chat:1", "say", { onSent: ({ id, text }) => id.trim() + text.trim() });
  add({ text: "Hello" });
  // @ts-expect-error: the text is a string
  add({ text: 1 });
  return unsent.map(({ message }) => () => remove(message.id));
}

export function useUntyped(event: string) {
  const { push } = useTopic("board:1", { params: () => ({ any: 1 }), on: { anything: ({ at }) => at.all, client: ({ payload }) => payload.x } });
  const { users } = usePresence("board:1", { state: "any" });
  return [push(event), push("say", { any: ["thing"] }).then((reply) => reply.id), users[0]?.metas[0]?.phx_state?.any];
}

export function useMistakes() {
  // @ts-expect-error: the server sends no such event
  const { push } = useTopic<Board>("board:1", { on: { removed: () => {} } });
  // @ts-expect-error: the payload has no title
  useTopic<Board>("board:1", { on: { moved: ({ title }) => title } });
  // @ts-expect-error: only `typing` has a ticket
  useTopic<Board>("board:1", { on: { client: (push) => push.event === "rename" && push.payload.ticket } });
  // @ts-expect-error: the view is a string
  useTopic<Board>("board:1", { params: { view: 1 } });
  // @ts-expect-error: the topic has no such push
  push("shout");
  // @ts-expect-error: the payload is missing
  push("typing");
  // @ts-expect-error: the ticket is a number
  usePresence<Board>("board:1", { state: { ticket: "12" } });
  // @ts-expect-error: a meta has no status
  usePresence<Board>("board:1").users[0]?.metas[0]?.status;
  // @ts-expect-error: the user is an ID
  createElement(SocketProvider, { user: { id: 7 }, createSocket: () => new Socket("/socket") });
}
