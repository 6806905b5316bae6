// API contract for sources: the Git repositories that the cluster follows.

import { z } from "zod";
import { sourceSchemas } from "../../../model/state/automation/source.ts";
import { committedSchema } from "../common/changes.ts";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

/** The name of the source. The parameter keeps its released spelling. */
const params = z.object({ namespace: namespaceName });
const time = z.string();
const syncView = z.object({ commit: z.string(), subject: z.string(), at: time });

const sourceView = z.object({
  name: z.string(),
  namespace: z.string(),
  allowedNamespaces: z.array(z.string()).optional(),
  allowsCluster: z.boolean().optional(),
  /** Those of its imported age keys. */
  ageRecipients: z.array(z.string()).optional(),
  release: z.string().optional(),
  chartHosts: z.array(z.string()).optional(),
  webhookHost: z.string().optional(),
  url: z.string(),
  ref: z.string(),
  path: z.string(),
  files: z.array(z.string()),
  profiles: z.array(z.string()),
  /** Only the names. */
  variables: z.array(z.string()),
  intervalMs: z.number(),
  prunes: z.boolean(),
  selfHeals: z.boolean(),
  allowsBuilds: z.boolean(),
  /** `synced`, `syncing`, `drifted`, `rolled_back`, `failed` or `suspended`. */
  phase: z.string(),
  /** The last sync that succeeded. */
  synced: syncView.nullable(),
  /** A later commit that is being applied, or has failed. */
  attemptedCommit: z.string().nullable(),
  /** The running migration that this commit waits for. */
  awaitedMigration: z.string().optional(),
  error: z.object({ message: z.string(), since: time }).nullable(),
  warnings: z.array(z.object({ message: z.string() })),
  /** The names of the deployed services that it manages in its own namespace. */
  services: z.array(z.string()),
  otherServices: z.array(z.object({ namespace: z.string(), name: z.string() })).optional(),
  rollout: z.object({
    /** `complete`, `progressing` or `failed`. */
    state: z.string(),
    incomplete: z.array(
      z.object({
        resource: z.string(),
        status: z.string(),
        reason: z.string(),
        message: z.string(),
      }),
    ),
    /** The newest release of its Compose services. */
    release: z
      .object({ number: z.number(), outcome: z.string(), failedService: z.string().optional() })
      .optional(),
  }),
  /** `kind` is `modified`, `missing`, `rolled_back` or `extraneous` (not pruned). */
  drift: z.array(z.object({ resource: z.string(), kind: z.string() })),
  /** `state` is `protected`, `referenced`, `awaits_rollout`, `awaits_source`, `awaits_repair` or `due`. */
  pruning: z
    .array(
      z.object({ resource: z.string(), state: z.string(), failedSource: z.string().optional() }),
    )
    .optional(),
  /** The latest syncs that changed something, newest first. */
  history: z.array(syncView.extend({ trigger: z.string(), changes: z.array(z.string()) })),
});

export type SourceView = z.infer<typeof sourceView>;

export const routes = {
  listSources: {
    method: "GET",
    path: "/v1/sources",
    summary: "List the Git sources",
    response: z.array(sourceView),
  },
  getSource: {
    method: "GET",
    path: "/v1/sources/:namespace",
    summary: "Get the settings, status and history of a source",
    params,
    response: sourceView,
  },
  putSource: {
    method: "POST",
    path: "/v1/sources/:namespace",
    summary: "Check access to a repository, and add or change a source",
    params,
    body: z.strictObject({
      /** With `url`, it replaces all settings and credentials. Otherwise only those given. */
      settings: sourceSchemas.spec.omit({ isSuspended: true, ageRecipients: true }).partial(),
      credentials: z
        .strictObject({
          username: z.string().max(1_024),
          password: z.string().max(8_192),
          sshKey: z.string().max(16_384),
          webhookSecret: z.string().max(1_024),
          /** The content of an age key file. */
          ageKeys: z.string().max(8_192),
        })
        .partial()
        .default({}),
    }),
    response: sourceView,
  },
  removeSource: {
    method: "DELETE",
    path: "/v1/sources/:namespace",
    summary: "Stop following a repository, and keep what it has deployed",
    params,
    response: committedSchema,
  },
  syncSource: {
    method: "POST",
    path: "/v1/sources/:namespace/sync",
    summary: "Request a sync that also corrects drift and retries what was rolled back",
    params,
    response: sourceView,
  },
  suspendSource: {
    method: "POST",
    path: "/v1/sources/:namespace/suspend",
    summary: "Suspend or resume a source",
    params,
    body: z.strictObject({ isSuspended: z.boolean() }),
    response: sourceView,
  },
  diffSource: {
    method: "POST",
    path: "/v1/sources/:namespace/diff",
    summary: "List what a requested sync would change",
    params,
    response: z.object({
      commit: z.string(),
      changes: z.array(
        z.object({ resource: z.string(), action: z.string(), details: z.array(z.string()) }),
      ),
      warnings: z.array(z.string()),
    }),
  },
  getAgeRecipient: {
    method: "POST",
    path: "/v1/age-recipient",
    summary: "Get the public age key for SOPS files. The first request creates the key",
    /** With a namespace: the key whose files only that namespace can decrypt. */
    query: z.object({ namespace: namespaceName.optional() }),
    response: z.object({ recipient: z.string() }),
  },
  rotateAgeKey: {
    method: "POST",
    path: "/v1/age-key/rotate",
    summary: "Replace the age key. The old one decrypts until it is retired",
    body: z.strictObject({}),
    response: z.object({ recipient: z.string() }),
  },
  retireAgeKeys: {
    method: "POST",
    path: "/v1/age-key/retire",
    summary: "Delete the replaced age keys, unless a source still needs one",
    body: z.strictObject({ force: z.boolean().default(false) }),
    response: z.object({ retired: z.int() }),
  },
} as const satisfies RouteContracts;
