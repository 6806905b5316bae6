import type { FailureLog } from "./failure-log.ts";
import type { KeyRing } from "./listeners/key-ring.ts";
import type { Quota } from "./quota.ts";
import type { Gate } from "./rules/gate.ts";
import type { Dialer } from "./upstream/dialer.ts";
import type { LocalUsage } from "./upstream/local-usage.ts";

/** What the proxy has done since it started. */
export type Counters = { requests: number; retries: number; refusals: number };

/** What every connection needs of the process. */
export type ProxyContext = {
  /** Milliseconds of a clock that never goes back. */
  readonly nowMs: () => number;
  readonly dialer: Dialer;
  readonly failures: FailureLog;
  readonly usage: LocalUsage;
  readonly counters: Counters;
  /** Of HTTP/2, each of which may take a connection to a replica. */
  readonly streams: Quota;
  readonly gate: Gate;
  /** It has handed over: each answer tells its client to connect anew. */
  isRetired?: boolean;
  readonly keys: KeyRing;
  /** Where this machine serves a Host over TLS; undefined when it does not. */
  readonly httpsPortOf: (host: string) => number | undefined;
};
