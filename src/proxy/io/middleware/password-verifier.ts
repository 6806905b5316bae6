// Verifies basic auth credentials off the main thread, and caches valid ones.

import { hash as digest, randomUUID } from "node:crypto";
import { once } from "node:events";
import type { Worker } from "node:worker_threads";
import type { RouteOptions } from "../../../model/spec/network/ingress-spec.ts";
import { createFieldReader } from "../../middleware/field-lines.ts";
import { clientKey } from "../../middleware/rate-limiter.ts";
import type { PasswordAttempt } from "./hash-thread.ts";

/** `busy`: the password could not be checked. */
export type PasswordVerdict = "valid" | "invalid" | "busy";

/** Distinct credentials queued for verification. */
const waitingMax = 64;
export const waitingPerClientMax = 8;
const cacheMax = 4_096;
const threadIdleMs = 30_000;

const authorization = createFieldReader("authorization");

/** A strong hash can take seconds, so one thread computes them in sequence. */
export class PasswordVerifier implements Disposable {
  readonly #salt = randomUUID();
  readonly #verified = new Set<string>();
  readonly #waiting = new Map<
    string,
    { readonly client: string; readonly verdict: Promise<PasswordVerdict> }
  >();
  readonly #stopping = new AbortController();
  #last: Promise<unknown> = Promise.resolve();
  #thread: Worker | undefined;
  #idleTimer: NodeJS.Timeout | undefined;

  /** `lines` holds the request's header fields. Never rejects. */
  check(
    lines: string,
    users: NonNullable<RouteOptions["users"]>,
    address: string,
  ): PasswordVerdict | Promise<PasswordVerdict> {
    const [, token = ""] = /^Basic +([\w+/=]{1,1024})$/i.exec(authorization(lines) ?? "") ?? [];
    const pair = Buffer.from(token, "base64");
    const colon = pair.indexOf(":");
    if (colon < 0) return "invalid";
    const name = pair.toString("utf8", 0, colon);
    const user = users.find((each) => each.name === name);
    // Hash for unknown users too, so that timing does not reveal which names exist.
    const hash = (user ?? users[0])?.hash ?? "";
    const key = digest("sha256", [this.#salt, user !== undefined, hash, token].join());
    if (this.#verified.has(key)) return "valid";
    const inFlight = this.#waiting.get(key);
    if (inFlight !== undefined) return inFlight.verdict;
    const client = clientKey(address);
    if (!this.#hasCapacityFor(client)) return "busy";
    const verdict = this.#last
      .then(() => this.#verify({ password: Uint8Array.from(pair.subarray(colon + 1)), hash }))
      .then((found) =>
        this.#settle(key, found === "valid" && user === undefined ? "invalid" : found),
      );
    this.#waiting.set(key, { client, verdict });
    this.#last = verdict;
    return verdict;
  }

  [Symbol.dispose](): void {
    this.#stopping.abort();
    this.#endThread();
  }

  #hasCapacityFor(client: string): boolean {
    const own = [...this.#waiting.values()].filter((each) => each.client === client);
    return this.#waiting.size < waitingMax && own.length < waitingPerClientMax;
  }

  #settle(key: string, verdict: PasswordVerdict): PasswordVerdict {
    this.#waiting.delete(key);
    if (verdict === "valid") this.#verified.add(key);
    const [oldest = ""] = this.#verified;
    if (this.#verified.size > cacheMax) this.#verified.delete(oldest);
    return verdict;
  }

  async #verify(attempt: PasswordAttempt): Promise<PasswordVerdict> {
    const { signal } = this.#stopping;
    clearTimeout(this.#idleTimer);
    try {
      const { startHashThread } = await import("./hash-thread.ts");
      signal.throwIfAborted();
      this.#thread ??= startHashThread();
      this.#thread.postMessage(attempt);
      const [isMatch] = await once(this.#thread, "message", { signal });
      this.#idleTimer = setTimeout(() => this.#endThread(), threadIdleMs);
      return isMatch === true ? "valid" : "invalid";
    } catch {
      this.#endThread();
      return "busy";
    }
  }

  #endThread(): void {
    clearTimeout(this.#idleTimer);
    void this.#thread?.terminate();
    this.#thread = undefined;
  }
}
