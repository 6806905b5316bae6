// A user's rollback can bring back services that a source has pruned. They are the source's again.

import type { ClusterState } from "../cluster-state.ts";
import { objectKey } from "../objects/stored-object.ts";
import { releasesOf } from "../releases/release.ts";
import { completeEntry } from "./source-drift.ts";
import { findLive } from "./source-fingerprints.ts";
import { composeKind, type Inventory, type InventoryEntry } from "./source-inventory.ts";
import { findOtherManager } from "./source-overlap.ts";

/** Adds them as removed, so that they are pruned once the commit has rolled out. */
export function withReturnedServices(
  state: ClusterState,
  { name: source, namespace }: { readonly name: string; readonly namespace: string },
  inventory: Inventory,
): Inventory {
  const history = releasesOf(state, namespace);
  const pruned = history
    .filter(({ by }) => by?.source?.name === source)
    .flatMap(({ formerMembers = [] }) => formerMembers.filter(({ isRemoved }) => isRemoved));
  const declared = inventory.resources.filter(
    ({ kind, isRemoved }) => kind === composeKind && !isRemoved,
  );
  const namesOf = (list: readonly { readonly name: string }[]) =>
    new Set(list.map(({ name }) => name));
  const returned = [...namesOf(pruned).difference(namesOf(declared))].flatMap(
    (name): readonly InventoryEntry[] => {
      const resource = { kind: composeKind, name };
      const live = findLive(state, namespace, resource);
      const hasReturned = history.some(
        ({ cause, atMs }) => cause === "rollback" && atMs === live?.createdAtMs,
      );
      if (!hasReturned || findOtherManager(state, source, objectKey({ ...resource, namespace })))
        return [];
      const pending = { digest: "", index: state.index };
      return [{ ...completeEntry({ ...resource, pending }, live), isRemoved: true }];
    },
  );
  // An entry that is left from before the removal describes a service that is gone.
  const names = namesOf(returned);
  const others = inventory.resources.filter(
    ({ kind, name }) => kind !== composeKind || !names.has(name),
  );
  return { ...inventory, resources: [...others, ...returned] };
}
