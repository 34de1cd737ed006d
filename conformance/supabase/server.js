// Runs the server under test as a child process, on a free port, and creates tokens that it accepts.

import { spawn } from "node:child_process";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { createInterface } from "node:readline";

import { holdAddress } from "../kit/port.js";

const binary = process.env.WINGBEAT_SUPABASE_APP;
const SECRET = "a secret of the conformance tests, long enough";

/** An API key that is not a token. */
export const API_KEY = "sb_publishable_conformance";

/** Starts the server. After a stop, its address stays reserved: pass it here to start the server there again. */
export async function start(address) {
  if (!binary) throw new Error("WINGBEAT_SUPABASE_APP must name the server; `cargo xtask conformance supabase` does");
  const listen = address ?? (await holdAddress());
  const child = spawn(binary, ["--listen", listen, "--jwt-secret", SECRET, "--api-key", API_KEY], {
    stdio: ["ignore", "pipe", "inherit"],
    env: { ...process.env, RUST_BACKTRACE: "0" },
  });
  const exited = once(child, "exit");
  const lines = createInterface({ input: child.stdout });
  for await (const line of lines) {
    if (!line.startsWith("listening on ")) continue;
    child.stdout.resume();
    return {
      address: line.slice("listening on ".length),
      async stop() {
        child.kill("SIGKILL");
        await exited;
      },
    };
  }
  throw new Error(`the server ended before it listened: ${(await exited).join(" ")}`);
}

/** Creates a token with these claims, valid for `seconds`. With another secret, the server refuses it. */
export function token(claims, seconds = 600, secret = SECRET) {
  const now = Math.floor(Date.now() / 1000);
  const part = (value) => Buffer.from(JSON.stringify(value)).toString("base64url");
  const signed = `${part({ alg: "HS256", typ: "JWT" })}.${part({ iat: now, exp: now + seconds, ...claims })}`;
  return `${signed}.${createHmac("sha256", secret).update(signed).digest("base64url")}`;
}

/** The anonymous key of a project. */
export const anon = () => token({ role: "anon" });

/** The token of a logged-in user. */
export const user = (sub, seconds) => token({ role: "authenticated", sub }, seconds);
