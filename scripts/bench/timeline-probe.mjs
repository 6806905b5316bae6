// @ts-check
// Preloaded into the daemons of the `timeline` load. Appends a line of JSON to the file that
// BENCH_TIMELINE_FILE names for each API request that a daemon serves and each engine call it makes.

import { subscribe } from "node:diagnostics_channel";
import { appendFileSync } from "node:fs";
import { hostname } from "node:os";

const file = process.env["BENCH_TIMELINE_FILE"] ?? "/dev/null";
const host = hostname();
/** @type {WeakMap<object, number>} */
const startedAtMs = new WeakMap();
const now = () => performance.timeOrigin + performance.now();

/**
 * @param {string} kind
 * @param {string} startChannel
 * @param {string} endChannel
 */
function recordRequests(kind, startChannel, endChannel) {
  /** @typedef {{ request: { method: string, url?: string, path?: string } }} Message */
  subscribe(startChannel, (message) => {
    startedAtMs.set(/** @type {Message} */ (message).request, now());
  });
  subscribe(endChannel, (message) => {
    const { request } = /** @type {Message} */ (message);
    const atMs = startedAtMs.get(request) ?? now();
    const path = (request.path ?? request.url ?? "").replace(/\?.*/, "");
    const step = { host, text: `${kind} ${request.method} ${path}`, atMs, tookMs: now() - atMs };
    appendFileSync(file, `${JSON.stringify(step)}\n`);
  });
}

recordRequests("API", "http.server.request.start", "http.server.response.finish");
recordRequests("engine", "http.client.request.created", "http.client.response.finish");
