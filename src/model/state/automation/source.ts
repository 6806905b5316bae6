// The record of a Git source: the repository that it follows, and what it has deployed.

import { z } from "zod";
import { inventorySchema } from "./source-inventory.ts";

const path = z.string().min(1).max(1_024);
const fileText = z.string().max(64 * 1024);
const namespace = z.string().min(1).max(128);

const spec = z.strictObject({
  url: z.string().max(2_048),
  /** `refs/heads/NAME` or `refs/tags/NAME`. */
  ref: path.regex(/^refs\/(?:heads|tags)\/\S+$/),
  /** A directory or file in the repository. */
  path,
  /** Compose files, manifests or Helm values files, relative to `path`. */
  files: z.array(path).max(32).optional(),
  profiles: z.array(z.string().max(128)).max(32).optional(),
  variables: z.record(z.string(), z.string()).optional(),
  helmValues: fileText.optional(),
  knownHosts: fileText.optional(),
  caCertificate: fileText.optional(),
  intervalMs: z.int().min(1_000).max(86_400_000),
  /** Removes what the repository no longer declares. */
  prunes: z.boolean(),
  /** Corrects drift without a request. */
  selfHeals: z.boolean(),
  /** A build can do more than a deploy token, so an admin must allow it. */
  allowsBuilds: z.boolean().optional(),
  isSuspended: z.boolean(),
  // From here on, a default is stored as an absent key.
  /** Defaults to the name of the source. */
  namespace: namespace.optional(),
  /** Further namespaces in which it has the rights of a deploy token. */
  allowedNamespaces: z.array(namespace).max(100).optional(),
  /** It has the rights of an admin. */
  allowsCluster: z.boolean().optional(),
  /** The public keys of the imported age identities, which are among the credentials. */
  ageRecipients: z.array(z.string().max(128)).max(32).optional(),
  /** Refuses a decrypted value that would be stored unencrypted. Otherwise it only warns. */
  refusesPlaintext: z.boolean().optional(),
  /** The name of the Helm release. Defaults to that of the source. */
  release: z
    .string()
    .regex(/^[a-z\d](?:[a-z\d.-]{0,51}[a-z\d])?$/)
    .optional(),
  /** The hosts from which it may download charts. */
  chartHosts: z.array(z.string().max(300)).max(32).optional(),
  /** The ingress host on which it receives webhooks. */
  webhookHost: z.string().max(253).optional(),
});

const failure = z.object({ message: z.string(), sinceMs: z.number() });
/** The inputs of a sync: a commit, and the generation of the record. */
const target = z.object({ commit: z.string(), generation: z.int() });

const historyEntry = z.object({
  commit: z.string(),
  subject: z.string(),
  atMs: z.number(),
  trigger: z.enum(["commit", "settings", "request", "drift"]),
  /** One line per resource, without values. */
  changes: z.array(z.string()),
});

const status = z.object({
  /** The last sync that succeeded. */
  synced: target
    .extend({
      subject: z.string(),
      atMs: z.number(),
      warnings: z.array(z.string()),
    })
    .optional(),
  /** A later sync that has begun, and may have applied some of its changes. */
  attempt: target.optional(),
  /** The last sync that failed, until one succeeds. A permanent failure is not retried. */
  failure: failure.extend({ ...target.shape, isPermanent: z.boolean() }).optional(),
  /** Why the branch or tag cannot be resolved. */
  pollFailure: failure.extend({ generation: z.int() }).optional(),
  /** Identifies a user's request for a sync, until that has succeeded or failed. */
  request: z.int().optional(),
  inventory: inventorySchema.optional(),
  /** The latest syncs that changed something, newest first. */
  history: z.array(historyEntry).optional(),
});

export const sourceSchemas = { spec, status };

export type SourceSpec = z.infer<typeof spec>;
export type SourceStatus = z.infer<typeof status>;
export type SyncTarget = z.infer<typeof target>;
export type SyncTrigger = z.infer<typeof historyEntry>["trigger"];
