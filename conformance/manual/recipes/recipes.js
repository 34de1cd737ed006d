// The JavaScript recipes of the manual, each with the few lines that a reader adds to make it a program.

import { readFileSync } from "node:fs";
import { mkdir, symlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { installFolder } from "../../packages/package/application.js";

/** @param {string} path relative to this file */
const beside = (path) => fileURLToPath(new URL(path, import.meta.url));

export const GUIDE = beside("../../../docs/guide");

/** The blocks of JavaScript on a page of the manual. @param {string} page */
export function blocksOf(page) {
  const text = readFileSync(join(GUIDE, page), "utf8");
  return Array.from(text.matchAll(/^```jsx?(?: (\S+))?\n(.*?)^```/gms), ([, file, code = ""]) => ({ file, code }));
}

/** @param {string} page @param {string} words that only this block of the page has */
export function block(page, words) {
  const [found, ...others] = blocksOf(page).filter(({ code }) => code.includes(words));
  if (!found || others.length) throw new Error(`expected one block with "${words}" in ${page}`);
  return found.code;
}

/** @param {string} name */
const sseRecipe = (name) => readFileSync(beside(`../../server/sse/recipes/${name}.js`), "utf8");

/** The files that the manual tells the reader to save, by name. */
export const FILES = Object.fromEntries(
  ["browser-client.md", "react.md", "page-tests.md"].flatMap(blocksOf).flatMap(({ file, code }) => (file ? [[file, code]] : [])),
);

/** What the manual calls "your function". Each program prints what it receives. */
const OWN = `
const show = (value) => console.log(JSON.stringify(value));
const loadEverything = () => {};
const showBoard = (_board) => {};
const showLogin = () => { throw new Error("the token was refused"); };
const fetchToken = async (..._) => JSON.parse(await (await fetch("http://127.0.0.1:8000/token")).text()).token;
`;

const SOCKET = `
import { Socket } from "wingbeat";
const socket = new Socket("/live/socket", { authToken: fetchToken });
socket.connect();
`;

const SHOW_BODY = "new MutationObserver(() => show(document.body.textContent)).observe(document.body, { childList: true, subtree: true, characterData: true });";

const REACT = `
import { createElement } from "react";
import { createRoot } from "react-dom/client";
const root = createRoot(document.body.appendChild(document.createElement("div")));
`;

const SUPABASE = `
import { createClient } from "@supabase/supabase-js";
const supabase = createClient("http://127.0.0.1:4001", "sb_publishable_key");
`;

const SUBSCRIBE = 'subscribe("http://127.0.0.1:4000/socket/sse?topic=chat:1", fetchToken, show);';

/** @param {string} library a name of npm `phoenix` */
const withPhoenix = (library) => [
  `import { Socket } from "${library}";
  import { WebSocket } from "ws";
  let token = await fetchToken();
  setInterval(async () => (token = await fetchToken()), 500);
  const socket = new Socket("ws://127.0.0.1:4000/socket", { transport: WebSocket, params: () => ({ token }) });
  socket.connect();`,
  block("history.md", "function keepPlace"),
  block("history.md", "keepPlace(socket, channel, place);"),
  // The standalone server asks no questions, so only `phoenix/asking.js` can check the answers.
  block("sending.md", "function answerQuestions"),
  'answerQuestions(channel, {}); channel.on("said", show);',
];

/** @type {Record<string, string[]>} the parts of each program for a page */
const PAGES = {
  // `start.test.js` checks the push.
  start: [block("browser-client.md", 'push("typing"'), 'channel.on("said", show);'],
  load: [SOCKET, block("browser-client.md", "board.onLoad")],
  // `react.test.js` checks the other components.
  react: [
    REACT,
    SHOW_BODY,
    `import { Inbox } from "./Inbox.jsx";
    import { Live } from "./Live.jsx";
    root.render(createElement(Live, { userId: "7", children: createElement(Inbox, { userId: "7" }) }));`,
  ],
  vue: [
    SHOW_BODY,
    `import { createApp } from "vue";
    import { useInbox } from "./vue.js";
    createApp({ setup() { const { notes } = useInbox("7"); return () => JSON.stringify(notes.value); } }).mount(document.body);`,
  ],
  history: [SOCKET, block("browser-client.md", "token_refused"), block("history.md", "// runs for missed messages")],
  "history-reload": [SOCKET, block("history.md", "pagehide"), 'channel.on("said", show); channel.join();'],
  "topic-token": [SOCKET, block("server-auth.md", 'fetchToken("doc:12")'), 'channel.on("said", show); channel.join();'],
  follow: [block("sse.md", "follow(").replace('"/wingbeat.js"', '"wingbeat"').replace('"/socket/', '"/live/socket/')],
  "fetch-event-source": [sseRecipe("fetch-event-source"), SUBSCRIBE],
  "event-source-polyfill": [sseRecipe("event-source-polyfill"), SUBSCRIBE],
  supabase: [
    'const key = "sb_publishable_key";',
    block("supabase.md", "createClient(").replace(":4000", ":4001").replace("console.log(payload)", "show(payload)"),
  ],
  // The standalone server keeps no history for Supabase's topics, so only `supabase/history.test.js` checks that part.
  "supabase-history": [
    SUPABASE,
    block("history.md", "function keepPlace"),
    block("history.md", "channelAdapter").replace("channel.subscribe", 'channel.on("broadcast", { event: "cursor" }, show).subscribe'),
  ],
};

/** @type {Record<string, string[]>} the parts of each program for Node.js */
const IN_NODE = {
  bot: [block("bots.md", "signToken("), "socket.onMessage(show);"],
  phoenix: withPhoenix("phoenix"),
  phoenix17: withPhoenix("phoenix17"),
  eventsource: [sseRecipe("eventsource"), SUBSCRIBE],
};

/** @param {Record<string, string[]>} programs @param {boolean} isPage */
const listOf = (programs, isPage) =>
  Object.entries(programs).map(([name, parts]) => ({ name, isPage, code: [OWN, ...parts].join("\n") }));

export const PROGRAMS = [...listOf(PAGES, true), ...listOf(IN_NODE, false)];

const LIBRARIES = [
  "@microsoft/fetch-event-source", "@supabase/supabase-js", "@types", "event-source-polyfill", "eventsource", "phoenix",
  "phoenix17", "react", "react-dom", "@tanstack/react-query", "@testing-library/react", "jsdom", "vitest", "vue", "ws",
];

/**
 * Creates an application with the client, the libraries and these files. Returns its folder.
 * @param {[name: string, text: string][]} files
 */
export async function createApplication(files) {
  const home = await installFolder();
  for (const name of LIBRARIES) {
    const link = join(home, "node_modules", name);
    await mkdir(dirname(link), { recursive: true });
    await symlink(beside(`../../node_modules/${name}`), link);
  }
  for (const [name, text] of files) await writeFile(join(home, name), text);
  return home;
}
