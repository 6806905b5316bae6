// API contract for secrets, configs and registry credentials. Route names and paths use the term
// `values` for all three.

import { z } from "zod";
import { storedValueKinds } from "../../../model/spec/storage/stored-value-spec.ts";
import { appliedSchema, committedSchema } from "../common/changes.ts";
import type { RouteContracts } from "../route-contract.ts";

/** The metadata of a secret, config or registry credential. */
export const storedValueViewSchema = z.object({
  kind: z.enum(storedValueKinds),
  name: z.string(),
  labels: z.record(z.string(), z.string()),
  /** The current version. 0 while all versions are staged. */
  version: z.number(),
  goesWithUsers: z.boolean(),
  /** `shop/web` */
  usedBy: z.array(z.string()),
  /** The volumes whose backups need it, whether or not a service mounts them. */
  volumes: z.array(z.string()).optional(),
  versions: z.array(
    z.object({
      version: z.number(),
      createdAt: z.string(),
      /** `kept`: retained for a task or a rollback. `staged`: its `up` is not accepted yet. */
      state: z.enum(["current", "staged", "kept", "erased"]),
      isTemplate: z.boolean(),
      usedBy: z.array(z.string()),
      /** The blob that holds a config's content. */
      piece: z.object({ digest: z.string(), size: z.number() }).optional(),
    }),
  ),
});

export const putValueResultSchema = appliedSchema.extend({
  version: z.number(),
  /** Whether this request created the version. */
  isNew: z.boolean(),
  /** Set if a secret had this content in an earlier version. Services use `deployedVersion`. */
  superseded: z.object({ version: z.number(), deployedVersion: z.number() }).optional(),
  /** The previous metadata. Absent if the request created the object. */
  before: storedValueViewSchema.optional(),
});

export const envelopeSchema = z.object({ key: z.string(), box: z.string() });

export type StoredValueView = z.infer<typeof storedValueViewSchema>;

const kind = z.enum(storedValueKinds);
const valueParams = z.object({ kind, name: z.string().min(1).max(400) });
const flag = z.boolean().optional();
const maxLabelsLength = 8_192;

export const routes = {
  listValues: {
    method: "GET",
    path: "/v1/values",
    summary: "List secrets, configs and registry credentials, without their content",
    query: z.object({ kind: kind.optional() }),
    response: z.array(storedValueViewSchema),
  },
  getValue: {
    method: "GET",
    path: "/v1/values/:kind/:name",
    summary: "Get the metadata of a secret, config or registry credential",
    params: valueParams,
    response: storedValueViewSchema,
  },
  putValue: {
    method: "POST",
    path: "/v1/values/:kind/:name",
    summary: "Store a secret, config or credential; new content updates its services",
    params: valueParams,
    body: z.strictObject({
      data: z.base64(),
      /** If `labels` or `isTemplate` is absent, it keeps its previous value. */
      labels: z
        .record(z.string().min(1), z.string())
        .refine(
          (labels) => JSON.stringify(labels).length <= maxLabelsLength,
          `must be at most ${maxLabelsLength} characters in total`,
        )
        .optional(),
      isTemplate: flag,
      /** The version stays unused until a service that refers to it is submitted. */
      isStaged: flag,
      /** On creation: removes the object together with the last service that uses it. */
      goesWithUsers: flag,
      /** For a restore: the original version number. Existing data is then left unchanged. */
      version: z
        .int()
        .positive()
        .max(2 ** 32)
        .optional(),
      dryRun: flag,
    }),
    response: putValueResultSchema,
  },
  removeValue: {
    method: "DELETE",
    path: "/v1/values/:kind/:name",
    summary: "Remove a secret, config or registry credential",
    params: valueParams,
    response: committedSchema,
  },
  backupValue: {
    method: "POST",
    path: "/v1/values/:kind/:name/backup",
    summary: "Export one version, sealed to a backup key (Ed25519); voters only",
    params: valueParams,
    body: z.strictObject({ version: z.int().positive(), publicKey: z.base64url().length(43) }),
    response: envelopeSchema,
  },
} as const satisfies RouteContracts;
