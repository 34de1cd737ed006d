// Tests `Connection` against the orderly ends of nginx. It closes a connection after 1,000 requests, and at a reload.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { startPlainNginx } from "./programs.js";

const REQUESTS = 10_000;
const MIN_RELOADS = 3;

/** Sends the requests of one round. Returns a line for each that failed. */
async function sendRound(url, method, http2) {
  const args = [url, "--requests", `${REQUESTS}`, "--method", method, ...(http2 ? ["--http2"] : [])];
  const { stdout } = await promisify(execFile)(process.env.WINGBEAT_PEER_CLIENT, args);
  return stdout.split("\n").filter(Boolean);
}

async function check(t, { http2, method, reloads }) {
  const nginx = await startPlainNginx(t, { http2 });
  let [rounds, reloaded] = [0, 0];
  const timer = reloads ? setInterval(() => (reloaded += nginx.reload()), 1000) : undefined;
  t.after(() => clearInterval(timer));
  const failures = [];
  do failures.push(...(await sendRound(`http://${nginx.address}/${rounds++}`, method, http2)));
  while (reloads && reloaded < MIN_RELOADS);
  clearInterval(timer);
  const paths = await nginx.stop();
  t.diagnostic(`${rounds * REQUESTS} requests, ${reloaded} reloads, ${failures.length} failed`);
  assert.equal(new Set(paths).size, paths.length, "a request was repeated");
  assert.equal(paths.length + failures.length, rounds * REQUESTS, `${failures}`);
  // A reload closes an HTTP/1.1 connection without notice, and a POST that is on its way must not be repeated.
  const allowed = !http2 && method === "POST" ? reloaded : 0;
  assert.ok(failures.length <= allowed, `${failures}`);
  for (const failure of failures) assert.match(failure, /the connection was lost/);
}

for (const http2 of [false, true]) {
  for (const method of ["GET", "POST"]) {
    for (const reloads of [false, true]) {
      const name = `${method} over ${http2 ? "HTTP/2" : "HTTP/1.1"}, ${reloads ? "a reload every second" : "defaults"}`;
      test(name, (t) => check(t, { http2, method, reloads }));
    }
  }
}
