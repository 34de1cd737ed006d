// Tests the client as npm installs it: its behaviour, its types and its size. The client can replace the npm
// package `phoenix`, so it must have the same exports, methods and options.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { cp, mkdir, readdir, readFile, realpath, rm, symlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath, pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { brotliCompressSync, gzipSync } from "node:zlib";

import { installFolder, installTarball } from "./application.js";

const LIMIT_BYTES = 26 * 1024;

const beside = (path) => fileURLToPath(new URL(path, import.meta.url));
const run = promisify(execFile);

/** The folder of an application that has installed the client. */
let home;
/** The file that the application imports. */
let entry;

before(async () => {
  home = await installFolder();
  await symlink(beside("../../node_modules/react"), join(home, "node_modules/react"));
  await mkdir(join(home, "node_modules/@types"));
  for (const name of ["ai", "@ai-sdk"]) await symlink(beside(`../../node_modules/${name}`), join(home, "node_modules", name));
  await symlink(beside("../../node_modules/@types/react"), join(home, "node_modules/@types/react"));
  entry = await realpath(join(home, "node_modules/wingbeat/wingbeat.js"));
});

after(() => rm(dirname(home), { recursive: true }));

/** Internal methods of phoenix.js, which are not part of its documented interface. */
const INNER = {
  Channel: ["rejoin", "replyEventName"],
  LongPoll: [
    "ajax", "batchSend", "closeAndRetry", "emitClose", "endpointURL", "isActive", "normalizeEndpoint", "ontimeout", "poll", "stop",
  ],
  Presence: ["clone", "map", "toNullProtoObj"],
  Serializer: [
    "HEADER_LENGTH", "KINDS", "META_LENGTH", "assertFieldSize", "binaryDecode", "binaryEncode", "decodeBroadcast", "decodePush",
    "decodeReply",
  ],
  Socket: [
    "cancelFallback", "clearHeartbeats", "connectWithFallback", "flushSendBuffer", "getSession", "handleVisibilityChange",
    "heartbeatTimeout", "isOutdated", "leaveOpenTopic", "onConnClose", "onConnError", "onConnMessage", "onConnOpen", "pageHidden",
    "resetHeartbeat", "send", "sendHeartbeat", "stillUses", "storeSession", "teardown", "teardownAndReconnect", "transportConnect",
    "transportName", "triggerChanError", "waitForBufferDone", "waitForSocketClosed",
  ],
};

/** The names of a class's static members and methods, or of an object's members. */
function namesOf(value) {
  const own = Object.getOwnPropertyNames(value);
  if (typeof value !== "function") return own;
  const statics = own.filter((name) => !["length", "name", "prototype"].includes(name));
  return [...statics, ...Object.getOwnPropertyNames(value.prototype)];
}

for (const name of ["phoenix", "phoenix17"]) {
  const folder = beside(`../../node_modules/${name}/`);
  const file = join(folder, "priv/static/phoenix.mjs");
  const { version } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));

  test(`has every export and method of phoenix ${version}`, async () => {
    const [theirs, ours] = [await import(pathToFileURL(file)), await import(pathToFileURL(entry))];
    const socket = new ours.Socket("ws://h/socket");
    for (const [name, value] of Object.entries(theirs)) {
      assert.equal(typeof ours[name], typeof value, name);
      // A member may be a field here and an accessor there, so the fields count, too.
      const has = [...namesOf(ours[name]), ...(name === "Socket" ? Object.keys(socket) : [])];
      const missing = namesOf(value).filter((method) => !INNER[name].includes(method) && !has.includes(method));
      assert.deepEqual(missing, [], `of ${name}`);
    }
  });

  test(`takes every option of phoenix ${version}`, async () => {
    const options = new Set(Array.from((await readFile(file, "utf8")).matchAll(/\bopts\.(\w+)/g), ([, option]) => option));
    assert.ok(options.size >= 16, `${[...options]}`);
    const types = await Promise.all(["socket", "presence"].map((name) => readFile(join(dirname(entry), `wingbeat/${name}.d.ts`), "utf8")));
    for (const option of options) assert.match(types.join(), new RegExp(`\\b${option}\\?: `), option);
  });
}

