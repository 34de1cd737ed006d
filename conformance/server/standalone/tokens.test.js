// Tests which tokens the standalone server accepts, and how it revokes them.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { generateKeyPairSync, sign as signWithKey } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { test } from "node:test";
import { WebSocket } from "ws";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { join, next } from "../../kit/channel.js";
import { client } from "../../kit/clients.js";
import { variable } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, call, launch, now, SECRET, serve, sign } from "./server.js";
import { User } from "./user.js";

const patterns = (count) => Object.fromEntries(Array.from({ length: count }, (_, n) => [`doc:${n}`, ["join"]]));
const info = (bytes) => ({ n: "x".repeat(bytes - '{"n":""}'.length) });

test("a bad token gets 403, also beside public topics, and the log says why", limit, async (t) => {
  const server = await serve(t, "--public news:* --issuer us");
  const token = (claims, secret) => sign({ sub: "7", iss: "us", ...claims }, secret);
  for (const [bad, why] of [
    ["undefined", /expected 3 parts/],
    [token({}, `another-${SECRET}`), /signature is wrong/],
    [token({ iss: "them" }), /wrong issuer/],
    [token({ aud: "shop" }), /expected no aud.*--audience/],
    [token({ exp: now() - 1 }), /expired/],
    [token({ exp: undefined }), /a token must expire/],
    [token({ exp: Date.now() }), /exp is invalid.*milliseconds/],
    [token({ sub: undefined }), /sub is invalid.*found none/],
    [token({ sub: 7.5 }), /sub is invalid.*found 7.5/],
    [token({ sub: "x".repeat(256) }), /at most 255 bytes, found 256/],
    [token({ iat: Date.now() }), /iat is invalid.*in the future/],
    [token({ iat: "today" }), /iat is invalid.*today/],
    [token({ info: "Ann" }), /info is invalid: expected an object/],
    [token({ info: info(4_097) }), /at most 4096 bytes, found 4097/],
    [token({ topics: ["doc:1"] }), /topics is invalid: expected an object/],
    [token({ topics: { "doc:1": "join" } }), /expected a list/],
    [token({ topics: { "doc:1": ["publish"] } }), /join, watch, presence or send, found \\"publish/],
    [token({ topics: { "*:1": ["join"] } }), /star at its end/],
    [token({ topics: { "inbox:{sub}*": ["join"] } }), /whole segment/],
    [token({ topics: patterns(101) }), /at most 100 patterns, found 101/],
  ]) {
    await assert.rejects(User.connect(server, bad), /^Error: 403 \{"reason"/, `${why}`);
    await server.untilPrints(why);
  }
});

test("each client sends a large token in both ways, over both transports", limit, async (t) => {
  const server = await serve(t, "--allow inbox:{sub}=presence");
  const sub = "x".repeat(255);
  const [token, authToken] = [2_000, 4_096].map((bytes) => sign({ sub, info: info(bytes), topics: patterns(100) }));
  await assert.rejects(User.connect(server, "x".repeat(16 << 10)), /431/);
  await assert.rejects(User.connect(server), /403.*token is missing/);
  for (const { Socket, LongPoll } of [await client("phoenix"), await client("wingbeat")]) {
    for (const transport of [WebSocket, LongPoll]) {
      for (const login of [{ authToken }, { params: { token } }]) {
        const socket = new Socket(`ws://${server.address}/socket`, { transport, ...login });
        socket.connect();
        const heard = next(await join(socket, `inbox:${sub}`), "note");
        await api(server, "broadcast", { topic: `inbox:${sub}`, event: "note", payload: { n: 1 } });
        assert.deepEqual(await heard, { n: 1 });
        socket.disconnect();
      }
    }
  }
});

test("a number as sub keeps its digits, and the API takes it as it is", limit, async (t) => {
  const server = await serve(t, "--allow inbox:{sub}");
  const large = await User.connect(server, sign(`{"sub": 123456789012345678901234, "iat": ${now()}, "exp": ${now() + 600}}`));
  assert.equal((await large.join("inbox:123456789012345678901234")).status, "ok");
  await api(server, "disconnect", '{"id": 123456789012345678901234}');
  assert.equal(await large.closed, 1001);
  const token = sign({ sub: 7 });
  for (const id of [7, "7"]) {
    const user = await User.connect(server, token);
    await user.join("inbox:7");
    await api(server, "disconnect", { id });
    assert.equal(await user.closed, 1001);
  }
});

test("both secrets of a rotation are valid, and `wingbeat token jwt` signs with the new one", limit, async (t) => {
  const env = { WINGBEAT_JWT_SECRET: `old-${SECRET},${SECRET}` };
  const [during, after] = [await serve(t, "", env), await serve(t, "")];
  const token = `${execFileSync(variable("WINGBEAT_BINARY"), ["token", "jwt", '{"sub": "7"}'], { env })}`.trim();
  const old = sign({ sub: "7" }, `old-${SECRET}`);
  await Promise.all([User.connect(during, old), User.connect(during, token), User.connect(after, token)]);
  await assert.rejects(User.connect(after, old), /403/);
});

test("a key in a file or at a provider comes with its issuer and audience", limit, async (t) => {
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  const folder = mkdtempSync(`${tmpdir()}/wingbeat-`);
  writeFileSync(`${folder}/key.pem`, publicKey.export({ type: "spki", format: "pem" }));
  const keys = JSON.stringify({ keys: [{ ...publicKey.export({ format: "jwk" }), kid: "1" }] });
  const provider = createServer((_, response) => response.end(keys));
  await once(provider.listen(0, "127.0.0.1"), "listening");
  t.after(() => provider.close(() => rmSync(folder, { recursive: true })));
  const token = (claims) => {
    const parts = [{ alg: "EdDSA", kid: "1" }, { sub: "7", iat: now(), exp: now() + 600, iss: "us", client_id: "shop", ...claims }];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    return `${signed}.${signWithKey(null, Buffer.from(signed), privateKey).toString("base64url")}`;
  };
  for (const key of [`--jwt-key ${folder}/key.pem`, `--jwks http://127.0.0.1:${provider.address().port}/keys`]) {
    const flags = `${key} --issuer us --audience shop --audience-claim client_id`;
    const server = await serve(t, flags, { WINGBEAT_JWT_SECRET: "" });
    await User.connect(server, token({}));
    await assert.rejects(User.connect(server, token({ iss: "them" })), /403/);
    await assert.rejects(User.connect(server, token({ client_id: "blog" })), /403/);
  }
});

test("a revocation refuses earlier tokens in a connect, a join and a renewal", limit, async (t) => {
  const server = await serve(t, "--allow * --history *=1/1ms");
  const [old, other] = [sign({ sub: "7" }), sign({ sub: "70" })];
  const user = await User.connect(server, old);
  await api(server, "revoke", { id: 7 });
  const returned = await User.connect(server, sign({ sub: "7" }));
  assert.equal(await user.closed, 1001);
  await assert.rejects(User.connect(server, old), /403.*token is revoked/);
  assert.equal((await (await fetch(`${server.url}/socket/longpoll?vsn=2.0.0&token=${old}`)).json()).status, 403);
  assert.equal((await returned.join("doc:1", { token: old })).reason, "token is revoked");
  assert.equal((await returned.renew(old)).reason, "token is revoked");
  await User.connect(server, other);
});

/** A token that would be valid if it had an `iat`. */
const undated = () => sign({ sub: "7", iat: undefined, topics: { "doc:1": ["join"] } });

/** Checks that a server rejects a token without `iat` wherever a client can send it. @param {{ address: string, url: string }} server */
async function assertNeedsIat(server) {
  const token = undated();
  await assert.rejects(User.connect(server, token), /403.*iat.*--revoke-for off/);
  assert.equal((await (await fetch(`${server.url}/socket/longpoll?vsn=2.0.0&token=${token}`)).json()).status, 403);
  assert.equal((await fetch(`${server.url}/socket/sse?topic=doc:1&token=${token}`)).status, 403);
  const user = await User.connect(server, sign({ sub: "7" }));
  assert.match((await user.join("doc:1", { token })).reason, /iat.*--revoke-for off/);
  assert.match((await user.renew(token)).reason, /iat.*--revoke-for off/);
}

test("a server with an API key rejects a token without iat before any revocation", limit, async (t) => {
  await assertNeedsIat(await serve(t, ""));
});

for (const { name, skip } of brokersFor(["redis"], ["redis"])) {
  test("a node with a broker rejects a token without iat, even if it has no API key", { ...limit, skip }, async (t) => {
    await assertNeedsIat(await serve(t, `${optionOf(name)} ${(await Broker.start(t, name)).url}`, { WINGBEAT_API_KEY: "" }));
  });
}

test("a token needs no iat where nothing can revoke it", limit, async (t) => {
  const [withoutRevocations, withoutApi] = [await serve(t, "--revoke-for off"), await serve(t, "", { WINGBEAT_API_KEY: "" })];
  for (const server of [withoutRevocations, withoutApi]) {
    await User.connect(server, undated());
    const user = await User.connect(server, sign({ sub: "7" }));
    assert.equal((await user.join("doc:1", { token: undated() })).status, "ok");
  }
  assert.equal((await call(withoutRevocations, "revoke", { id: "7" })).status, 404);
});

test("too many revocations are refused, and push out no earlier one", limit, async (t) => {
  const [server, token] = [await serve(t, "", { WINGBEAT_API_RATE: "off" }), sign({ sub: "7" })];
  await api(server, "revoke", { id: "7" });
  let [count, refusal] = [0, undefined];
  const flood = async () => {
    while (!refusal) {
      const ids = Array.from({ length: 100 }, () => `${count++}${"😀".repeat(1_000)}`);
      const response = await call(server, "revoke", { ids });
      const { message } = await response.json();
      if (!response.ok) refusal = `${response.status} ${message}`;
    }
  };
  // Each call waits for the next second, so several run at once. With hundreds, this process could be too busy to send
  // the request of a new connection within the server's handshake timeout.
  await Promise.all(Array.from({ length: 16 }, flood));
  assert.match(refusal, /^503 .*limit of 24 MiB/);
  await assert.rejects(User.connect(server, token), /token is revoked/);
});

for (const { name, skip } of brokersFor(["nats", "redis", "postgres"])) {
  test(`a revocation reaches a node that is cut off, and one that starts later: ${name}`, { ...limit, skip }, async (t) => {
    const broker = await Broker.start(t, name);
    const relay = await FaultyProxy.start(broker.url, t);
    const behindRelay = [t, `${optionOf(name)} ${relay.reroute(broker.url)}`, { WINGBEAT_API_KEY: "" }];
    const [first, second] = [await serve(t, `${optionOf(name)} ${broker.url}`), await serve(...behindRelay)];
    const token = sign({ sub: "7" });
    relay.refuse();
    await api(first, "revoke", { id: "7" });
    const user = await User.connect(second, token);
    // No node is left that could repeat the logout.
    await first.stop();
    relay.restore();
    assert.equal(await user.closed, 1001);
    // The logout may overtake the shared log. The node then accepts the token once more, and closes that connection, too.
    await assert.rejects(async () => {
      for (const _ of ["accepted", "refused"]) await (await User.connect(second, token)).closed;
    }, /token is revoked/);

    await second.stop();
    relay.refuse();
    const late = await launch(...behindRelay).untilListening();
    await assert.rejects(User.connect(late, token), /503.*not ready/);
    relay.restore();
    await eventually("the node accepts a new token", () => User.connect(late, sign({ sub: "7" })));
    await assert.rejects(User.connect(late, token), /token is revoked/);
  });
}

for (const { name, skip } of brokersFor(["redis"], ["nats", "redis"])) {
  test(`a node that has missed a revocation in the shared log closes its clients: ${name}`, { ...limit, skip }, async (t) => {
    const broker = await Broker.start(t, name);
    const relay = await FaultyProxy.start(broker.url, t);
    const start = (url) => serve(t, `${optionOf(name)} ${url} --history inbox:*=1/1m/1MiB`);
    const [first, second] = [await start(broker.url), await start(relay.reroute(broker.url))];
    const token = sign({ sub: "7" });
    relay.refuse();
    await api(first, "revoke", { id: "7" });
    // This is more than the log holds.
    const message = JSON.stringify({ topic: "inbox:1", event: "note", payload: { text: "x".repeat(400_000) } });
    for (let count = 0; count < 500; count++) await api(first, "broadcast", message);
    const user = await User.connect(second, token);
    // No node is left that could repeat the logout.
    await first.stop();
    relay.restore();
    assert.equal(await user.closed, 1013);
    await eventually("the token is refused", () => User.connect(second, token).then(() => false, ({ message }) => /revoked/.test(message)));
  });
}
