// An application in TypeScript. `tsc` reports each `@ts-expect-error` without an error.

import type * as phoenix from "phoenix";
import { Channel, Presence, Push, Socket } from "wingbeat";
import type { ClientError, SocketOptions, Topic } from "wingbeat";

interface Room extends Topic {
  join: { payload: { last: number }; ok: { history: string[] }; error: { reason: "full" | "forbidden" } };
  push: {
    say: { payload: { text: string }; ok: { id: number }; error: { reason: string } | ClientError };
    typing: {};
  };
  on: { said: { id: number; text: string } };
}

const options: SocketOptions = { params: async () => ({ token: "t" }), longPollFallbackMs: 2500 };
const socket = new Socket("wss://example.com/socket", options);
const room = socket.channel<Room>("room:1", () => ({ last: 5 }));

export async function talk(): Promise<number> {
  const { history } = await room.join().answer();
  room.on("said", ({ id, text }) => history.push(`${id.toFixed()} ${text.trim()}`));
  room.push("typing");
  room.push("typing", undefined, 500).receive("timeout", () => {});
  room.push("say", { text: "Hi" }).receive("ok", ({ id }) => id.toFixed()).receive("error", ({ reason }) => reason.trim());
  const { id } = await room.push("say", { text: "Hello" }).answer();
  return id;
}

export function mistakes() {
  // @ts-expect-error: last is a number
  socket.channel<Room>("room:1", { last: "5" });
  // @ts-expect-error: text is a string
  room.push("say", { text: 5 });
  // @ts-expect-error: the payload is missing
  room.push("say");
  // @ts-expect-error: the topic has no such event
  room.push("shout", { text: "Hi" });
  // @ts-expect-error: the server sends no such event
  room.on("shouted", () => {});
  // @ts-expect-error: the payload has no author
  room.on("said", ({ author }) => author);
  // @ts-expect-error: the reply has an id, but no name
  room.push("say", { text: "Hi" }).receive("ok", ({ name }) => name);
  // @ts-expect-error: there is no such status
  room.push("say", { text: "Hi" }).receive("maybe", () => {});
  // @ts-expect-error: the reply is an object with an id, not a string
  const text: Promise<string> = room.push("say", { text: "Hi" }).answer();
  // @ts-expect-error: an error has a reason, but no message
  socket.onError(({ message }) => message);
  return text;
}

/** Code for the npm package `phoenix`, without declared types, still compiles. */
export function untyped(user: { token: string }, event: string) {
  const socket = new Socket("/socket", { params: { user }, logger: (kind, message, data) => console.log(kind, message, data) });
  socket.onError((error) => console.log(error));
  socket.onClose((event) => console.log(event.code));
  socket.connect();
  const channel: Channel = socket.channel("room:1", { last: 5 });
  const push: Push = channel.join().receive("ok", ({ history }) => history.length).receive("error", (response) => response.reason.x);
  channel.push(event, { any: ["thing"] }, 10_000).receive("whatever", (response) => response);
  const ref = channel.on(event, (payload) => payload.anything.at.all);
  channel.off(event, ref);
  const presence = new Presence(channel);
  presence.onSync(() => presence.list((id, { metas: [first] }) => `${id} ${first?.status}`));
  return [push, new Presence(room), socket.channels.includes(room)];
}

/** Libraries that are written for the types of npm `phoenix` take our objects. */
export function forLibraries(params: object): [phoenix.Socket, phoenix.Channel, phoenix.Push, phoenix.Presence] {
  const socket = new Socket("/socket", { params });
  const theirs: phoenix.MessageRef = socket.onClose((event: CloseEvent) => event.code);
  const ours: number = socket.onError(({ reason }) => reason.trim());
  socket.off([theirs, ours]);
  const channel = socket.channel("room:1");
  return [socket, channel, channel.join(), new Presence(channel)];
}
