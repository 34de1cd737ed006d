// An application with the types that `crates/channels/tests/typescript` generates. `tsc` reports each
// `@ts-expect-error` without an error.

import { cachedToken, type Channel, Presence, Socket } from "wingbeat";
import { resumableFetch } from "wingbeat/stream";
import type { BoardTopic, Routes } from "../../../crates/channels/tests/typescript/channels.js";

const authToken = cachedToken(() => fetch("/token"), { user: 7, onLogout: () => socket.disconnect() });
const socket: Socket<Routes> = new Socket<Routes>("/socket", { authToken });

// An SDK declares its option as `typeof fetch`.
export const fetchAnswer: typeof fetch = resumableFetch(socket);

export async function talk(id: number, kind: "board:1" | "board:2") {
  const board: Channel<BoardTopic> = socket.channel(`board:${id}`, async () => ({ name: "Ada" }), { history: true });
  const { items } = await socket.channel(kind, { name: "Ada" }).join().answer();
  const names: string[] = await socket.channel("board:lobby").join().answer();
  board.on("add", ({ cardId, owner }) => names.push(cardId.toFixed(), owner ?? ""));
  board.on("wingbeat_dropped", ({ count }) => count.toFixed());
  board.on("presence_diff", ({ joins }) => Object.keys(joins));
  board.push("reauth", { token: "fresh" });
  board.push("typing").receive("error", (error) => ("limit" in error ? error.limit.toFixed() : error.reason.trim()));
  const added: number | string = await board.push("add", { cardId: 1, at: [0, 0] }).answer();
  board.answer("who leaves", async ({ limit }) => ({ name: limit.toFixed() }));
  board.answer("who leaves");
  socket.channel("board:lobby").answer("undeclared", ({ anything }) => anything);
  const presence = new Presence(board);
  presence.onJoin((_key, _before, { metas }) => metas.map(({ name, phx_ref, phx_ref_prev }) => name + phx_ref + phx_ref_prev));
  socket.channel(`\`\${odd}\\:1`).push("anything", 1);
  const untyped: Socket = socket;
  return [items[0]?.isPinned, added, presence.list((_key, { metas }) => metas[0]?.name.trim()), untyped];
}

export function mistakes(topic: string) {
  const board = socket.channel("board:1", { name: "Ada" });
  // @ts-expect-error: no route has this topic
  socket.channel("bord:1");
  // @ts-expect-error: any text is no topic
  socket.channel(topic);
  // @ts-expect-error: the join needs a name
  socket.channel("board:1");
  // @ts-expect-error: the name is a string
  socket.channel("board:1", { name: 1 });
  // @ts-expect-error: the server reads `at`, and writes `shown-at`
  board.push("add", { cardId: 1, "shown-at": [0, 0] });
  // @ts-expect-error: the server never writes the password
  board.on("add", ({ password }) => password);
  // @ts-expect-error: the owner may be null
  board.on("add", ({ owner }) => owner.trim());
  // @ts-expect-error: the reply is not declared
  board.push("typing").receive("ok", (reply) => reply.id);
  // @ts-expect-error: the question is not declared
  board.answer("who stays", () => ({ name: "Ada" }));
  // @ts-expect-error: the answer needs a name
  board.answer("who leaves", async () => ({}));
  // @ts-expect-error: the question has a limit, but no text
  board.answer("who leaves", ({ text }) => ({ name: text }));
  // @ts-expect-error: a meta has a name, but no status
  new Presence(board).list((_key, { metas }) => metas[0]?.status);
}

/** Code that passes its own type on still compiles. */
export function join<T extends BoardTopic>(socket: Socket, topic: string): Channel<T> {
  return socket.channel<T>(topic);
}
