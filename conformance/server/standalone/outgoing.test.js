// Tests how the server reaches a provider's keys and the webhook, and what its log says if they refuse it.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { generateKeyPairSync, sign as signWithKey } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { createSecureServer } from "node:http2";
import { createServer as createHttpsServer } from "node:https";
import { connect, createServer as createTcpServer } from "node:net";
import { tmpdir } from "node:os";
import { Duplex } from "node:stream";
import { after, test } from "node:test";
import { TLSSocket } from "node:tls";

import { eventually, limit } from "../../kit/wait.js";
import { launch, now, serve, sign, WEBHOOK_SECRET } from "./server.js";
import { User } from "./user.js";

const folder = mkdtempSync(`${tmpdir()}/wingbeat-outgoing-`);
after(() => rmSync(folder, { recursive: true }));
const CA = `${folder}/cert.pem`;
const request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=far -addext subjectAltName=DNS:far.test,IP:127.0.0.1";
execFileSync("openssl", [...request.split(" "), "-out", CA, "-keyout", `${folder}/key.pem`], { stdio: "ignore" });
const TLS = { cert: readFileSync(CA), key: readFileSync(`${folder}/key.pem`) };

const pair = generateKeyPairSync("rsa", { modulusLength: 2048 });
const KEYS = JSON.stringify({ keys: [{ ...pair.publicKey.export({ format: "jwk" }), kid: "a" }] });
const PROVIDER = "--issuer https://us.test/v2.0 --audience app --jwks";
const SIGNED = { WINGBEAT_WEBHOOK_SECRET: WEBHOOK_SECRET };

/** Lets a server listen until the test ends, and returns its address. */
async function listen(t, server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  server.on("connection", (socket) => t.after(() => socket.destroy()));
  t.after(() => void server.close());
  return `127.0.0.1:${server.address().port}`;
}

const answering = (status, body = "", headers = {}) => createServer((_, response) => response.writeHead(status, headers).end(body));

/** A proxy that answers each CONNECT with `status`. After 200, it leads to `address`, whichever host was requested. */
async function startProxy(t, status, address = "") {
  const requested = [];
  const proxy = createServer().on("connect", ({ url }, socket) => {
    requested.push(url);
    socket.on("error", () => {}).write(`HTTP/1.1 ${status} Status\r\n\r\n`);
    if (status !== 200) return socket.end();
    const far = connect(Number(address.split(":")[1]), "127.0.0.1").on("error", () => socket.destroy());
    socket.pipe(far).pipe(socket);
  });
  return { address: await listen(t, proxy), requested };
}

/**
 * Passes a connection to `server`, and calls `end` in place of the server's close. The relay works in memory: over TCP,
 * a write that meets the server's reset makes Node discard the server's last bytes.
 */
function relay(socket, server, end) {
  const far = new Duplex({ read() {}, write: (data, _encoding, done) => socket.write(data, () => done()) });
  socket.setNoDelay().on("error", () => {}).on("data", (data) => far.push(data));
  far.on("close", () => end(socket));
  server.emit("connection", far);
}

/** Returns the warning of a server that fails to fetch the keys at `url`. */
async function warningOfKeys(t, url, flags = "", variables = {}) {
  const server = launch(t, `${PROVIDER} ${url} ${flags}`, variables);
  const line = await server.untilPrints(/cannot fetch the keys.*/);
  await server.stop();
  return line;
}

/** Returns the warning of a server whose webhook at `url` fails. */
async function warningOfWebhook(t, url, flags = "", variables = {}) {
  const server = await serve(t, `--webhook ${url} ${flags}`, { ...SIGNED, ...variables });
  await User.connect(server, sign({ sub: "7" }));
  const line = await server.untilPrints(/the webhook has failed.*/);
  await server.stop();
  return line;
}

test("--env-proxy reaches the keys and the webhook through the proxy", limit, async (t) => {
  const paths = new Set();
  const far = createHttpsServer(TLS, ({ url }, response) => response.end(paths.add(url) && KEYS));
  const proxy = await startProxy(t, 200, await listen(t, far));
  const flags = `${PROVIDER} https://far.test/keys --jwks-ca ${CA} --webhook https://far.test:8443/hook --webhook-ca ${CA}`;
  const server = await serve(t, flags, { ...SIGNED, HTTPS_PROXY: `http://ann:hidden@${proxy.address}`, WINGBEAT_ENV_PROXY: "true" });
  await User.connect(server, sign({ sub: "7", iss: "https://us.test/v2.0", aud: "app" }));
  await eventually("the webhook is called", () => paths.has("/hook"));
  assert.deepEqual([...new Set(proxy.requested)], ["far.test:443", "far.test:8443"]);
  assert.equal(server.output.split(`through the proxy ${proxy.address}`).length, 3, server.output);
  assert.doesNotMatch(server.output, /hidden/);
});

