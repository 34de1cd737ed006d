// Tests the flags and variables of the standalone server.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:http2";
import { test } from "node:test";

import { limit } from "../../kit/wait.js";
import { api, call, launch, SECRET, serve, sign, WEBHOOK_SECRET } from "./server.js";
import { User } from "./user.js";

const NO_KEY = { WINGBEAT_JWT_SECRET: undefined };
const SIGNED = { WINGBEAT_WEBHOOK_SECRET: WEBHOOK_SECRET };

test("a wrong flag or variable stops the start, and the message shows the right form", limit, async (t) => {
  for (const [flags, variables, message] of [
    ["--allow inbox:{sub}", NO_KEY, /set WINGBEAT_JWT_SECRET/],
    ["--allow a --public b", NO_KEY, /set WINGBEAT_JWT_SECRET/],
    ["--history a:*", NO_KEY, /set WINGBEAT_JWT_SECRET/],
    ["", NO_KEY, /set WINGBEAT_JWT_SECRET/],
    ["", { ...NO_KEY, WINGBEAT_STANDALONE: "false" }, /set WINGBEAT_JWT_SECRET/],
    ["--supabase", { ...NO_KEY, WINGBEAT_STANDALONE: "true" }, /set WINGBEAT_JWT_SECRET/],
    ["", { WINGBEAT_JWT_SECRET: "" }, /set WINGBEAT_JWT_SECRET/],
    ["", { ...NO_KEY, WINGBEAT_ALLOW: "" }, /set WINGBEAT_JWT_SECRET/],
    ["--issuer=", {}, /expected the issuer/],
    ["--allow realtime:*", {}, /does not reserve/],
    ["--history * --history doc:*", {}, /narrower pattern first/],
    ["--shared-port", {}, /expected --nats, --redis or --postgres/],
    ["--redis redis://127.0.0.1:1 --shared-port --listen 127.0.0.1:1 --api-listen 127.0.0.1:1", {}, /another port/],
    ["", { WINGBEAT_STANDALONE: "maybe" }, /WINGBEAT_STANDALONE=true/],
    ["--jwt-secret=", {}, /expected SECRET or OLD,NEW/],
    ["", { WINGBEAT_JWT_SECRET: `${SECRET},short` }, /WINGBEAT_JWT_SECRET: .*at least 32 bytes, found 5/],
    ["", { WINGBEAT_JWT_SECRET: `${SECRET}\n` }, /line break/],
    ["--issuer []", {}, /expected the issuer/],
    ["--user-claim {user_id}", {}, /name of a claim, such as user_id/],
    ["", { ...NO_KEY, WINGBEAT_JWT_KEY: SECRET }, /WINGBEAT_JWT_KEY: expected the name of a PEM file/],
    ["--jwks http://127.0.0.1:1 --issuer us", NO_KEY, /--audience AUDIENCE/],
    ["--audience-claim azp", {}, /--audience AUDIENCE/],
    ["--allow inbox:{sub}*", {}, /whole segment between colons, such as inbox:\{sub\}/],
    ["--allow {sub}", {}, /such as inbox:\{sub\}/],
    ["--allow inbox:{user", {}, /as in inbox:\{sub\}/],
    ["--allow {org_id}:*", {}, /first segment/],
    ["--public org:{org_id}", {}, /or another claim/],
    ["--allow doc:*:a", {}, /such as doc:\*/],
    ["--allow doc:*=write", {}, /found "write".*doc:\*=presence,send/],
    ["", { WINGBEAT_ALLOW: "'inbox:{sub}'" }, /WINGBEAT_ALLOW: .*without quotes/],
    ["", { WINGBEAT_PUBLIC: "place:52,*" }, /WINGBEAT_PUBLIC: expected spaces/],
    ["--public news:*=send", {}, /without permissions/],
    ["--history inbox:{sub}", {}, /without \{sub\}/],
    ["--history doc:*=500", {}, /doc:\*=500\/10m/],
    ["--history doc:*=500/10M", {}, /doc:\*=500\/10m/],
    ["--history doc:*=500/10m/64XB", {}, /128MiB/],
    ["--origin example.com", {}, /https:\/\/example.com/],
    ["--origin=", {}, /https:\/\/example.com/],
    ["--api-listen 4001", {}, /127.0.0.1:4001/],
    ["--api-listen 127.0.0.1:0", { WINGBEAT_API_KEY: "" }, /a key in WINGBEAT_API_KEY/],
    ["--revoke-for 1w", {}, /2h or 1d/],
    ["--offline-after 0", {}, /such as 10s/],
    ["--max-push-size 1MiB", {}, /from 1KiB to 512KiB/],
    ["--max-channels 0", {}, /above 0/],
    ["", { WINGBEAT_TRUSTED_PROXY: "::1 # 0.0.0.0/0" }, /expected a list.*a comment/],
    ["--webhook http://127.0.0.1:1", {}, /WINGBEAT_WEBHOOK_SECRET: expected whsec_/],
    ["--webhook http://127.0.0.1:1", { WINGBEAT_WEBHOOK_SECRET: SECRET }, /openssl rand -base64 32/],
    ["--webhook 127.0.0.1:1", SIGNED, /such as https:/],
    ["--webhook http://127.0.0.1:99999", SIGNED, /such as https:/],
    ["", { WINGBEAT_ALOW: "a" }, /did you mean WINGBEAT_ALLOW/],
  ]) {
    const server = launch(t, flags, variables);
    await server.untilPrints(message);
    assert.ok([1, 2].includes((await server.exited)[0]), server.output);
    assert.ok(!server.output.includes(SECRET), server.output);
  }
});

