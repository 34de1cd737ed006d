// Runs the server under test as a child process, on a free port, and creates tokens that it accepts.

import { createHmac } from "node:crypto";

import { holdAddress } from "../../kit/port.js";
import { Program, variable } from "../../kit/program.js";

const SECRET = "a secret of the conformance tests, long enough";

/** An API key that is not a token. */
export const API_KEY = "sb_publishable_conformance";

/** Starts the server. After a stop, its address stays reserved: pass it here to start the server there again. */
export async function start(address) {
  const options = ["--listen", address ?? (await holdAddress()), "--jwt-secret", SECRET, "--api-key", API_KEY];
  return Program.start([variable("WINGBEAT_SUPABASE_APP"), ...options]);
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