test("passes the tests of its sources", async () => {
  await cp(beside("../../../js/tests"), join(home, "tests"), { recursive: true });
  // These tests import internal modules, which the package does not export.
  await rm(join(home, "tests/serializer.test.js"));
  await rm(join(home, "tests/refusal.test.js"));
  // This test reads the sources.
  await rm(join(home, "tests/structure.test.js"));
  // These tests import the kit, which the application lacks.
  await rm(join(home, "tests/two_users"), { recursive: true });
  await rm(join(home, "tests/backend"), { recursive: true });
  await writeFile(join(home, "wingbeat.js"), 'export * from "wingbeat";');
  await writeFile(join(home, "stream.js"), 'export * from "wingbeat/stream";');
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined, NODE_OPTIONS: undefined };
  const { stdout } = await run("node", ["--test", "--test-reporter=tap"], { cwd: home, env }).catch((failed) => failed);
  assert.deepEqual(stdout.match(/^ *not ok .*/gm) ?? [], []);
  assert.match(stdout, /^# fail 0$/m);
  assert.match(stdout, /^# pass \d{2,}$/m);
});

test("loads as CommonJS where require cannot load ES modules, as in Jest", async () => {
  for (const file of ["wingbeat.js", "backend.js", "backend/testing.js", "react.js", "stream.js", "testing.js"]) {
    const name = file === "wingbeat.js" ? "wingbeat" : `wingbeat/${file.replace(".js", "")}`;
    const { stdout } = await run("node", ["--no-require-module", "--print", `Object.keys(require("${name}")).sort().join()`], { cwd: home });
    assert.equal(stdout.trim(), Object.keys(await import(pathToFileURL(join(dirname(entry), file)))).join());
  }
});

test("loads its entries for the AI SDK in both formats, with the AnswerFailed of the backend", async () => {
  const code = `const { useLiveChat } = require("./node_modules/wingbeat/ai-sdk.cjs");
    const { storedChat } = require("./node_modules/wingbeat/ai-sdk/backend.cjs");
    const { FakeApi } = require("./node_modules/wingbeat/backend/testing.cjs");
    const { AnswerFailed } = require("./node_modules/wingbeat/backend-node.cjs");`;
  const imports = `import { useLiveChat } from "wingbeat/ai-sdk";
    import { storedChat } from "wingbeat/ai-sdk/backend";
    import { FakeApi } from "wingbeat/backend/testing";
    import { AnswerFailed } from "wingbeat/backend";`;
  const use = `let messages = [];
    const chat = storedChat(new FakeApi(), "answer:1", { load: () => ({ messages }), save: (_, next) => Boolean((messages = next)) });
    const message = { id: "q", role: "user", parts: [{ type: "text", text: "Why?" }] };
    chat.ask({ seen: null, message }, () => Promise.reject(new AnswerFailed("credits")))
      .then((response) => response.text())
      .then(() => console.log(typeof useLiveChat, messages[1].metadata.ending.reason));`;
  for (const [type, start] of [["commonjs", code], ["module", imports]]) {
    const { stdout } = await run("node", [`--input-type=${type}`, "--eval", start + use], { cwd: home });
    assert.equal(stdout, "function credits\n", type);
  }
});

test("has types for the AI SDK that keep an application's own message type", async () => {
  for (const file of ["chat.mts", "chat.cts"]) await cp(beside("chat.ts"), join(home, file));
  // The SDK's own declarations need packages that it doesn't install.
  const options = ["--noEmit", "--strict", "--target", "es2022", "--skipLibCheck", "--types", ""];
  for (const [module, ...files] of [["nodenext", "chat.mts", "chat.cts"], ["preserve", "chat.mts"]]) {
    const tsc = run(beside("../../node_modules/.bin/tsc"), [...options, "--module", module, ...files], { cwd: home });
    await tsc.catch(({ stdout }) => assert.fail(`${module}: ${stdout}`));
  }
});

test("has one copy of wingbeat/stream in a page that also uses the AI SDK, and none of the backend", async () => {
  await writeFile(join(home, "page.js"), 'export * from "wingbeat/ai-sdk"; export * from "wingbeat/stream";');
  const options = ["page.js", "--no-comments", "--external", "ai,@ai-sdk/react,react"];
  const { stdout } = await run(beside("../../node_modules/.bin/rolldown"), options, { cwd: home });
  assert.deepEqual(["function watchAnswers", "idempotency-key"].map((mark) => stdout.split(mark).length - 1), [1, 0]);
});

test("gives a backend Node's modules, except on an edge runtime", async () => {
  const code = 'console.log(import.meta.resolve("wingbeat/backend").split("/").at(-1))';
  for (const [condition, file] of [["node", "backend-node.js"], ["workerd", "backend.js"], ["edge-light", "backend.js"]]) {
    const { stdout } = await run("node", [`--conditions=${condition}`, "--input-type=module", "--eval", code], { cwd: home });
    assert.equal(stdout.trim(), file);
  }
});

test("has a fake that throws the real WingbeatError, even in CommonJS", async () => {
  const code = `const fake = new (require("wingbeat/backend/testing").FakeApi)();
    fake.fail();
    fake.revoke(7).catch((error) => console.log(error instanceof require("wingbeat/backend").WingbeatError));`;
  assert.equal((await run("node", ["--no-require-module", "--eval", code], { cwd: home })).stdout, "true\n");
});

test("has types for CommonJS and for ES modules", async () => {
  const code = `import { Socket } from "wingbeat";
    import type { Api } from "wingbeat/backend";
    import { FakeApi } from "wingbeat/backend/testing";
    import { useSocket } from "wingbeat/react";
    import { resumableFetch } from "wingbeat/stream";
    import { FakeServer } from "wingbeat/testing";
    export const useOwnSocket = (): Socket => useSocket() ?? new Socket("/socket", new FakeServer().socketOptions({ sub: 7 }));
    export const api: Api = new FakeApi();
    export const read = resumableFetch(new Socket("/socket"));`;
  const files = ["both.cts", "both.mts"];
  for (const file of files) await writeFile(join(home, file), code);
  const options = ["--noEmit", "--strict", "--target", "es2022", "--skipLibCheck", "false", "--types", ""];
  for (const module of ["node16", "nodenext", "preserve"]) {
    const tsc = run(beside("../../node_modules/.bin/tsc"), [...options, "--module", module, ...files], { cwd: home });
    await tsc.catch(({ stdout }) => assert.fail(`${module}: ${stdout}`));
  }
});

test("keeps its entries apart, so that a page loads only what it imports", async () => {
  const marks = {
    wingbeat: "heartbeatIntervalMs",
    "wingbeat/backend": "idempotency-key",
    "wingbeat/react": "SocketProvider",
    "wingbeat/stream": "no_history",
    "wingbeat/testing": "FakeServer",
  };
  for (const name of Object.keys(marks)) {
    await writeFile(join(home, "page.js"), `export * from "${name}";`);
    const { stdout } = await run(beside("../../node_modules/.bin/rolldown"), ["page.js", "--no-comments"], { cwd: home });
    assert.deepEqual(Object.keys(marks).filter((other) => stdout.includes(marks[other])), [name]);
  }
});

test("lets a bundler drop what a page does not import, and has one copy of the client", async () => {
  const marks = ["heartbeatIntervalMs =", "syncState(state", "text/event-stream", "too many rooms"];
  for (const [code, expected] of [
    ['export { cachedToken } from "wingbeat";', [0, 0, 0, 0]],
    ['export { follow } from "wingbeat";', [0, 0, 1, 0]],
    ['export { Socket } from "wingbeat"; export { SocketProvider, useTopic } from "wingbeat/react";', [1, 0, 0, 0]],
    ['export { Presence, Socket } from "wingbeat"; export * from "wingbeat/react";', [1, 1, 0, 1]],
  ]) {
    await writeFile(join(home, "page.js"), code);
    const { stdout } = await run(beside("../../node_modules/.bin/rolldown"), ["page.js", "--no-comments"], { cwd: home });
    assert.deepEqual(marks.map((mark) => stdout.split(mark).length - 1), expected, code);
  }
});

test("marks its hooks as client components, in both formats", async () => {
  for (const file of ["react.js", "react.cjs"]) {
    assert.match(await readFile(join(dirname(entry), file), "utf8"), /^\/\/.*\n"use client";\n/, file);
  }
});

test("installs and loads without React", async (t) => {
  const other = await installFolder("../client");
  t.after(() => rm(dirname(other), { recursive: true }));
  assert.deepEqual((await readdir(join(other, "node_modules"))).filter((name) => !name.startsWith(".")), ["wingbeat"]);
  await run("node", ["--input-type=module", "--eval", 'import "wingbeat"; import "wingbeat/testing";'], { cwd: other });
});

test("with a path but no page, reports one error and lets the process end", async () => {
  const code = `import { Socket } from "wingbeat";
    const socket = new Socket("/socket", { params: () => console.log("asked for params") });
    socket.onError(({ cause }) => console.log(cause.message));
    socket.connect();`;
  const { stdout } = await run("node", ["--input-type=module", "--eval", code], { cwd: home, timeout: 60_000 });
  assert.equal(stdout, "expected a complete URL outside of a page, found /socket/websocket\n");
});

test("types what a topic declares, and nothing else", async () => {
  await cp(beside("../../node_modules/@types/phoenix"), join(home, "node_modules/@types/phoenix"), { recursive: true });
  await cp(beside("app.ts"), join(home, "app.ts"));
  const guide = await readFile(beside("../../../docs/guide/browser-reference.md"), "utf8");
  await writeFile(join(home, "guide.ts"), /^```ts\n(.*?)^```/ms.exec(guide)[1]);
  await cp(beside("hooks.ts"), join(home, "hooks.ts"));
  const reactGuide = await readFile(beside("../../../docs/guide/react.md"), "utf8");
  await writeFile(join(home, "react-guide.ts"), /^```ts\n(.*?)^```/ms.exec(reactGuide)[1]);
  const tsc = beside("../../node_modules/.bin/tsc");
  const options = ["--noEmit", "--strict", "--target", "es2022", "--skipLibCheck", "false", "--types", ""];
  for (const [module, resolution] of [["nodenext", "nodenext"], ["esnext", "bundler"]]) {
    const modules = ["--module", module, "--moduleResolution", resolution];
    const failed = await run(tsc, [...options, ...modules, "app.ts", "guide.ts", "hooks.ts", "react-guide.ts"], { cwd: home }).catch(({ stdout }) => stdout);
    assert.equal(typeof failed, "object", `${resolution}: ${failed}`);
  }
});

test("has the same files in its tarball", async (t) => {
  const other = await installTarball();
  t.after(() => rm(dirname(other), { recursive: true }));
  await run("diff", ["--recursive", dirname(entry), join(other, "node_modules/wingbeat")]);
});

test("installs beside each version of the AI SDK that its manual names", async (t) => {
  for (const [ai, react] of [["6.0.0", "3.0.0"], ["7.0.0", "4.0.0"]]) {
    const other = await installTarball({ ai, "@ai-sdk/react": react });
    t.after(() => rm(dirname(other), { recursive: true }));
    assert.ok((await readdir(join(other, "node_modules"))).includes("wingbeat"));
  }
});

test("knows the generated types, and agrees with the server on which values fit them", async () => {
  const folder = "../../../crates/channels/tests/typescript";
  await cp(beside(`${folder}/channels.ts`), join(home, "channels.ts"));
  await writeFile(join(home, "routes.ts"), (await readFile(beside("routes.ts"), "utf8")).replace(folder, "."));
  const { pushed, sent, wrong } = JSON.parse(await readFile(beside(`${folder}/values.json`), "utf8"));
  const call = (name, [event, payload]) => `${name}(${JSON.stringify(event)}, ${JSON.stringify(payload)});`;
  const lines = [
    'import type { Channel } from "wingbeat";',
    'import type { BoardTopic } from "./channels.js";',
    "declare const board: Channel<BoardTopic>;",
    'declare function receive<E extends keyof BoardTopic["on"]>(event: E, payload: BoardTopic["on"][E]): void;',
    ...pushed.map((value) => call("board.push", value)),
    ...sent.map((value) => call("receive", value)),
    ...wrong.flatMap((value) => ["// @ts-expect-error", call("receive", value)]),
  ];
  await writeFile(join(home, "values.ts"), lines.join("\n"));
  const options = ["--noEmit", "--strict", "--target", "es2022", "--module", "nodenext", "--types", ""];
  const tsc = run(beside("../../node_modules/.bin/tsc"), [...options, "routes.ts", "values.ts"], { cwd: home });
  await tsc.catch(({ stdout }) => assert.fail(stdout));
});

test("has small hooks and a small fake", async (t) => {
  for (const [name, limit] of [["react", 3 * 1024], ["testing", 4 * 1024]]) {
    const options = ["--external", "react,./wingbeat.js", "--minify", "--no-comments", "--file", join(home, "bundle.js")];
    await run(beside("../../node_modules/.bin/rolldown"), [join(dirname(entry), `${name}.js`), ...options]);
    const bundle = await readFile(join(home, "bundle.js"));
    const gzip = gzipSync(bundle).length;
    t.diagnostic(`wingbeat/${name}: ${bundle.length} bytes, ${gzip} by gzip`);
    assert.ok(gzip < limit, `wingbeat/${name} has ${gzip} bytes by gzip, fewer than ${limit} are wanted`);
  }
});

test("is small, and needs nothing", async (t) => {
  const file = join(home, "bundle.js");
  await run(beside("../../node_modules/.bin/rolldown"), [entry, "--format", "esm", "--minify", "--no-comments", "--file", file]);
  const bundle = await readFile(file);
  const [brotli, gzip] = [brotliCompressSync(bundle).length, gzipSync(bundle).length];
  t.diagnostic(`${bundle.length} bytes, ${brotli} by brotli, ${gzip} by gzip`);
  assert.ok(brotli < LIMIT_BYTES, `${brotli} bytes by brotli, fewer than ${LIMIT_BYTES} are wanted`);
  const { dependencies, version, license } = JSON.parse(await readFile(join(dirname(entry), "package.json"), "utf8"));
  assert.deepEqual([dependencies, license], [undefined, "(MIT OR Apache-2.0)"]);
  assert.match(version, /^\d+\.\d+\.\d+/);
});