test("the 404 shows the path that came, without its query and cut to 100 characters", limit, async (t) => {
  const server = await serve(t, "--allow inbox:{sub}");
  const message = async (/** @type {string} */ path) => {
    const response = await fetch(server.url + path);
    assert.equal(response.status, 404);
    return JSON.parse(await response.text()).message;
  };
  const prefixed = await message("/chat/socket/longpoll?token=hidden");
  assert.match(prefixed, /found \/chat\/socket\/longpoll\. A proxy must strip its prefix/);
  assert.doesNotMatch(prefixed, /hidden/);
  assert.match(await message(`/${"a".repeat(500)}`), /found \/a{99}\.\.\./);
});

test("public topics need no key, and come without the chat and its warning about a secret", limit, async (t) => {
  const server = await serve(t, "", { WINGBEAT_JWT_SECRET: "", WINGBEAT_PUBLIC: "news:*\n prices:*\n" });
  assert.equal((await (await User.connect(server)).join("prices:eur")).status, "ok");
  await assert.rejects(User.connect(server, sign({ sub: "7" }, "")), /403.*no key/);
  for (const path of ["/", "/login"]) assert.equal((await fetch(server.url + path)).status, 404);
  assert.doesNotMatch(server.output, /secret/);
});

test("all pages may connect, unless --origin lists some", limit, async (t) => {
  const [open, closed] = [await serve(t, "--public a", { WINGBEAT_ORIGIN: "" }), await serve(t, "--public a --origin https://app.example")];
  await open.untilPrints(/WINGBEAT_ORIGIN is empty/);
  const [own, foreign] = [{ origin: "https://app.example" }, { origin: "https://other.example" }];
  await Promise.all([User.connect(open, "", foreign), User.connect(closed, "", own)]);
  await assert.rejects(User.connect(closed, "", foreign), /403/);
  const polled = await fetch(`${closed.url}/socket/longpoll?vsn=2.0.0`, { headers: foreign });
  assert.equal((await polled.json()).status, 403);
});

test("--api-listen takes the API off the public port, in both versions of HTTP", limit, async (t) => {
  const server = await serve(t, "--public a --api-listen 127.0.0.1:0");
  const inside = { url: await server.untilPrints(/^API at (.*)\/api$/) };
  const user = await User.connect(server);
  await user.join("a");
  const message = (n) => ({ topic: "a", event: "note", payload: { n } });
  assert.equal((await call(server, "broadcast", message(1))).status, 404);
  await api(inside, "broadcast", message(2));
  assert.deepEqual(await user.first("a", "note"), { n: 2 });
  for (const [{ url }, status] of [[server, 404], [inside, 401]]) {
    const session = connect(url);
    assert.equal((await once(session.request({ ":path": "/api/presence" }), "response"))[0][":status"], status);
    session.destroy();
  }
});

test("WebSockets over HTTP/2 are offered unless a flag or a variable turns them off", limit, async (t) => {
  for (const [flags, value, isOffered] of [
    ["", undefined, true],
    ["", "", true],
    ["", "true", false],
    ["--no-http2-websockets", undefined, false],
  ]) {
    const server = await serve(t, flags, { WINGBEAT_NO_HTTP2_WEBSOCKETS: value });
    const session = connect(server.url);
    const [settings] = await once(session, "remoteSettings");
    session.destroy();
    assert.equal(settings.enableConnectProtocol, isOffered, `${flags} ${value}`);
  }
});
