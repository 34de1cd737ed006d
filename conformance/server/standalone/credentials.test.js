// Tests which pages may read the response to a poll with cookies that the server turns away.

import assert from "node:assert/strict";
import { test } from "node:test";

import { eventually, limit } from "../../kit/wait.js";
import { launch, sign } from "./server.js";
import { User } from "./user.js";

const PAGE = "https://app.example";

for (const [variable, status] of [["WINGBEAT_MAX_CONNECTIONS", 503], ["WINGBEAT_MAX_CONNECTIONS_PER_ADDRESS", 429]]) {
  test(`the refusal at ${variable} allows credentials only for a listed origin that asks`, limit, async (t) => {
    const server = await launch(t, `--origin ${PAGE} --origin https://*.wide.example`, { [variable]: "1" }).untilListening();
    await eventually("the server is full", () => User.connect(server, sign({ sub: "7" })).catch(() => false));
    for (const method of ["OPTIONS", "GET", "POST"]) {
      for (const [origin, isAsking, isAllowed] of [
        [PAGE, true, true],
        [PAGE, false, false],
        ["https://a.wide.example", true, false],
        ["https://other.example", true, false],
      ]) {
        const url = `${server.url}/socket/longpoll?vsn=2.0.0${isAsking ? "&_wingbeat_credentials=1" : ""}`;
        const response = await fetch(url, { method, headers: { origin } });
        await response.text();
        const seen = {
          status: response.status,
          credentials: response.headers.get("access-control-allow-credentials"),
          namesOrigin: response.headers.get("access-control-allow-origin") === origin,
          varies: /\borigin\b/.test(response.headers.get("vary") ?? ""),
        };
        // The preflight of a page that may connect succeeds. Otherwise, the browser would hide the refusal from it.
        const passesPreflight = method === "OPTIONS" && origin !== "https://other.example";
        const credentials = isAllowed ? "true" : null;
        const expected = { status: passesPreflight ? 200 : status, credentials, namesOrigin: isAllowed, varies: isAsking };
        assert.deepEqual(seen, expected, `${method} ${url} from ${origin}`);
      }
    }
  });
}
