// A standalone server with one worker on core 0, and its CPU time.

import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { Program, variable } from "../../conformance/kit/program.js";
import { API_KEY, SECRET } from "../../conformance/server/standalone/server.js";

/** A server is idle when it has used less than a twentieth of a core for this time. */
const IDLE_MS = 20;

const RULES = ["--allow=inbox:*", "--allow=team:*=presence,send", "--history=inbox:*", "--idle-timeout=1h"];

const VARIABLES = {
  PATH: process.env.PATH,
  PORT: "0",
  WINGBEAT_API_KEY: API_KEY,
  WINGBEAT_JWT_SECRET: SECRET,
  WINGBEAT_RATE_LIMITS: "off",
  WINGBEAT_THREADS: "1",
};

/** @param {string} stateFile */
export function startServer(stateFile) {
  const command = ["taskset", "--cpu-list", "0", variable("WINGBEAT_BINARY"), "serve", ...RULES, `--state=${stateFile}`];
  return Program.start(command, { env: VARIABLES, isQuiet: true });
}

/** Waits until the server is idle, and returns the microseconds of CPU time that it has used. @param {Program} server */
export async function cpuTimeOnceIdle(server) {
  for (;;) {
    const before = threadTimes(server);
    await sleep(IDLE_MS);
    const after = threadTimes(server);
    if (after.running + after.waiting - before.running - before.waiting < (IDLE_MS * 1_000) / 20) return after.running;
  }
}

/** The microseconds for which all threads have run, and have waited for a core. @param {Program} server */
function threadTimes(server) {
  const threads = `/proc/${server.child.pid}/task`;
  const times = { running: 0, waiting: 0 };
  for (const thread of readdirSync(threads)) {
    const [runningNs, waitingNs] = readFileSync(`${threads}/${thread}/schedstat`, "utf8").split(" ");
    times.running += Number(runningNs) / 1_000;
    times.waiting += Number(waitingNs) / 1_000;
  }
  return times;
}
