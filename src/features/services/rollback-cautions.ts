// What a user must confirm before a rollback: who regains access, and which data is left behind.

import { ApiError } from "../../api/contract/problem.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import {
  type ClusterState,
  describeData,
  locationNodeName,
  replicaStorage,
  serviceKeyOf,
  storageOf,
} from "../../model/state/index.ts";
import { listStorageUses } from "../../model/state/volumes/storage-uses.ts";
import { describeRegainedAccess } from "./regained-access.ts";

/** Undefined if the services can get these specs without a question. */
export function listCautions(state: ClusterState, specs: readonly ServiceSpec[]) {
  const access = describeRegainedAccess(state, specs) ?? [];
  // The rollback of a rename stops one service, and starts another with the same storage.
  const mounts = specs.flatMap((spec) =>
    spec.isStopped ? [] : replicaStorage(state, spec, spec.template, 1),
  );
  const mounted = new Set(mounts.map(({ name }) => name));
  const cautions = [...access, ...specs.flatMap((spec) => describeLeftData(state, spec, mounted))];
  return cautions.length > 0 ? cautions : undefined;
}

/** @throws ApiError if a rollback has cautions, and its request does not confirm them. */
export function requireConfirmation(
  cautions: readonly string[] | undefined,
  { isConfirmed }: { readonly isConfirmed?: true | undefined },
): void {
  if (cautions === undefined || isConfirmed) return;
  const message = ["This rollback needs your confirmation:", ...cautions].join("\n  ");
  throw new ApiError("conflict", message, { reason: "rollback_unconfirmed" });
}

/** A record learns of new files only after a while, so all storage that was in use counts. */
function describeLeftData(state: ClusterState, spec: ServiceSpec, mounted: ReadonlySet<string>) {
  const key = serviceKeyOf(spec);
  const deployed = state.services.get(key)?.spec;
  if (deployed === undefined || deployed.isStopped) return [];
  return listStorageUses(state, deployed).flatMap(({ name, target }) => {
    const location = storageOf(state)
      .get(name)
      ?.locations.find(({ lost }) => !lost);
    if (location === undefined || mounted.has(name)) return [];
    const place = `${describeData(location.source ?? name)} on ${locationNodeName(state, location)}`;
    return `${key} leaves behind what it has written to ${target}. That stays in ${place}.`;
  });
}
