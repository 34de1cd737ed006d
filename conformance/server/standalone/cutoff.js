// Fills the space for revocations, so that a server evicts old ones, and reads the cutoff that results.

import assert from "node:assert/strict";

import { eventually } from "../../kit/wait.js";
import { api, inFlight } from "./server.js";

/** The space for revocations without a broker, or with a large one, in bytes. */
export const SPACE = 24 << 20;

/** The smallest share of a broker, in bytes. */
export const SMALL_SHARE = 4 << 20;

/** The space for revocations in a share of a small broker, in bytes. @param {number} share */
export const spaceIn = (share) => (share * 3) / 16;

/** An ID of 4,000 bytes fills the space with few revocations. */
const PADDING = "😀".repeat(1_000);
const BYTES_PER_ID = 4_200;
const IDS_PER_CALL = 100;

let floodedUsers = 0;

/**
 * Revokes users who have no tokens, until their revocations take about `bytes`. A call that finds no space is repeated,
 * because earlier revocations may only be evicted once they are older than `--revoke-for`.
 * @param {{ url: string }} node
 * @param {number} bytes
 */
export async function flood(node, bytes) {
  const count = Math.ceil(bytes / BYTES_PER_ID);
  await inFlight(16, Math.ceil(count / IDS_PER_CALL), (index) => {
    const length = Math.min(IDS_PER_CALL, count - index * IDS_PER_CALL);
    const ids = Array.from({ length }, () => `${floodedUsers++}${PADDING}`);
    return eventually("the revocations fit", () => api(node, "revoke", { ids }));
  });
}

/** The cutoff of a node with `--metrics`, in seconds since 1970. @param {import("../../kit/program.js").Program} node */
export async function cutoffOf(node) {
  const response = await fetch(await node.untilPrints(/^metrics at (\S+)/));
  const [, seconds] = /^wingbeat_token_cutoff_timestamp_seconds\S* (\S+)$/m.exec(await response.text()) ?? [];
  assert.ok(seconds, "expected the gauge of the cutoff");
  return Number(seconds);
}
