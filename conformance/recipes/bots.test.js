// Runs the bots of docs/guide/bots.md with the page's server, through a renewal, an expiry and a restart.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { WebSocket } from "ws";

import { Socket } from "../../crates/channels/js/wingbeat.js";
import { holdAddress } from "../kit/port.js";
import { Program } from "../kit/program.js";
import { eventually, limit } from "../kit/wait.js";
import { api, SECRET, serve, sign } from "../standalone/server.js";
import { blocksOf, GUIDE } from "./recipes.js";

const TOKEN_SECONDS = 4;
const page = readFileSync(join(GUIDE, "bots.md"), "utf8");
const flags = /^wingbeat serve (.*) &$/m.exec(page)[1].replaceAll("'", "");

const PYTHON = /^```python\n(.*?)^```/ms.exec(page)[1].replace(/(?<=^TOKEN_SECONDS = )\d+/m, TOKEN_SECONDS);

const NODE = `
import { now, sign } from "../standalone/server.js";
const fetchToken = () => sign({ sub: "bot", exp: now() + ${TOKEN_SECONDS} });
${blocksOf("bots.md")[0].code.replace('"wingbeat"', '"../../crates/channels/js/wingbeat.js"')}
socket.onMessage(({ topic, event, payload }) => console.log(topic, event, JSON.stringify(payload)));
`;

const COMMANDS = {
  Python: [join(import.meta.dirname, ".venv/bin/python"), "-u", "-c", PYTHON],
  "Node.js": [process.execPath, "--input-type=module", "--eval", NODE],
};

/** Sends pings as the user `sub` until the bot answers this user. A ping is lost while the bot reconnects. */
async function expectPong(address, sub) {
  const socket = new Socket(`ws://${address}/socket`, { transport: WebSocket, authToken: sign({ sub }) });
  const chat = socket.channel("chat:1");
  const answers = [];
  chat.on("client", (answer) => answers.push(answer));
  socket.connect();
  chat.join();
  try {
    const answer = await eventually(`the bot answers ${sub}`, async () => {
      await chat.push("ping", {}).answer();
      return answers.find(({ payload }) => payload.to === sub);
    });
    assert.deepEqual(answer, { from: "bot", event: "pong", payload: { to: sub } });
  } finally {
    socket.disconnect();
  }
}

for (const [language, command] of Object.entries(COMMANDS)) {
  test(`the bot in ${language} answers, renews its token, and returns after an expiry and a restart`, limit, async (t) => {
    const address = await holdAddress();
    // The presence list shows the test when the server has closed the bot's connection.
    const start = () => serve(t, `--listen ${address} ${flags} --allow chat:*=presence`, { PORT: undefined });
    const server = await start();
    const withAddress = command.map((word) => word.replace("127.0.0.1:4000", address));
    const bot = new Program(withAddress, { t, cwd: import.meta.dirname, env: { WINGBEAT_JWT_SECRET: SECRET } });
    await expectPong(address, "first");

    // Only the reply to an accepted renewal has this field.
    await bot.untilPrints(/^phoenix phx_reply .*expires_in_ms/);

    // A stopped process cannot renew its token.
    bot.child.kill("SIGSTOP");
    await eventually("the bot's token expires", async () => !(await api(server, "presence?topic=chat:1")).presences.bot);
    bot.child.kill("SIGCONT");
    await expectPong(address, "after-expiry");

    await server.stop("SIGTERM");
    if (language === "Python") await bot.untilPrints(/^no connection: .*Connect call failed/);
    await start();
    await expectPong(address, "after-restart");
  });
}
