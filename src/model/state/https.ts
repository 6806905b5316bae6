// The replicated TLS state: certificates, ACME orders and keys, and the commands that change them.

import { z } from "zod";

const text = z.string();
const envelope = z.object({ key: text.max(256), box: text });
/**
 * `local`, an ACME directory URL, or `own` (a custom certificate) followed by its secret versions.
 */
const source = text;

const certificate = z.object({
  source,
  chainPem: text,
  key: envelope,
  /** When it was obtained and when it expires. All times here are from the leader's wall clock. */
  sinceMs: z.number(),
  untilMs: z.number(),
  /** A time in the renewal window that the issuer suggests. */
  renewAtMs: z.number().optional(),
});

const problem = z.object({
  source,
  /**
   * - `setup`: a local check failed, and the issuer was not contacted.
   * - `away`: the issuer is unavailable.
   * - `limit`: a rate limit was reached, or is about to be.
   * - `refused`: the issuer rejected the order, or did not validate it in time.
   */
  kind: z.enum(["setup", "away", "limit", "refused"]),
  cause: text,
  remedy: text,
  /** No leader contacts the issuer before this time, unless one of `deadAddresses` recovers. */
  retryAtMs: z.number().optional(),
  /** The addresses of the host name that did not respond when the issuer refused. */
  deadAddresses: z.array(text).optional(),
});

const hostRecord = z.object({
  certificate: certificate.optional(),
  /**
   * A pending order, with the key of the future certificate. Without a URL, the issuer may or may
   * not have received it.
   */
  order: z.object({ source, key: envelope, url: text.optional() }).optional(),
  problem: problem.optional(),
  /** Failure counts by kind since the last certificate. */
  failures: z.object({ away: z.int(), refused: z.int() }).optional(),
  /** The times of the orders that still count against the issuer's rate limit. */
  orderedAtMs: z.array(z.number()).optional(),
  isRenewalAsked: z.literal(true).optional(),
});

const shared = z.object({
  /** `local`, an ACME directory URL, or `off` if no node serves HTTPS. */
  issuer: text.optional(),
  /** The ACME profile, or empty. It determines whether IP addresses are ordered. */
  profile: text.optional(),
  /** The cluster's local CA. Like the ACME account key, the first one committed wins. */
  authority: z.object({ rootPem: text, key: envelope }).optional(),
  account: envelope.optional(),
  /** The key that is replacing `account`, until the issuer has answered. The first one wins. */
  nextAccount: envelope.optional(),
  tickets: z.object({ sinceMs: z.number(), key: envelope }).optional(),
  /**
   * Hosts that were routed before the cluster supported HTTPS. They are not redirected by default.
   */
  plainHosts: z.array(text).optional(),
});

/** The result of asking the issuer to change the account's key. */
const accountKeyResult = z.object({
  /** Identifies `nextAccount`. Unlike its `key`, this survives a rotation of the cluster key. */
  box: text,
  /** After `delayed` the leader tries again. After `refused` the old key stays. */
  outcome: z.enum(["replaced", "delayed", "refused"]),
  problem: text.optional(),
});

/** The certificate commands as stored in the Raft log. */
export const httpsCommandSchemas = [
  z.object({
    kind: z.literal("put_https"),
    shared,
    replacesAuthority: z.literal(true).optional(),
    accountKeyResult: accountKeyResult.optional(),
  }),
  z.object({
    kind: z.literal("put_hosts"),
    /**
     * An atomic compare-and-swap: each host must still be at version `seen`. An absent record
     * deletes the host.
     */
    changes: z.array(z.object({ host: text, seen: z.int(), record: hostRecord.optional() })),
  }),
] as const;

export type HttpsCommand = z.infer<(typeof httpsCommandSchemas)[number]>;
export type AccountKeyResult = Readonly<z.infer<typeof accountKeyResult>>;
export type HostCertificate = Readonly<z.infer<typeof certificate>>;
export type HostProblem = Readonly<z.infer<typeof problem>>;
export type HostRecord = Readonly<z.infer<typeof hostRecord>>;

/** `version` is the log index of the record's last change, or 0 if there is no record. */
export type StoredHost = { readonly version: number; readonly record: HostRecord };

export type HttpsState = Readonly<z.infer<typeof shared>> & {
  readonly hosts: ReadonlyMap<string, StoredHost>;
  /** Why the last attempt to replace the account key failed. */
  readonly accountProblem?: string;
};

export function getStoredHost(state: { readonly https?: HttpsState }, host: string): StoredHost {
  return state.https?.hosts.get(host) ?? { version: 0, record: {} };
}
