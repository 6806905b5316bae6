// Limits the requests of each token, pod and Git source to one node, on both APIs together.
//
// A rate alone would not protect the node: the API shares its thread with Raft, and a burst that ran
// at once would delay heartbeats. So a caller's requests also start one per turn of the event loop,
// and few at a time. The time that a single request takes is not limited here.

import type { EventEmitter } from "node:events";
import type { IncomingMessage } from "node:http";
import { finished } from "node:stream/promises";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { Clock } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import {
  parseAuthorToken,
  parsePodAuthor,
  parseSourceAuthor,
} from "../../../model/state/authority.ts";
import { type Limits, limitsOf } from "../../../model/state/limits/limits.ts";
import { ApiError } from "../../contract/problem.ts";
import { RequestAllowance, type RequestKind } from "../request-allowance.ts";
import { onRequestClose } from "./request-close.ts";

/** A body counts as one more request for each such part. */
const bytesPerRequest = 16 * 1_024;
const largeBodyBytes = 64 * 1_024;
/** After `holdMs`, a request probably waits for something else, such as a scan. The next may start. */
const concurrency = {
  small: { permits: 16, holdMs: 1_000 },
  large: { permits: 1, holdMs: 5_000 },
};
/** A tenant can start any number of pods, but one faulty pod must leave room for its neighbours. */
const namespaceShares = 3;
const sweepIntervalMs = 60_000;

const connectionClosed = new ApiError("unreachable", "The client has closed the connection.");

type LimitedRequest = RequestKind & {
  readonly author: string;
  readonly request: IncomingMessage;
  /** The response, or the socket of an upgrade. The request counts until it closes. */
  readonly connection: EventEmitter;
  /** Its body goes to disk without being parsed, and is free. */
  readonly isBlob?: boolean;
};

type Payer = { readonly key: string; readonly subject: string; readonly shares: number };
type Account = {
  readonly allowance: RequestAllowance;
  readonly running: Readonly<Record<keyof typeof concurrency, Semaphore>>;
  readonly starting: Semaphore;
};
type Deps = { readonly state: { get(): { readonly limits?: Limits } }; readonly clock: Clock };

export class RequestLimiter {
  readonly #deps: Deps;
  readonly #accounts = new Map<string, Account>();
  #sweptAtMs = 0;

  constructor(deps: Deps) {
    this.#deps = deps;
  }

  /** Resolves when an authenticated request may start. @throws RateLimitError, or if it was closed */
  async admit(limited: LimitedRequest): Promise<void> {
    const payers = listPayers(limited.author);
    if (payers.length === 0) return;
    const signal = untilClosed(limited);
    try {
      for (const payer of payers) {
        const account = this.#findAccount(payer, limited);
        await this.#pay(account, limited, signal);
        await this.#awaitTurn(account, limited, signal);
      }
    } catch (error) {
      // A client that is still sending would get a reset instead of the refusal.
      if (declaredBodyBytes(limited) > 0 && !limited.request.headers.upgrade && !signal.aborted)
        await finished(limited.request.resume(), { signal });
      throw error;
    }
  }

  async #pay({ allowance }: Account, limited: LimitedRequest, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const ticket = allowance.take(limited);
    signal.addEventListener("abort", () => ticket[Symbol.dispose]());
    const chargeBody = (bytes: number) => allowance.charge(Math.floor(bytes / bytesPerRequest));
    const bodyBytes = declaredBodyBytes(limited);
    if (Number.isFinite(bodyBytes)) chargeBody(bodyBytes);
    else {
      const { socket } = limited.request;
      const { bytesRead } = socket;
      signal.addEventListener("abort", () => chargeBody(socket.bytesRead - bytesRead));
    }
    if (ticket.waitMs > 0) await this.#deps.clock.sleep(ticket.waitMs, { signal });
  }

  async #awaitTurn(account: Account, limited: LimitedRequest, signal: AbortSignal): Promise<void> {
    const size = declaredBodyBytes(limited) > largeBodyBytes ? "large" : "small";
    if (size === "large" || !limited.isStream) {
      const permit = await account.running[size].acquire({ signal });
      const release = () => permit[Symbol.dispose]();
      this.#deps.clock.sleep(concurrency[size].holdMs, { signal }).then(release, release);
    }
    using _starting = await account.starting.acquire({ signal });
    await nextTurn();
    signal.throwIfAborted();
  }

  /** Essential requests have an account of their own, so that a flood of others cannot delay them. */
  #findAccount({ key, subject, shares }: Payer, { isEssential }: RequestKind): Account {
    const { state, clock } = this.#deps;
    this.#sweep();
    const getLimits = () => {
      const { requestsPerSecond, streams } = limitsOf(state.get());
      return { requestsPerSecond: shares * requestsPerSecond, streams: shares * streams };
    };
    return this.#accounts.getOrInsertComputed(isEssential ? `essential ${key}` : key, () => ({
      allowance: new RequestAllowance(subject, getLimits, clock),
      running: {
        small: new Semaphore(shares * concurrency.small.permits),
        large: new Semaphore(shares * concurrency.large.permits),
      },
      starting: new Semaphore(1),
    }));
  }

  #sweep(): void {
    const nowMs = this.#deps.clock.monotonic();
    if (nowMs - this.#sweptAtMs < sweepIntervalMs) return;
    this.#sweptAtMs = nowMs;
    for (const [key, { allowance }] of this.#accounts)
      if (allowance.isUnused) this.#accounts.delete(key);
  }
}

/** The local socket has no limits, so an operator can always revoke a token. */
function listPayers(author: string): readonly Payer[] {
  if (parseAuthorToken(author) !== undefined)
    return [{ key: author, subject: "This token", shares: 1 }];
  const source = parseSourceAuthor(author);
  if (source !== undefined)
    return [{ key: `source ${source.name}`, subject: "This source", shares: 1 }];
  const namespace = parsePodAuthor(author)?.account.namespace;
  if (namespace === undefined) return [];
  return [
    { key: author, subject: "This pod", shares: 1 },
    { key: `namespace ${namespace}`, subject: "This pod's namespace", shares: namespaceShares },
  ];
}

/** Infinite for a chunked body. */
function declaredBodyBytes({ request: { headers }, isBlob }: LimitedRequest): number {
  if (isBlob) return 0;
  return headers["transfer-encoding"] ? Infinity : Number(headers["content-length"] ?? 0);
}

function untilClosed({ request, connection }: LimitedRequest): AbortSignal {
  const closed = new AbortController();
  onRequestClose(request, connection, () => closed.abort(connectionClosed));
  return closed.signal;
}