test("a failure names a proxy that the server has not used, unless NO_PROXY has the host", limit, async (t) => {
  const proxy = await startProxy(t, 200);
  const hangingUp = createTcpServer((socket) => socket.destroy());
  const url = `https://${await listen(t, hangingUp)}/`;
  const variables = { HTTPS_PROXY: proxy.address };
  for (const warningOf of [warningOfKeys, warningOfWebhook]) {
    assert.match(await warningOf(t, url, "", variables), /HTTPS_PROXY .* is set, .* only with --env-proxy/);
    for (const flags of ["", "--env-proxy"]) {
      assert.doesNotMatch(await warningOf(t, url, flags, { ...variables, NO_PROXY: "127.0.0.1" }), /proxy/i);
    }
  }
  assert.deepEqual(proxy.requested, []);
});

test("--env-proxy refuses an invalid proxy, and keys that would leave this machine without TLS", limit, async (t) => {
  for (const [flags, variables, why] of [
    [`${PROVIDER} https://far.test`, { HTTPS_PROXY: "htp://ann:hidden@proxy.test" }, /--env-proxy.*invalid environment variable/],
    ["--webhook http://far.test", { ...SIGNED, ALL_PROXY: "htp://proxy.test" }, /--env-proxy.*invalid environment variable/],
    [`${PROVIDER} http://localhost`, { HTTP_PROXY: "proxy.test:3128" }, /through a proxy on another machine/],
  ]) {
    const server = launch(t, `--check --env-proxy ${flags}`, variables);
    await server.untilPrints(why);
    assert.equal((await server.exited)[0], 1);
    assert.doesNotMatch(server.output, /hidden/);
  }
});

test("--env-proxy warns if a proxy on another machine would get the requests for this one", limit, async (t) => {
  for (const [flags, variables, host] of [
    ["--webhook http://localhost:3000/hidden?k=hidden", {}, "localhost"],
    ["--webhook http://127.0.0.1:3000", { NO_PROXY: "localhost" }, "127.0.0.1"],
    ["--webhook https://[::1]/", {}, "::1"],
    [`${PROVIDER} https://localhost/keys`, {}, "localhost"],
    ["--webhook http://localhost:3000", { NO_PROXY: "localhost" }],
    ["--webhook http://localhost:3000", { ALL_PROXY: "127.0.0.1:3128" }],
    ["--webhook http://far.test", {}],
  ]) {
    const secret = flags.includes("--webhook") ? SIGNED : {};
    const server = launch(t, `--check --env-proxy ${flags}`, { ...secret, ALL_PROXY: "proxy.test:3128", ...variables });
    await server.untilPrints(/origins: all/);
    assert.equal((await server.exited)[0], 0, server.output);
    assert.equal(server.output.match(/add (\S+) to NO_PROXY/)?.[1], host, server.output);
    assert.doesNotMatch(server.output, /hidden/);
  }
});

test("the log says what the refusal of a proxy means", limit, async (t) => {
  for (const [status, why] of [[407, /407.*user and password/], [403, /403.*forbid this host/], [502, /502.*cannot reach/]]) {
    const variables = { HTTPS_PROXY: (await startProxy(t, status)).address };
    for (const warningOf of [warningOfKeys, warningOfWebhook]) {
      assert.match(await warningOf(t, "https://far.test/", "--env-proxy", variables), why);
    }
  }
});

test("the log says what a provider has answered instead of keys", limit, async (t) => {
  for (const [provider, why] of [
    [answering(301, "", { location: "https://ann:hidden@new.test/keys?k=hidden" }), /301.* to https:..\*+@new.test.keys.*final address/],
    [answering(302, "", { location: "/login" }), /302 Found to .login.*login page/],
    [answering(400), /400.*tenant.*https:.*client certificate/],
    [answering(401), /401.*keys need no login/],
    [answering(403), /403.*firewall/],
    [answering(404), /404.*jwks_uri/],
    [answering(405), /405.*jwks_uri/],
    [answering(503), /503.*probably down/],
    [answering(200, "\n<!doctype html><p>hidden"), /found an HTML/],
    [answering(200, '{"jwks_uri":"https://us.test/keys?k=hidden"}'), /OpenID configuration.*https:..us.test.keys/],
    [answering(200, `${TLS.cert}`), /found PEM.*--jwt-key/],
    [answering(200), /an empty body/],
    [answering(200, '{"realm":"hidden"}'), /without a list.*jwks_uri/],
  ]) {
    const line = await warningOfKeys(t, `http://${await listen(t, provider)}/keys?k=hidden`);
    assert.match(line, why);
    assert.doesNotMatch(line, /hidden/);
  }
});

