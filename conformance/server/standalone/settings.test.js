// Tests what holds for all settings: their names, their spellings, secrets in files, and `--check`.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:http";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { WebSocket } from "ws";
import { parse } from "yaml";

import { variable } from "../../kit/program.js";
import { eventually, limit } from "../../kit/wait.js";
import { check, folder, read, rules, run, write } from "./check.js";
import { API_KEY, api, SECRET, serve, sign, WEBHOOK_SECRET } from "./server.js";
import { User } from "./user.js";

const KEYS = { WINGBEAT_JWT_SECRET: SECRET, WINGBEAT_API_KEY: API_KEY };
const HOOK = { WINGBEAT_WEBHOOK: "http://127.0.0.1:1", WINGBEAT_WEBHOOK_SECRET: WEBHOOK_SECRET };

/** The names of variables in `text`, sorted and each once. @param {string} text */
const namesIn = (text) => [...new Set(text.match(/\b(WINGBEAT|SUPABASE)_[A-Z0-9_]+/g))].sort();

test("each flag has a variable, and the help, the manual and the server know the same ones", limit, async () => {
  const { stdout: help } = await run(["serve", "--help"]);
  const options = help.split(/^ {6}(?=--)/m).slice(1);
  assert.ok(options.length > 40);
  for (const option of options) {
    const name = /^--([\w-]+)/.exec(option)[1].replaceAll("-", "_").toUpperCase();
    assert.match(option, new RegExp(`env:\\s+(WINGBEAT_)?${name}\\b`));
  }
  const listed = namesIn(read("docs/guide/environment.md").match(/^\| `[^|]+/gm).join());
  assert.deepEqual(listed, namesIn(help));
  // The server checks names after the command line, which a variable alone may not pass. So it gets a slip in each.
  for (const name of listed.filter((name) => name.startsWith("WINGBEAT_"))) {
    await assert.rejects(rules({ [name.replace(/_./, (start) => start.toLowerCase())]: "1" }), new RegExp(`mean ${name}\\?`));
  }
});

test("the command lines and variables that the last release documents still work", limit, async () => {
  const env = { PATH: `${dirname(variable("WINGBEAT_BINARY"))}:${process.env.PATH}` };
  const script = write("documented.sh", read("conformance/server/standalone/documented-commands.sh"));
  const { isOk, stderr } = await run(["-ex", script], env, "/bin/sh");
  assert.ok(isOk, stderr.slice(-1_000));
});

test("a variable does what its flag does", limit, async () => {
  const plain = await rules(KEYS);
  assert.match(plain, /^settings:\n {2}address: /);
  for (const [flags, env] of [
    ["--trusted-proxy 10.0.0.0/8 --trusted-proxy ::1", { WINGBEAT_TRUSTED_PROXY: "10.0.0.0/8, ::1" }],
    ["--metrics", { WINGBEAT_METRICS: "true" }],
    ["--metrics 0", { WINGBEAT_METRICS: "0" }],
    ["--inspect", { WINGBEAT_INSPECT: "on" }],
    ["--standalone --supabase", { WINGBEAT_STANDALONE: "1", WINGBEAT_SUPABASE: "TRUE" }],
    ["--dev-cert --proxy-protocol", { WINGBEAT_DEV_CERT: "yes", WINGBEAT_PROXY_PROTOCOL: "true" }],
    ["--unix a", { WINGBEAT_UNIX: "a", WINGBEAT_LISTEN: "127.0.0.1" }],
    ["--unix a --listen 127.0.0.1:1", { WINGBEAT_UNIX: "a", WINGBEAT_LISTEN: "127.0.0.1:1" }],
  ]) {
    const expected = await rules(KEYS, ...flags.split(" "));
    assert.notEqual(expected, plain, flags);
    assert.equal(await rules({ ...KEYS, ...env }), expected, flags);
  }
  const off = { WINGBEAT_METRICS: "false", WINGBEAT_INSPECT: "0", WINGBEAT_BROKER_INSECURE: "false" };
  const foreign = { WINGBEAT_SHARED_PORT: "tcp://127.0.0.1:1", WINGBEAT_METRICS_PORT: "tcp://127.0.0.1:1", WINGBEAT_URL: "/" };
  assert.equal(await rules({ ...KEYS, ...off, ...foreign }), plain);
  assert.doesNotMatch(await rules({ ...KEYS, WINGBEAT_LISTEN: "127.0.0.1:1" }, "--unix", "a"), /127/);
  assert.ok((await run(["completions", "bash"], { WINGBEAT_TLS_CERT: "a", WINGBEAT_API_KEY_FILE: "lost" })).isOk);
});

test("all commands read the same spellings", limit, async () => {
  const given = await rules({ ...KEYS, WINGBEAT_AUDIENCE: "My App" }, "--revoke-for=3600", "--history=a=5/1.5min/2Mi", "--public=a,b");
  for (const rule of ["revocations: 1h", "a keeps 5 messages for 90s, in 2MiB", "everybody: a b", '["My App"]']) {
    assert.ok(given.includes(rule), given);
  }
  const { stdout } = await run(["token", "jwt", "--max-age=2h", '{"user":{"id":7}}'], { ...KEYS, WINGBEAT_USER_CLAIM: "user.id" });
  const { iat, exp } = JSON.parse(Buffer.from(stdout.split(".")[1], "base64url"));
  assert.equal(exp - iat, 7_200);
});

test("each secret and broker can come from a file, and no stand-in becomes a key", limit, async () => {
  for (const [name, value, others] of [
    ...["SECRET", "JWT_SECRET", "API_KEY", "INSPECT"].map((name) => [`WINGBEAT_${name}`, SECRET]),
    ...["JWT_SECRET", "ANON_KEY", "SECRET_KEY"].map((name) => [`SUPABASE_${name}`, SECRET, { WINGBEAT_SUPABASE: "1" }]),
    ["WINGBEAT_JWT_SECRET_BASE64", btoa(SECRET)],
    ["WINGBEAT_WEBHOOK_SECRET", WEBHOOK_SECRET, { ...KEYS, ...HOOK }],
    ["WINGBEAT_WEBHOOK", `http://127.0.0.1:1/${SECRET}?${SECRET}`, { ...KEYS, ...HOOK }],
    ["WINGBEAT_NATS", `nats://${SECRET}@127.0.0.1:1`, { WINGBEAT_NATS_REPLICAS: "3" }],
    ["WINGBEAT_REDIS", `redis://:${SECRET}@127.0.0.1:1`, { WINGBEAT_ROUTING: "by-topic" }],
    ["WINGBEAT_POSTGRES", `postgres://ann:${SECRET}@127.0.0.1:1/shop`],
  ]) {
    const given = (text, path) => rules({ ...others, [name]: text, [`${name}_FILE`]: path }, "--public=a");
    const path = write("a-file-with-a-name-of-32-bytes-or-more", `\uFEFF${value}\r\n \r\n`);
    const expected = await given(value);
    assert.ok(!expected.includes(SECRET) && !expected.includes(value), expected);
    assert.equal(await given("", path), expected);
    await assert.rejects(given(value, path), /found both/);
    await assert.rejects(given("", value), ({ message }) => message.includes(`${name}_FILE: `) && !message.includes(value));
    if (value.includes("://")) continue;
    await assert.rejects(given(path), /the path of a file/);
    await assert.rejects(given("$(openssl rand -hex 32 | head -c 40)"), /others can guess; a placeholder/);
  }
  for (const [content, cause] of [["\n", /found it empty/], [`# a comment\n${SECRET}`, /one line/], [`${SECRET} `, /a space/]]) {
    await assert.rejects(rules({ WINGBEAT_SECRET_FILE: write("unfit", content) }), cause);
  }
  await assert.rejects(rules({ WINGBEAT_JWT_SECRET_FILE: "" }), /expected a key for tokens/);
  await rules({ WINGBEAT_JWT_SECRET_FILE: "lost" }, "--jwt-secret", SECRET);
});

