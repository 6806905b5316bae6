import { ApiError } from "../../api/contract/index.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import {
  type ClusterState,
  namedStorageWithoutClaims,
  serviceKeyOf,
} from "../../model/state/index.ts";
import { pathAliases } from "../../model/state/volumes/path-aliases.ts";
import { isWithin } from "../file-sync/paths.ts";

/** @throws ApiError `conflict` if a promoted service would begin to use its origin's `./data`. */
export function refuseSharedDirectory(
  state: ClusterState,
  from: string,
  promoted: ServiceSpec,
): void {
  const mounts = (spec: ServiceSpec | undefined, source: string) =>
    spec !== undefined &&
    namedStorageWithoutClaims(spec, spec.template, 1).some(({ name }) => isWithin(source, name));
  const before = state.services.get(serviceKeyOf(promoted))?.spec;
  const shared = pathAliases(state, from).find(
    ({ source }) => mounts(promoted, source) && !mounts(before, source),
  );
  if (shared === undefined) return;
  throw new ApiError(
    "conflict",
    `${serviceKeyOf(promoted)} would use ${shared.source}, which is ${shared.path} of ${from}. Deploy it to ${promoted.namespace} from its file, and promote only the image.`,
  );
}
