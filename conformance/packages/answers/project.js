// Runs the listings of the manual, or of an earlier release's manual, as a user's project.

import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtemp, rm, symlink, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { after } from "node:test";
import { build } from "rolldown";

import { signToken } from "../../../js/backend-node.js";
import { holdPort } from "../../kit/port.js";
import { Program, variable } from "../../kit/program.js";
import { PYTHON } from "./example.js";

/** @import { TestContext } from "node:test" */
/** @import { AnswerCluster } from "./cluster.js" */
/** @typedef {(request: Request) => Response | Promise<Response>} Backend */

/** The start of each page. It defines `socket`, which is Ann's. */
export const CONNECT = `
  import { Socket } from "wingbeat";

  const { url, token } = await (await fetch("/session")).json();
  const socket = new Socket(url, { authToken: token });
  socket.connect();
`;

/** The part of a React page that the manual leaves to the reader. @param {string} [props] more props, as JSX */
export const renderChat = (props = "") => `${CONNECT}
  import { StrictMode } from "react";
  import { createRoot } from "react-dom/client";
  import { Chat } from "./Chat.jsx";

  const chat = <Chat socket={socket} user="ann" id="one" ${props} />;
  createRoot(document.querySelector("div")).render(<StrictMode>{chat}</StrictMode>);
`;

/** The packages of a page that stays on version 6 of the AI SDK. */
export const SDK_6 = { ai: "ai6", "@ai-sdk/react": "ai6-react" };

/**
 * Writes a project, whose page is `main.jsx`. It has the package `wingbeat`, and finds the others in the folder above.
 * @param {Record<string, string>} files
 */
export async function writeProject(files) {
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-answers-"));
  after(() => rm(folder, { recursive: true }));
  const project = join(folder, "project");
  await symlink(join(import.meta.dirname, "node_modules"), join(folder, "node_modules"));
  execFileSync(variable("WINGBEAT_BINARY"), ["client", "--out", join(project, "node_modules/wingbeat")]);
  for (const [name, code] of Object.entries({ "package.json": '{"type": "module"}', ...files })) await writeFile(join(project, name), code);
  return project;
}

/**
 * Imports a new instance of a module, which sees these variables while it loads.
 * @param {string} path
 * @param {Record<string, string>} env
 */
export async function importWith(path, env) {
  Object.assign(process.env, env);
  try {
    return await import(`${path}?${randomUUID()}`);
  } finally {
    for (const name of Object.keys(env)) delete process.env[name];
  }
}

/**
 * Returns the variables of a listing's backend: the cluster, a mock model, and a new database.
 * @param {string} project
 * @param {AnswerCluster} cluster
 * @param {{url: string}} model
 */
export function environmentOf(project, cluster, model) {
  const python = { PYTHONPATH: [project, import.meta.dirname].join(delimiter), PYTHONDONTWRITEBYTECODE: "1" };
  return { ...cluster.env, ...python, OPENAI_BASE_URL: model.url, OPENAI_API_KEY: "none", DATABASE: join(project, randomUUID()) };
}

/**
 * Starts a process that serves an application, with the Python packages of the example.
 * @param {TestContext} t
 * @param {string[]} application the arguments that name it for uvicorn
 * @param {Record<string, string>} env
 */
export async function startServer(t, application, env) {
  const command = [PYTHON, "-m", "uvicorn", ...application, "--port", `${await holdPort()}`];
  return new Program(command, { t, env: { ...process.env, ...env }, isQuiet: true }).untilListening(/Uvicorn running on (\S+)/);
}

/** Returns a backend that passes its requests on. @param {string} url @returns {Backend} */
export const forwardTo = (url) => (request) => fetch(new Request(url + new URL(request.url).pathname, request));

/**
 * Serves the project's page, and passes the requests for `/api` to a backend. Returns the page's URL.
 * @param {TestContext} t
 * @param {string} project
 * @param {AnswerCluster} cluster
 * @param {Backend} backend
 * @param {Record<string, string>} [alias] the packages that replace those which the page imports
 */
export async function servePage(t, project, cluster, backend, alias = {}) {
  const { output } = await build({ input: join(project, "main.jsx"), resolve: { alias }, write: false, logLevel: "silent" });
  const session = { url: cluster.env.WINGBEAT_SOCKET_URL, token: await signToken(cluster.env.WINGBEAT_JWT_SECRET, "ann") };
  /** @type {Record<string, [type: string, body: string]>} */
  const files = {
    "/": ["text/html", '<link rel="icon" href="data:,"><div></div><script type="module" src="main.js"></script>'],
    "/main.js": ["text/javascript", output[0].code],
    "/session": ["application/json", JSON.stringify(session)],
  };
  const server = createServer(async (incoming, outgoing) => {
    const { url = "", method } = incoming;
    const file = files[url];
    if (file) return void outgoing.writeHead(200, { "content-type": `${file[0]}; charset=utf-8` }).end(file[1]);
    try {
      const init = { method, headers: { "content-type": "application/json" }, body: (await text(incoming)) || undefined };
      const response = await backend(new Request(`http://127.0.0.1${url}`, init));
      outgoing.writeHead(response.status, Object.fromEntries(response.headers));
      await pipeline(response.body ?? [], outgoing);
    } catch (error) {
      // A page that reloads or closes cuts its requests short.
      if (!outgoing.destroyed) t.diagnostic(`${method} ${url}: ${error}`);
      outgoing.destroy();
    }
  });
  t.after(() => server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
}
