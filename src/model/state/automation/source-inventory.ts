// The inventory of a source: what it has deployed, and from which definitions.

import { z } from "zod";

export const maxSourceResources = 1_000;

const digest = z.string().max(128);

const definitionSchema = z.object({
  /** Identifies the inputs in the repository. Empty if unknown, so that the next sync applies them. */
  digest,
  /** Identifies what the inputs rendered to. Absent for a Secret, since this hash has no key. */
  content: digest.optional(),
  /** Absent if the definition leaves the count to others. */
  replicas: z.number().optional(),
  /** The mounted secrets and configs that come from the repository. */
  values: z.array(z.string()).optional(),
  /** The definition itself suspends or pauses the workload. */
  isSuspended: z.literal(true).optional(),
  /** It never counts as drifted, like a hook or a job with a time to live. */
  isTransient: z.literal(true).optional(),
  /** A directive, or data that it owns, exempts it from pruning. */
  isKept: z.literal(true).optional(),
});

const appliedSchema = definitionSchema.extend({
  /** Distinguishes the resource from a later one of the same name. */
  createdAtMs: z.number(),
  /** Fingerprints of what was stored: the task template, and the rest. */
  template: digest.optional(),
  settings: digest,
  /**
   * The templates of earlier syncs, by which `kubectl rollout undo` is recognized. For a Compose
   * service, the one that it had gone back to when a backup was taken.
   */
  earlierTemplates: z.array(digest).optional(),
  /** What the tags of a Compose service resolved to. */
  pins: z.array(z.string()).optional(),
});

const entrySchema = z.object({
  /** A Kubernetes kind, or `service` for a Compose service. */
  kind: z.string(),
  name: z.string(),
  /** Absent in the source's own namespace, and for a cluster-scoped kind. */
  namespace: z.string().optional(),
  applied: appliedSchema.optional(),
  /** Saved before a write, so that the next leader can look for it after this log index. */
  pending: definitionSchema.extend({ index: z.number() }).optional(),
  /** The repository no longer has it. */
  isRemoved: z.literal(true).optional(),
});

export const inventorySchema = z.object({
  resources: z.array(entrySchema),
  /** Built images, by the digest of their inputs. */
  images: z.record(z.string(), z.string()),
  /** Until the next commit: the routes that release 0.6 may have deployed without some clients. */
  withheldRoutes: z.array(z.object({ namespace: z.string(), route: z.string() })).optional(),
});

export type Definition = Readonly<z.infer<typeof definitionSchema>>;
export type Applied = Readonly<z.infer<typeof appliedSchema>>;
export type InventoryEntry = Readonly<z.infer<typeof entrySchema>>;
export type Inventory = Readonly<z.infer<typeof inventorySchema>>;
export type ResourceName = Pick<InventoryEntry, "kind" | "name" | "namespace">;

export const emptyInventory: Inventory = { resources: [], images: {} };
export const composeKind = "service";

const clusterScopedKinds = [
  "ClusterRole",
  "ClusterRoleBinding",
  "GatewayClass",
  "IngressClass",
  "Namespace",
  "Node",
  "PersistentVolume",
  "PriorityClass",
  "StorageClass",
];

/** `service/web`, `Deployment/web`, or in another namespace `Deployment/blog/web`. */
export function formatResource({ kind, name, namespace }: ResourceName): string {
  return namespace === undefined ? `${kind}/${name}` : `${kind}/${namespace}/${name}`;
}

/** The name of an object in the inventory of a source. */
export function toResourceName(
  { kind, name, namespace }: ResourceName,
  sourceNamespace: string,
): ResourceName {
  const isImplied =
    !namespace || namespace === sourceNamespace || clusterScopedKinds.includes(kind);
  return isImplied ? { kind, name } : { kind, name, namespace };
}

/** The inverse of {@link toResourceName}. The namespace is empty for a cluster-scoped kind. */
export function toObjectName({ kind, name, namespace }: ResourceName, sourceNamespace: string) {
  return {
    kind,
    name,
    namespace: clusterScopedKinds.includes(kind) ? "" : (namespace ?? sourceNamespace),
  };
}
