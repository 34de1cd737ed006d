// Tests our client in a page whose connection has died in silence, as after a change of the network.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { referenceAppForFile } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { limit } from "../../kit/wait.js";

const server = await referenceAppForFile();
const browser = await chromiumForFile();

for (const transport of ["WebSocket", "LongPoll"]) {
  test(`a page is joined again within 5 s of \`online\`, by ${transport}`, limit, async (t) => {
    const link = await FaultyProxy.start(server.address, t);
    const page = await browser.newPage();
    await page.goto(`${server.url}/health`);
    const client = await page.evaluateHandle(
      async ({ address, transport, module }) => {
        const { Socket, LongPoll } = await import(module);
        const socket = new Socket(`ws://${address}/socket`, { transport: transport === "LongPoll" ? LongPoll : WebSocket });
        socket.connect();
        const join = socket.channel("room:online").join();
        await join.answer();
        let onlineAt = Number.NaN;
        addEventListener("online", () => {
          onlineAt = performance.now();
        });
        return { back: new Promise((resolve) => join.receive("ok", () => onlineAt && resolve(performance.now() - onlineAt))) };
      },
      { address: link.address, transport, module: "/wingbeat.js" },
    );
    link.forget();
    // Chromium's own emulation of being offline would end the connection, which a real change often does not.
    await page.evaluate(() => dispatchEvent(new Event("online")));
    const milliseconds = await client.evaluate(({ back }) => back);
    t.diagnostic(`${Math.round(milliseconds)} ms`);
    assert.ok(milliseconds < 5000, `${milliseconds} ms`);
  });
}
