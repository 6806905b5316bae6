// API contract for rolling upgrades of Skein, and the messages of upgrade verification.

import { z } from "zod";
import { blobRefSchema } from "../../../lib/blob-ref.ts";
import type { RouteContracts } from "../route-contract.ts";

/** A claim expires unless it is renewed, so a killed command does not hold it forever. */
export const upgradeClaimTtlMs = 60_000;
/** Time allowed for a version under verification to start and catch up with the cluster. */
export const upgradeStartTimeoutMs = 30_000;
export const maxUpgradeWatchMs = 3_600_000;

/** Returns the longest verification: the daemon's start, the watch period, the proxy's start. */
export function maxVerificationMs(watchMs: number): number {
  return 2 * upgradeStartTimeoutMs + watchMs;
}

/** A version name, which is also used as a directory name. */
const name = z.string().regex(/^\d[\w.+-]{0,52}$/);

export const skeinVersionSchema = z.object({
  name,
  /** The highest cluster version that it supports. */
  rules: z.int(),
  /** True if an operator installed this version, rather than an upgrade. */
  isInstalled: z.boolean().optional(),
});

const releasePackageSchema = z.object({
  name,
  package: blobRefSchema,
  /** The package of the pinned Node.js version, for a host that has a different one. */
  node: blobRefSchema.optional(),
});

/** Identifies one run of the upgrade command. */
const run = z.string().min(1).max(64);
const watchMs = z.number().min(0).max(maxUpgradeWatchMs);

/** An upgrade step for one node. `look` only reads the status, and `back` rolls back. */
export const upgradeRequestSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("look") }),
  z.object({ kind: z.literal("claim"), run, by: z.string().max(300) }),
  z.object({ kind: z.literal("release"), run }),
  z.object({ kind: z.literal("stage"), parcel: releasePackageSchema }),
  z.object({ kind: z.literal("switch"), name, round: z.int(), watchMs }),
  z.object({ kind: z.literal("back"), watchMs }),
]);

/** The response to every upgrade request. `onTrial` is the version under verification. */
export const upgradeStatusSchema = z.object({
  current: skeinVersionSchema,
  /** Absent if the node was never upgraded, or was rolled back. */
  previous: skeinVersionSchema.optional(),
  /** The number, from 1, of the last cluster upgrade that changed this node. */
  round: z.int(),
  onTrial: z.object({ name, watchMs }).optional(),
  /** Why the last verification failed, if it did. */
  failure: z.string().optional(),
  staged: z.array(z.string()),
  /** The Node.js version that `current` pins. `arch` is Node's name for the CPU architecture. */
  node: z.string(),
  arch: z.string().regex(/^\w+$/),
  /** The active cluster version. */
  rulesInForce: z.int(),
});

export type SkeinVersion = z.infer<typeof skeinVersionSchema>;
export type ReleasePackage = z.infer<typeof releasePackageSchema>;
export type UpgradeRequest = z.infer<typeof upgradeRequestSchema>;
export type UpgradeStatus = z.infer<typeof upgradeStatusSchema>;

/** `rules` is the highest cluster version that the fallback version supports. */
export const verificationOptionsSchema = z.object({ watchMs: z.number(), rules: z.int() });

/** A report from the daemon under verification. `well` and `unwell` mean healthy and unhealthy. */
export const verificationMessageSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("started") }),
  z.object({ kind: z.literal("alive") }),
  // Only the launcher of 0.6 requires `rulesInForce`.
  z.object({ kind: z.literal("well"), rulesInForce: z.int().optional() }),
  z.object({ kind: z.literal("unwell"), reason: z.string() }),
]);

export type VerificationOptions = z.infer<typeof verificationOptionsSchema>;

export type VerificationMessage = z.infer<typeof verificationMessageSchema>;

export type UpgradeVerification = VerificationOptions & {
  readonly report: (message: VerificationMessage) => void;
};

/** A proxy that an upgrade has replaced, and that still serves the connections it had. */
export const oldProxyViewSchema = z.object({
  node: z.string(),
  pid: z.number(),
  replacedAt: z.string(),
  /** Absent if the proxy does not report it. */
  connections: z.number().optional(),
});

export const oldProxyDetailSchema = oldProxyViewSchema.extend({
  /** The services at either end of its service connections, as `namespace/name`. */
  services: z.array(z.string()),
});

export type OldProxyView = z.infer<typeof oldProxyViewSchema>;
export type OldProxyDetail = z.infer<typeof oldProxyDetailSchema>;

const nodeParams = z.object({ node: z.string().max(63) });

export const routes = {
  askUpgrade: {
    method: "POST",
    path: "/v1/nodes/:node/upgrade",
    summary: "Run one upgrade step on a node",
    params: nodeParams,
    body: upgradeRequestSchema,
    response: upgradeStatusSchema,
  },
  listOldProxies: {
    method: "GET",
    path: "/v1/nodes/:node/old-proxies",
    summary: "List the replaced proxies that still serve connections on a node",
    params: nodeParams,
    response: z.array(oldProxyDetailSchema),
  },
  closeOldProxies: {
    method: "DELETE",
    path: "/v1/nodes/:node/old-proxies",
    summary: "Stop a node's old proxies, which resets their connections, and list them",
    params: nodeParams,
    response: z.array(oldProxyDetailSchema),
  },
} as const satisfies RouteContracts;