test("a key from a file works, and keeps its quotes and its #", limit, async (t) => {
  const secret = `"${SECRET}" # mine`;
  const files = { WINGBEAT_JWT_SECRET_FILE: write("jwt", `${secret}\n`), WINGBEAT_API_KEY_FILE: write("api", API_KEY) };
  const server = await serve(t, "", { WINGBEAT_JWT_SECRET: "", WINGBEAT_API_KEY: "", ...files });
  await server.untilPrints(/WARN.*WINGBEAT_JWT_SECRET: a comment/);
  await User.connect(server, sign({ sub: "7" }, secret));
  await User.connect(server, (await run(["token", "jwt", '{"sub":"7"}'], files)).stdout.trim());
  await assert.rejects(User.connect(server, sign({ sub: "7" })), /403/);
  await api(server, "broadcast", { topic: "a", event: "note", payload: {} });
  const token = (await run(["token", "sign", "7"], { WINGBEAT_SECRET_FILE: "jwt" })).stdout.trim();
  assert.equal((await run(["token", "verify", token], { WINGBEAT_SECRET: secret })).stdout, "7\n");
});

test("a slip in an env file has a message that shows no secret", limit, async () => {
  for (const [env, expected, cause] of [
    [{ WINGBEAT_ISSUER: `login\nWINGBEAT_SECRET=${SECRET}\n` }, false, /WINGBEAT_ISSUER: .*close its quotes/],
    [{ WINGBEAT_INSPECT: "false#not-in-production" }, false, /a comment/],
    [{ WINGBEAT_INSPECT: "0#not-in-production" }, false, /a comment/],
    [{ SUPABASE_SECRET_KEY: `${SECRET}# since May, ops` }, false, /others can guess; a comment/],
    [{ SUPABASE_SECRET_KEY: `"sb_publishable_${SECRET}"` }, false, /found a publishable key/],
    [{ SUPABASE_ANON_KEY: `"sb_secret_${SECRET}"` }, false, /found a secret key/],
    [{ WINGBEAT_AUDIENCE: "[web,app]" }, true, /WINGBEAT_AUDIENCE: the value is no JSON list/],
    [{ WINGBEAT_USER_CLAIM: "" }, true, /WINGBEAT_USER_CLAIM is empty/],
  ]) {
    const { isOk, stdout, stderr } = await check({ ...KEYS, ...env }, "--supabase");
    assert.match(stderr, cause);
    assert.equal(isOk, expected, stderr);
    assert.ok(!`${stdout}${stderr}`.includes(SECRET), stderr);
  }
});

