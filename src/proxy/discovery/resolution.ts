/** The result of resolving a DNS name for a client, independent of the record type. */
export type Resolution =
  /** The name exists, even if it currently has no address. */
  | {
      readonly kind: "addresses";
      readonly addresses: readonly string[];
      readonly srv?: readonly SrvRecord[];
      readonly ttlSeconds: number;
    }
  /** The reverse name of a cluster address. */
  | { readonly kind: "pointer"; readonly name: string; readonly ttlSeconds: number }
  /** An alias. The query is forwarded for the other name, unless `target` resolves that. */
  | ({
      readonly kind: "alias";
      readonly name: string;
      readonly ttlSeconds: number;
      readonly target?: Resolution;
    } & Forwarded)
  /** Not a cluster name, so the query is forwarded. */
  | ({ readonly kind: "outside" } & Forwarded)
  /** The name does not exist. */
  | { readonly kind: "none" }
  /** The name cannot be resolved at the moment. */
  | { readonly kind: "failure" }
  /** The query is dropped without a response. */
  | { readonly kind: "ignored" };

export type SrvRecord = { readonly target: string; readonly port: number };

type Forwarded = {
  /** Upstream servers in order. Defaults to the host's resolvers. */
  readonly servers?: readonly string[] | undefined;
};

/** Virtual IPs are stable, but the set of healthy tasks changes quickly. */
export const ttlSeconds = 5;
export const tasksTtlSeconds = 1;

export const clusterZone = "cluster.local";

export const podZone = "pod.cluster.local";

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
