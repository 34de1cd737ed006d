// Runs the page and the Node backend of the manual, or of an earlier release's manual, as a user's project.

import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtemp, rm, symlink, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { after } from "node:test";
import { build } from "rolldown";

import { signToken } from "../../js/backend-node.js";
import { variable } from "../kit/program.js";

/** The part of a page that the manual leaves to the reader. */
const MAIN = `
  import { StrictMode } from "react";
  import { createRoot } from "react-dom/client";
  import { Socket } from "wingbeat";
  import { Chat } from "./Chat.jsx";

  const { url, token, messages } = await (await fetch("/session")).json();
  const socket = new Socket(url, { authToken: token });
  socket.connect();
  const chat = <Chat socket={socket} user="ann" id="one" storedMessages={messages} />;
  createRoot(document.querySelector("div")).render(<StrictMode>{chat}</StrictMode>);
`;

/** The packages of a page that stays on version 6 of the AI SDK. */
export const SDK_6 = { ai: "ai6", "@ai-sdk/react": "ai6-react" };

/**
 * Writes a project with the manual's files. It has the package `wingbeat`, and finds the others in the folder above.
 * @param {{language: string, file: string, code: string}[]} blocks
 */
export async function writeProject(blocks) {
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-answers-"));
  after(() => rm(folder, { recursive: true }));
  const project = join(folder, "project");
  await symlink(join(import.meta.dirname, "node_modules"), join(folder, "node_modules"));
  execFileSync(variable("WINGBEAT_BINARY"), ["client", "--out", join(project, "node_modules/wingbeat")]);
  /** @type {Record<string, string>} */
  const files = { "package.json": '{"type": "module"}', "main.jsx": MAIN };
  for (const { language, file, code } of blocks) if (language.startsWith("js")) files[file] = code;
  for (const [name, code] of Object.entries(files)) await writeFile(join(project, name), code);
  return project;
}

/**
 * Serves the project's page and its routes for the user Ann.
 * @param {import("node:test").TestContext} t
 * @param {string} project
 * @param {import("./cluster.js").AnswerCluster} cluster
 * @param {{model: unknown, tools?: unknown, toolApproval?: unknown}} settings the backend's `ask` gets these
 * @param {Record<string, string>} [alias] the packages that replace those which the page imports
 */
export async function serveProject(t, project, cluster, settings, alias = {}) {
  const { WINGBEAT_URL, WINGBEAT_API_KEY, WINGBEAT_JWT_SECRET, WINGBEAT_SOCKET_URL } = cluster.env;
  Object.assign(process.env, { WINGBEAT_URL, WINGBEAT_API_KEY });
  const answers = await import(`${join(project, "answers.js")}?${randomUUID()}`);
  for (const name of ["WINGBEAT_URL", "WINGBEAT_API_KEY"]) delete process.env[name];
  const { output } = await build({ input: join(project, "main.jsx"), resolve: { alias }, write: false, logLevel: "silent" });
  const token = await signToken(WINGBEAT_JWT_SECRET, "ann");

  /** @type {Map<string, any>} by ID */
  const stored = new Map();
  const save = (/** @type {any[]} */ messages) => {
    for (const message of messages) stored.set(message.id, structuredClone(message));
  };
  const load = () => structuredClone([...stored.values()]);
  const file = (/** @type {string} */ text, /** @type {string} */ type) => () =>
    new Response(text, { headers: { "content-type": `${type}; charset=utf-8` } });
  /** @type {Record<string, (request: import("node:http").IncomingMessage) => Response | Promise<Response>>} */
  const routes = {
    "/": file('<div></div><script type="module" src="main.js"></script>', "text/html"),
    "/main.js": file(output[0].code, "text/javascript"),
    "/session": () => Response.json({ url: WINGBEAT_SOCKET_URL, token, messages: [...stored.values()] }),
    "/api/chat": async (request) => {
      const { messages } = /** @type {any} */ (await json(request));
      return answers.ask("ann", "one", { ...settings, messages, message: messages.at(-1), load, save });
    },
    "/api/chat/one": () => Response.json(load()),
    "/api/chat/one/stream": () => answers.resume("ann", "one"),
    "/api/chat/one/stop": () => answers.stop("ann", "one"),
  };
  const server = createServer(async (request, response) => {
    const result = (await routes[request.url ?? ""]?.(request)) ?? new Response(null, { status: 404 });
    response.writeHead(result.status, Object.fromEntries(result.headers)).end(await result.text());
  });
  t.after(() => server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  return { url: `http://127.0.0.1:${port}`, answers, stored };
}
