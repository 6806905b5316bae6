import { z } from "zod";

const text = z.string();
const envelope = z.object({ key: text.max(256), box: text });
/** `local`, the URL of an ACME directory, or `own` and the versions of the secrets. */
const source = text;

const certificate = z.object({
  source,
  chainPem: text,
  key: envelope,
  /** When it was obtained, and when it ends. All times here are of the leader's wall clock. */
  sinceMs: z.number(),
  untilMs: z.number(),
});

const problem = z.object({
  source,
  /**
   * - `setup`: seen here, and the issuer was not asked.
   * - `away`: the issuer does not answer.
   * - `limit`: it has said how long to wait, or is about to.
   * - `refused`: it has said no.
   */
  kind: z.enum(["setup", "away", "limit", "refused"]),
  cause: text,
  remedy: text,
  /** No leader asks the issuer before. */
  retryAtMs: z.number().optional(),
});

const hostRecord = z.object({
  certificate: certificate.optional(),
  /** Without a URL the issuer may have it or not. The key is that of the certificate to come. */
  order: z.object({ source, key: envelope, url: text.optional() }).optional(),
  problem: problem.optional(),
  /** How often the issuer was away, and has refused, since the last certificate. */
  failures: z.object({ away: z.int(), refused: z.int() }).optional(),
  /** Of the orders that still count against the issuer's limit. */
  orderedAtMs: z.array(z.number()).optional(),
  isRenewalAsked: z.literal(true).optional(),
});

const shared = z.object({
  /** `local`, the URL of an ACME directory, or `off` where no machine serves HTTPS. */
  issuer: text.optional(),
  /** The local one. Like the key of the ACME account it is never replaced. */
  authority: z.object({ rootPem: text, key: envelope }).optional(),
  account: envelope.optional(),
  tickets: z.object({ sinceMs: z.number(), key: envelope }).optional(),
  /** Names that were routed before there was HTTPS: they are redirected only on request. */
  plainHosts: z.array(text).optional(),
});

/** The commands about certificates of host names, as the log holds them. */
export const httpsCommandSchemas = [
  z.object({ kind: z.literal("put_https"), shared }),
  z.object({
    kind: z.literal("put_hosts"),
    /** All or none, and only where each still has the version `seen`. No record: forget it. */
    changes: z.array(z.object({ host: text, seen: z.int(), record: hostRecord.optional() })),
  }),
] as const;

export type HttpsCommand = z.infer<(typeof httpsCommandSchemas)[number]>;
export type HostCertificate = Readonly<z.infer<typeof certificate>>;
export type HostProblem = Readonly<z.infer<typeof problem>>;
export type HostRecord = Readonly<z.infer<typeof hostRecord>>;

/** `version` is the log index of its last change; 0 where there is none. */
export type StoredHost = { readonly version: number; readonly record: HostRecord };

export type Https = Readonly<z.infer<typeof shared>> & {
  readonly hosts: ReadonlyMap<string, StoredHost>;
};

export function storedHost(state: { readonly https?: Https }, host: string): StoredHost {
  return state.https?.hosts.get(host) ?? { version: 0, record: {} };
}
