// Runs wingbeat/backend on workerd, the runtime of Cloudflare Workers. It ties each timer and connection to the request
// that has started it, and its web APIs depend on a compatibility date.

import assert from "node:assert/strict";
import { cp, mkdtemp, readdir, rm, writeFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { Program } from "../../../kit/program.js";
import { eventually, limit } from "../../../kit/wait.js";
import { api, API_KEY, serve } from "../../../server/standalone/server.js";

const WORKERD = createRequire(import.meta.url)("workerd").default;

const worker = (entry) => `
import { Api } from "./${entry}";
const api = new Api("http://wingbeat.test", "${API_KEY}", { timeoutMs: 60_000 });
async function* dots() {
  for (;;) yield await new Promise((resolve) => setTimeout(resolve, 20, "."));
}
export default {
  async fetch(request, _env, context) {
    const [, action, topic] = new URL(request.url).pathname.split("/");
    if (action === "stop") return api.stopAnswer(topic).then(() => Response.json(null));
    if (action === "info") return Response.json(await api.topicInfo(topic));
    if (action === "stream") return Response.json(await api.stream(await api.beginAnswer(topic), dots()));
    return new Response(api.respond(topic, dots, { waitUntil: (work) => context.waitUntil(work) }));
  },
};`;

/** Starts a worker whose requests all go to the server. Returns a function that calls it. */
async function startWorker(t, server, { entry, date }) {
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-workerd-"));
  t.after(() => rm(folder, { recursive: true }));
  await cp(new URL("../../../../js", import.meta.url), folder, { recursive: true });
  await writeFile(join(folder, "worker.js"), worker(entry));
  const sources = (await readdir(folder, { recursive: true })).filter((name) => name.endsWith(".js"));
  const modules = [...new Set(["worker.js", ...sources])].map((name) => `(name = "${name}", esModule = embed "${name}")`);
  const config = `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "wingbeat", external = (address = "${server.address}", http = ())),
        (name = "app", worker = (modules = [${modules}], compatibilityDate = "${date}", globalOutbound = "wingbeat")),
      ],
      sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "app")]);`;
  await writeFile(join(folder, "config.capnp"), config);
  const program = new Program([WORKERD, "serve", "config.capnp", "--control-fd=1"], { t, cwd: folder });
  const { port } = await program.untilPrintsJson();
  return (action, topic) => fetch(`http://127.0.0.1:${port}/${action}/${topic}`);
}

const BUNDLES = {
  "the web entry": { entry: "backend.js", date: "2026-12-01" },
  "the Node.js entry, which Next.js bundles": { entry: "backend-node.js", date: "2026-12-01" },
  "a compatibility date without the cache option": { entry: "backend.js", date: "2024-09-23" },
  "the first compatibility date with the constructors of streams": { entry: "backend.js", date: "2022-11-30" },
};

for (const [name, bundle] of Object.entries(BUNDLES)) {
  test(`calls work, and Stop ends an answer that has outlived another: ${name}`, limit, async (t) => {
    const server = await serve(t, "--allow answer:{sub} --history answer:*");
    const call = await startWorker(t, server, bundle);
    const stateOf = async (topic) => (await api(server, "answers", { topics: [topic] })).answers[0];
    assert.equal((await (await call("info", "answer:0")).json()).members, 0);

    for (const action of ["stream", "respond"]) {
      const [ann, bob] = [`answer:${action}-ann`, `answer:${action}-bob`];
      const bodies = new Map();
      for (const topic of [ann, bob]) {
        bodies.set(topic, call(action, topic).then((response) => response.text()));
        await eventually("the worker has started", async () => (await stateOf(topic))?.attempt);
      }
      const expected = action === "stream" ? /^{"end":"stopped","reason":"user"}$/ : /^\.*$/;
      assert.equal((await call("stop", ann)).status, 200);
      assert.match(await bodies.get(ann), expected);

      // This Stop comes from elsewhere, so the worker learns of it only if it still polls.
      const payload = { answer: (await stateOf(bob)).answer, end: "stopped", reason: "user" };
      await api(server, "broadcast", { topic: bob, event: "piece", payload });
      assert.match(await bodies.get(bob), expected);
    }
  });
}
