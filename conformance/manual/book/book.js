// Serves the built manual below a path of its own, as a static host does.

import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { extname, join } from "node:path";
import { after } from "node:test";

const BASE = "/some/path/";

/** @type {Record<string, string>} */
const TYPES = { ".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml" };

export const FOLDER = process.env.WINGBEAT_BOOK ?? "";
if (!FOLDER) throw new Error("expected the folder of `cargo xtask book --build` in WINGBEAT_BOOK");

/** Serves the book for all tests of a file, and returns its address. */
export async function serveBook() {
  const server = createServer(async (request, response) => {
    const { pathname } = new URL(request.url ?? "", "http://127.0.0.1");
    const path = join(FOLDER, pathname.slice(BASE.length));
    const file = pathname.startsWith(BASE) && (await readFile(path).catch(() => undefined));
    response.writeHead(file ? 200 : 404, { "content-type": TYPES[extname(pathname)] ?? "application/octet-stream" });
    response.end(file || "");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  after(() => server.close().closeAllConnections());
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  return `http://127.0.0.1:${port}${BASE}`;
}