test("the log says what the webhook has answered, without the secrets of its URL", limit, async (t) => {
  for (const [backend, why] of [
    [answering(308, "", { location: "https://app.test/v1/hook/hidden7/?k=hidden" }), /308.* to https:..app.test.v1.hook.\*+.\?k=\*+;.*final/],
    [answering(302, "", { location: "/login?next=/hook/hidden7" }), /302 Found to .login.*login page/],
    [answering(400), /400.*--webhook-secret.*scheme.*client certificate/],
    [answering(401), /401.*--webhook-secret/],
    [answering(403), /403.*CSRF/],
    [answering(404, "no route /hook/hidden7"), /404.*check the path/],
    [answering(405), /405.*POST/],
    [answering(502), /502.*gateway/],
  ]) {
    const line = await warningOfWebhook(t, `http://${await listen(t, backend)}/hook/hidden7?k=hidden`);
    assert.match(line, why);
    assert.doesNotMatch(line, /hidden/);
  }
});

test("the log explains a TLS alert, also one that follows the handshake", limit, async (t) => {
  const mutual = { ...TLS, requestCert: true, rejectUnauthorized: true };
  for (const [server, why] of [
    [createHttpsServer(mutual), /requires a client certificate/],
    [createSecureServer(mutual), /requires a client certificate/],
    [createHttpsServer({ ...mutual, maxVersion: "TLSv1.2" }), /may require a client certificate/],
    [createHttpsServer({ ...TLS, minVersion: "TLSv1", maxVersion: "TLSv1.1" }), /no version of TLS/],
    [answering(200), /does not speak TLS/],
  ]) {
    // The client's first write races with the end of the connection, which may be a close, a reset, or absent.
    const address = await listen(t, server);
    const relayWith = (end) => listen(t, createTcpServer((socket) => relay(socket, server, end)));
    for (const way of [address, await relayWith((socket) => socket.resetAndDestroy()), await relayWith(() => {})]) {
      assert.match(await warningOfKeys(t, `https://${way}/`, `--jwks-ca ${CA}`), why);
      assert.match(await warningOfWebhook(t, `https://${way}/`, `--webhook-ca ${CA}`), why);
    }
  }
});

test("the log names the missing close alert of a body without a length", limit, async (t) => {
  const provider = createTcpServer((socket) => {
    const secure = new TLSSocket(socket, { ...TLS, isServer: true }).on("error", () => {});
    secure.once("data", () => secure.write(`HTTP/1.0 200 OK\r\n\r\n${KEYS}`, () => socket.destroy()));
  });
  assert.match(await warningOfKeys(t, `https://${await listen(t, provider)}/`, `--jwks-ca ${CA}`), /close_notify/);
});

test("the log says for which other service a token was issued", limit, async (t) => {
  const url = `http://${await listen(t, answering(200, KEYS))}/`;
  const token = (claims, header = {}) => {
    const parts = [{ alg: "RS256", kid: "a", ...header }, { sub: "7", iss: "https://us.test/v2.0", aud: "app", iat: now(), exp: now() + 600, ...claims }];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
    return `${signed}.${signWithKey("sha256", Buffer.from(signed), pair.privateKey).toString("base64url")}`;
  };
  const unsigned = (...args) => token(...args).replace(/[^.]+$/, "AAAA");
  const graph = { aud: "00000003-0000-0000-c000-000000000000" };
  for (const [bad, why] of [
    [unsigned(graph, { nonce: "n" }), /signature is wrong, and .*wrong audience.*Microsoft Graph/],
    [unsigned({}, { nonce: "n" }), /signature is wrong; .*Microsoft Graph/],
    [unsigned({ ...graph, iss: "https://sts.windows.net/t/" }, { kid: "b" }), /wrong issuer.*Microsoft Graph/],
    [token({ aud: "https://graph.microsoft.com/" }), /wrong audience.*Microsoft Graph/],
    [unsigned({ iss: "them" }), /signature is wrong, and .*wrong issuer.*another provider/],
    [unsigned({ aud: "db" }, { alg: "HS256" }), /wrong audience.*another service/],
    [unsigned({}), /signature is wrong( suppressed=0)?( \w+=\S+)*$/],
    [token({ iss: "https://sts.windows.net/t/" }), /requestedAccessTokenVersion/],
    [token({ iss: "https://us.test/v2.0/" }), /only in the slash/],
    [token({ aud: ["https://us.test/userinfo"] }), /only for the provider's userinfo/],
    [token({ aud: "account" }), /Keycloak: add a mapper/],
    [token({ aud: undefined, client_id: "app" }), /--audience-claim/],
    ["eyJhbGciOiJkaXIifQ..aXY.dGV4dA.dGFn", /encrypted token.*Auth0.*audience/],
    ["ya29.c.b0Aaekm1K", /Google.*ID token/],
    ["kPoPMRYrCEoYO6s5", /opaque access token.*audience/],
  ]) {
    // Each token gets a new server, because a server logs one refusal of a kind in a second.
    const server = await serve(t, `${PROVIDER} ${url}`);
    await assert.rejects(User.connect(server, bad), /^Error: 403 \{"reason":"token is invalid"/);
    assert.match(await server.untilPrints(/refused a JWT.*/), why);
    await server.stop();
  }
});