test("the start does not print the inspector's token from a variable or a file", limit, async (t) => {
  for (const env of [{ WINGBEAT_INSPECT: SECRET }, { WINGBEAT_INSPECT_FILE: write("inspect", SECRET) }]) {
    const server = await serve(t, "", env);
    await server.untilPrints(/inspecting at/);
    assert.ok(!server.output.includes(SECRET), server.output);
  }
});

test("without a token, the start prints one that the inspector requires", limit, async (t) => {
  const server = await serve(t, "", { WINGBEAT_INSPECT: "true" });
  await server.untilPrints(/inspecting at/);
  const [, page, token] = /inspecting at (\S+)#token=(\w{32})\b/.exec(server.output);
  const status = async (query) => (await fetch(`${page}/socket/websocket?vsn=2.0.0${query}`)).status;
  assert.equal(await status(""), 403);
  assert.notEqual(await status(`&token=${token}`), 403);
});

test("the start prints the rules of --check, which are those of the manual", limit, async (t) => {
  const [, flags, printed] = /^\$ wingbeat serve --check (.*?)\n(.*?)```/ms.exec(read("docs/guide/environment.md"));
  const line = flags.replaceAll("'", "");
  assert.equal(await rules(KEYS, ...line.split(" ")), printed);
  const server = await serve(t, line, { RUST_LOG: "off" });
  const expected = `listening on ${server.url}\n${printed.replace(":4000", ":0")}`;
  await eventually("the server has printed its rules", () => `${server.output}\n` === expected);
});

test("--check opens no port, contacts nobody, and refuses what a start refuses", limit, async (t) => {
  let connections = 0;
  const other = createServer((_, response) => response.end()).on("connection", () => connections++);
  await once(other.listen(0, "127.0.0.1"), "listening");
  t.after(() => other.close().closeAllConnections());
  const at = `127.0.0.1:${other.address().port}`;
  const flags = `--listen ${at} --unix sock --jwks http://${at} --issuer a --audience b`;
  for (const broker of ["nats", "redis", "postgres"]) {
    await rules({ ...KEYS, ...HOOK }, ...flags.split(" "), `--webhook=http://${at}`, `--${broker}=${broker}://ann@${at}`);
    assert.equal((await check(KEYS, `--${broker}=${broker}://127.0.0.1:port`)).isOk, false);
  }
  for (const flag of ["--metrics", "--api-listen"]) {
    await rules(KEYS, "--listen=127.0.0.1:0", flag, at);
    await rules(KEYS, "--unix=sock", flag, "127.0.0.1:4000");
    await assert.rejects(rules(KEYS, "--listen", at, flag, at), /a port of its own|another port/);
  }
  // The listener accepts connections in their order, so it has counted all earlier ones after this request.
  await fetch(`http://${at}`);
  assert.equal(connections, 1);
  assert.ok(!existsSync(join(folder, "sock")));
  for (const name of ["WINGBEAT_SECRET", ...Object.keys(KEYS)]) await assert.rejects(rules({ [name]: "short" }), /at least/);
});

