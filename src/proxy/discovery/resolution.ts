/** What a name means to the one who asks, whichever type of record is wanted. */
export type Resolution =
  /** It exists, also where there is no address at the moment. */
  | {
      readonly kind: "addresses";
      readonly addresses: readonly string[];
      readonly ttlSeconds: number;
    }
  /** It is the reverse name of an address of the cluster. */
  | { readonly kind: "pointer"; readonly name: string; readonly ttlSeconds: number }
  /** It stands for a name outside. */
  | ({ readonly kind: "alias"; readonly name: string; readonly ttlSeconds: number } & Outside)
  /** It is none of the cluster's. */
  | ({ readonly kind: "outside" } & Outside)
  /** It does not exist. */
  | { readonly kind: "none" }
  /** It cannot be told at the moment. */
  | { readonly kind: "failure" }
  /** Who asks gets no answer at all. */
  | { readonly kind: "ignored" };

type Outside = {
  /** Whom to ask, in order; absent: the machine's own resolvers. */
  readonly servers?: readonly string[] | undefined;
};

/** Full names of services end in it. */
export const serviceZone = "svc.cluster.local";

export const askerZone = "task.cluster.local";

/**
 * The search domain of a task that has no network of its own. Its address does not tell who asks;
 * with this at their end, its questions do.
 */
export function askerDomain(task: string): string {
  return `${task}.${askerZone}`;
}
