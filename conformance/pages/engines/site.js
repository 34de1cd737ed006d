// A site beside the standalone server, on another origin. Its page joins and follows `doc:1`, and has two links.

import { once } from "node:events";
import { createServer } from "node:http";

import { now, sign } from "../../server/standalone/server.js";

/** The page writes what happens into `output`. @param {string} address of the server @param {string} transport */
const page = (address, transport) => `<!doctype html>
  <a id="next" href="/next">Next</a> <a id="export" href="/orders.csv">Export</a> <output></output>
  <script type="module">
    import { follow, LongPoll, Socket } from "http://${address}/wingbeat.js";
    const show = (text) => document.querySelector("output").append(text, ";");
    const token = async () => (await fetch("/token")).text();
    const socket = new Socket("ws://${address}/socket", { authToken: token, transport: ${transport} });
    socket.onClose(() => show("closed"));
    socket.onError(({ cause }) => show(cause instanceof Error ? "skipped" : "failed"));
    socket.onMessage(({ topic, payload }) => topic === "phoenix" && payload.response?.expires_in_ms && show("renewed"));
    socket.connect();
    const channel = socket.channel("doc:1", {}, { history: true });
    channel.on("note", ({ text }) => show("channel " + text));
    channel.join().receive("ok", () => show("joined"));
    document.querySelector("#next").onclick = () => void channel.push("read");
    if (location.search === "?follow") {
      window.streamErrors = 0;
      const onEvent = ({ payload }) => show("stream " + (payload.text ?? payload.state));
      follow("http://${address}/socket/sse?topic=doc:1", token, onEvent, { onError: () => streamErrors++ });
    }
  </script>`;

/**
 * Serves the site until the test ends.
 * @param {import("node:test").TestContext} t
 * @param {string} address of the server
 * @param {string} transport "WebSocket" or "LongPoll"
 * @param {number[]} [lifetimes] of the first tokens, in seconds; the later ones last an hour
 */
export async function startSite(t, address, transport, lifetimes = []) {
  const site = { url: "", downloads: 0 };
  const server = createServer(({ url }, response) => {
    response.setHeader("cache-control", "no-store");
    if (url === "/token") {
      response.end(sign({ sub: "7", exp: now() + (lifetimes.shift() ?? 3_600) }));
    } else if (url === "/orders.csv") {
      site.downloads += 1;
      response.writeHead(200, { "content-type": "text/csv", "content-disposition": "attachment" }).end("id\n7\n");
    } else {
      response.writeHead(200, { "content-type": "text/html" }).end(url === "/next" ? "The next page" : page(address, transport));
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  site.url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
  return site;
}
