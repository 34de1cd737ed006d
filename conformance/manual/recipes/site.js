// A website with a session cookie and the route `/token`. It forwards `/live/` to Wingbeat, as the manual's proxy does.

import { once } from "node:events";
import { createServer, request as forward } from "node:http";
import { connect } from "node:net";

import { now, sign } from "../../server/standalone/server.js";

/**
 * @param {import("node:test").TestContext} t
 * @param {string} address of Wingbeat
 * @param {Record<string, string>} files by path; any other path is an empty page
 */
export async function startSite(t, address, files) {
  const { hostname, port } = new URL(`http://${address}`);
  const site = { url: "", tokenRequests: 0, openStreams: 0 };

  const server = createServer((request, response) => {
    const { url = "", method, headers } = request;
    if (url.startsWith("/live/")) {
      const upstream = forward({ hostname, port, method, headers, path: url.slice("/live".length) }, (answer) => {
        answer.on("error", () => response.destroy()).pipe(response.writeHead(answer.statusCode ?? 502, answer.headers));
      });
      request.pipe(upstream.on("error", () => response.destroy()));
      const streams = url.includes("/sse?") ? 1 : 0;
      site.openStreams += streams;
      response.on("close", () => {
        site.openStreams -= streams;
        upstream.destroy();
      });
    } else if (url === "/token") {
      site.tokenRequests += 1;
      const id = headers.cookie?.replace("user=", "");
      response.writeHead(id ? 200 : 401).end(id && JSON.stringify({ id, token: tokenOf(id) }));
    } else {
      response.writeHead(200, { "content-type": url.endsWith(".js") ? "text/javascript" : "text/html" }).end(files[url]);
    }
  });

  server.on("upgrade", ({ url = "", headers }, client) => {
    const upstream = connect(Number(port), hostname);
    const fields = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    upstream.write(`GET ${url.slice("/live".length)} HTTP/1.1\r\n${fields.join("")}\r\n`);
    client.on("error", () => upstream.destroy()).pipe(upstream);
    upstream.on("error", () => client.destroy()).pipe(client);
  });

  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  site.url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
  return site;
}

/** A token with the claims of browser-client.md. @param {string} id */
export function tokenOf(id, seconds = 600) {
  return sign({ sub: id, exp: now() + seconds, info: { name: id }, topics: { "team:1": ["presence"] } });
}
