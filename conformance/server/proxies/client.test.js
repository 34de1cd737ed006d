// Tests our clients through the proxies tinyproxy and microsocks, with and without a password, and with nginx, which
// terminates TLS for our server.

import assert from "node:assert/strict";
import { test } from "node:test";
import { runClient } from "../../protocols/peers/programs.js";
import { startAll, startMicrosocks, startTinyproxy } from "./programs.js";

const WHO = { name: "ann", password: "secret" };
const ANN = "ann:secret@";

/** Each combination of proxies, the nearest first, and the error if the connection must fail. */
function ways({ open, closed, socks, closedSocks }) {
  return [
    ["no proxy", []],
    ["tinyproxy", [`http://${open}`]],
    ["tinyproxy with a password", [`http://${ANN}${closed}`]],
    ["tinyproxy without its password", [`http://${closed}`], /refused the connection: it answered 407/],
    ["tinyproxy with another password", [`http://ann:x@${closed}`], /refused the connection: it answered 40[137]/],
    ["microsocks", [`socks5://${socks}`]],
    ["microsocks with a password", [`socks5://${ANN}${closedSocks}`]],
    ["microsocks without its password", [`socks5://${closedSocks}`], /refused the connection: .*auth/i],
    ["microsocks with another password", [`socks5://ann:x@${closedSocks}`], /refused the connection: .*auth/i],
    ["one behind the other", [`socks5://${ANN}${closedSocks}`, `http://${open}`, `socks5://${socks}`]],
  ];
}

test("our clients find their way", async (t) => {
  const { lanes, authorities } = await startAll(t);
  const proxies = {
    open: await startTinyproxy(t),
    closed: await startTinyproxy(t, WHO),
    socks: await startMicrosocks(t),
    closedSocks: await startMicrosocks(t, WHO),
  };
  const port = lanes.NGINX_TLS.split(":")[1];
  const urls = [`ws://${lanes.NGINX}/echo`, `wss://localhost:${port}/echo`];
  for (const [name, hops, refusal] of ways(proxies)) {
    await t.test(name, async () => {
      for (const url of urls) {
        for (const kind of [[], ["--callback"]]) {
          const options = [...hops.flatMap((proxy) => ["--proxy", proxy]), "--authorities", authorities, ...kind];
          const run = runClient(url, options);
          if (refusal) await assert.rejects(run, ({ stderr }) => refusal.test(stderr) || assert.fail(stderr));
          else assert.ok((await run).count > 40);
        }
      }
    });
  }
});

test("our clients do not believe nginx if nobody vouches for it", async (t) => {
  const { lanes } = await startAll(t);
  const run = runClient(`wss://localhost:${lanes.NGINX_TLS.split(":")[1]}/echo`, []);
  await assert.rejects(run, ({ stderr }) => /UnknownIssuer/.test(stderr) || assert.fail(stderr));
});