test("the image follows PORT, and Compose keeps its address and passes the rest of .env on", limit, async () => {
  const assigned = (text) => Object.fromEntries([...text.matchAll(/(WINGBEAT_\w+)=(\S+)/g)].map((found) => found.slice(1)));
  const image = { ...assigned(/^ENV .*/m.exec(read("Dockerfile"))[0]), ...KEYS };
  assert.match(await rules(image), /address: \[::\]:4000/);
  assert.match(await rules({ ...image, PORT: "8080" }), /address: \[::\]:8080/);

  const { env_file: files, environment } = parse(read("compose.yaml")).services.wingbeat;
  const own = { PORT: "3000", PGSSLMODE: "require", WINGBEAT_LISTEN: "127.0.0.1:1", WINGBEAT_ALLOW: "doc:*", WINGBEAT_REVOKE_FOR: "2h" };
  const ofFiles = files.map(({ path }) => (path === ".env" ? own : assigned(read(path))));
  const pinned = Object.fromEntries(Object.entries(environment).filter(([, value]) => value && !value.startsWith("$")));
  const url = pinned.WINGBEAT_POSTGRES.replace(/@\w+(:\d+)?/, "@127.0.0.1:1");
  const given = await rules(Object.assign(image, ...ofFiles, pinned), `--postgres=${url}`);
  assert.match(given, /"default", no TLS\n/);
  assert.match(given, /address: 0.0.0.0:4000.*each token: doc:\*\n {2}revocations: 2h.*history: inbox:\*/s);
});

test("options set the limits of a connection, and compression", limit, async (t) => {
  const server = await serve(t, "--allow doc:*=send --max-channels 1 --max-push-size 512KiB");
  const [ann, bob] = await Promise.all(["ann", "bob"].map((sub) => User.connect(server, sign({ sub }))));
  await Promise.all([ann.join("doc:1"), bob.join("doc:1")]);
  assert.equal((await ann.join("doc:2")).reason, "too many channels joined");
  assert.match((await ann.push("doc:1", "draw", { text: "x".repeat(530_000) })).reason, /at most 524288/);
  assert.equal((await ann.push("doc:1", "draw", { text: "x".repeat(520_000) })).status, "ok");
  assert.equal((await bob.first("doc:1", "client")).payload.text.length, 520_000);

  for (const [flag, extensions] of [["", ""], ["--compress", "permessage-deflate"]]) {
    const { address } = await serve(t, `--public a --idle-timeout 100ms ${flag}`);
    const socket = new WebSocket(`ws://${address}/socket/websocket?vsn=2.0.0`);
    assert.equal((await once(socket, "close", { signal: AbortSignal.timeout(30_000) }))[0], 1002);
    assert.equal(socket.extensions, extensions);
  }
});
