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
 * - `new`, `idle`: waiting for the first request, or a further one; `last` where the port goes away.
 * - `head`: reading a request's head. - `body`: passing its body on. - `answer`: all is sent.
 * - `queued`: the next request waits for its turn. - `tunnel`: upgraded.
 * - `closing`: the last answer is going out; input is discarded.
 */
export type Phase =
  | "new"
  | "idle"
  | "last"
  | "head"
  | "body"
  | "answer"
  | "queued"
  | "tunnel"
  | "closing";

/** How long nothing may happen, and what the client is told then, if anything. */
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
    refusal: { status: 408, message: "The request's head did not arrive in time." },
  },
  body: {
    ms: bodyStallTimeoutMs,
    refusal: {
      status: 408,
      message: `Nothing of the request's body came for ${formatSeconds(bodyStallTimeoutMs)}.`,
    },
  },
  answer: endless,
  queued: endless,
  tunnel: endless,
  closing: { ms: lingerTimeoutMs },
};

const withReplica: Patience = {
  ms: replicaStallTimeoutMs,
  refusal: {
    status: 504,
    message: `The replica took nothing of the request's body for ${formatSeconds(replicaStallTimeoutMs)}.`,
  },
};

/** Time counts only against who is waited for. */
export function patienceOf(phase: Phase, body: RequestBody | undefined): Patience {
  if (body === undefined) return byPhase[phase];
  if (body.waitsFor === "exchange") return endless;
  return body.waitsFor === "replica" || body.awaitsContinue ? withReplica : byPhase.body;
}
