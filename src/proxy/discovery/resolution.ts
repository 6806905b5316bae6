/** The result of resolving a DNS name for a client, independent of the record type. */
export type Resolution =
  /** The name exists, even if it currently has no address. */
  | {
      readonly kind: "addresses";
      readonly addresses: readonly string[];
      readonly ttlSeconds: number;
    }
  /** The reverse name of a cluster address. */
  | { readonly kind: "pointer"; readonly name: string; readonly ttlSeconds: number }
  /** An alias of an external name. */
  | ({ readonly kind: "alias"; readonly name: string; readonly ttlSeconds: number } & Forwarded)
  /** Not a cluster name, so the query is forwarded. */
  | ({ readonly kind: "outside" } & Forwarded)
  /** The name does not exist. */
  | { readonly kind: "none" }
  /** The name cannot be resolved at the moment. */
  | { readonly kind: "failure" }
  /** The query is dropped without a response. */
  | { readonly kind: "ignored" };

type Forwarded = {
  /** Upstream servers in order. Defaults to the host's resolvers. */
  readonly servers?: readonly string[] | undefined;
};

/** The zone of fully qualified service names. */
export const serviceZone = "svc.cluster.local";

export const taskZone = "task.cluster.local";

/**
 * Returns the search domain of a host network task. Its source address does not identify it, so
 * this suffix on its queries does.
 */
export function taskSearchDomain(task: string): string {
  return `${task}.${taskZone}`;
}
