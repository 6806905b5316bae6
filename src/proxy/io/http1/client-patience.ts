// The phases of an HTTP/1 client connection, and the inactivity timeout of each.

import { formatSeconds } from "../../../lib/units.ts";
import {
  bodyStallTimeoutMs,
  clientIdleTimeoutMs,
  headTimeoutMs,
  lastRequestTimeoutMs,
  lingerTimeoutMs,
  replicaStallTimeoutMs,
} from "../limits.ts";
import type { RequestBody } from "./request-body.ts";

/**
 * - `new`, `idle`: waiting for the first or next request. `last`: the same while draining.
 * - `head`: reading a request head.
 * - `body`: forwarding the request body.
 * - `response`: the request is fully sent.
 * - `queued`: the next request waits for its turn.
 * - `tunnel`: the connection was upgraded.
 * - `closing`: flushing the last response and discarding input.
 */
export type Phase =
  | "new"
  | "idle"
  | "last"
  | "head"
  | "body"
  | "response"
  | "queued"
  | "tunnel"
  | "closing";

/** An inactivity timeout, and the error response to send when it expires, if any. */
type Patience = {
  readonly ms: number;
  readonly refusal?: { readonly status: number; readonly message: string };
};

const endless: Patience = { ms: Number.POSITIVE_INFINITY };

const byPhase: Readonly<Record<Phase, Patience>> = {
  new: { ms: headTimeoutMs },
  idle: { ms: clientIdleTimeoutMs },
  last: { ms: lastRequestTimeoutMs },
  head: {
    ms: headTimeoutMs,
    refusal: { status: 408, message: "Timed out waiting for the request headers." },
  },
  body: {
    ms: bodyStallTimeoutMs,
    refusal: {
      status: 408,
      message: `Timed out waiting for the request body: no data for ${formatSeconds(bodyStallTimeoutMs)}.`,
    },
  },
  response: endless,
  queued: endless,
  tunnel: endless,
  closing: { ms: lingerTimeoutMs },
};

const withReplica: Patience = {
  ms: replicaStallTimeoutMs,
  refusal: {
    status: 504,
    message: `The replica did not read the request body for ${formatSeconds(replicaStallTimeoutMs)}.`,
  },
};

/** Selects the timeout of whichever side the connection is waiting for. */
export function patienceOf(phase: Phase, body: RequestBody | undefined): Patience {
  if (body === undefined) return byPhase[phase];
  if (body.waitsFor === "exchange") return endless;
  return body.waitsFor === "replica" || body.awaitsContinue ? withReplica : byPhase.body;
}
