// A backend makes more calls at once than nginx has connections: by default, 512 for both sides together.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { Program } from "../../../kit/program.js";
import { limit } from "../../../kit/wait.js";
import { startBalancingNginx } from "../../../server/proxies/programs.js";
import { API_KEY, api, serve, sign } from "../../../server/standalone/server.js";
import { User } from "../../../server/standalone/user.js";
import { PYTHON } from "../packages.js";

/** @param {string} path */
const beside = (path) => fileURLToPath(new URL(path, import.meta.url));

const BACKENDS = {
  "Node.js": [process.execPath, beside("burst.js")],
  "Python's Api": [PYTHON, "-B", beside("burst.py"), "Api"],
  "Python's AsyncApi": [PYTHON, "-B", beside("burst.py"), "AsyncApi"],
};

for (const [name, command] of Object.entries(BACKENDS)) {
  test(`${name}: 10,000 broadcasts and 250 revocations at once all succeed`, limit, async (t) => {
    const server = await serve(t, "--allow news:*");
    const reader = await User.connect(server, sign({ sub: "reader" }));
    assert.equal((await reader.join("news:1")).status, "ok");
    const revoked = await Promise.all(Array.from({ length: 250 }, (_, n) => User.connect(server, sign({ sub: `${n}` }))));

    const nginx = await startBalancingNginx(t, [server.address]);
    const backend = new Program([...command, `http://${nginx}`, API_KEY], { t });
    assert.equal((await backend.exited)[0], 0);

    await api(server, "broadcast", { topic: "news:1", event: "end" });
    await reader.first("news:1", "end");
    const numbers = reader.all("news:1", "news").map(({ n }) => n);
    assert.deepEqual(numbers.sort((a, b) => a - b), [...Array(10_000).keys()]);
    for (const { closed } of revoked) await closed;
  });
}
