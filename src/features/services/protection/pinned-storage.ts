// Warns of storage that keeps a service from failing over with its replicated volumes.

import type { ServiceSpec } from "../../../model/spec/index.ts";
import {
  type ClusterState,
  findLocation,
  type StorageMount,
  serviceKeyOf,
} from "../../../model/state/index.ts";
import { desiredGroups } from "../../../model/state/replication/desired-groups.ts";
import {
  findUnreplicated,
  usesProtection,
} from "../../../model/state/replication/protection-rules.ts";
import { describeMount } from "../describe-mount.ts";

/** The anonymous volumes of an image are known only after its first start. */
export function pinnedStorageNotices(state: ClusterState, specs: readonly ServiceSpec[]): string[] {
  if (!usesProtection(state)) return [];
  const services = new Set(specs.map(serviceKeyOf));
  const notices = desiredGroups(state)
    .filter(({ policy }) => (policy?.copies.count ?? 1) > 1)
    .flatMap((group) => findUnreplicated(state, group))
    .filter(({ service }) => services.has(service))
    .map(
      (mount) =>
        `${mount.service} cannot move or fail over automatically ${describeCause(state, mount)}.`,
    );
  return [...new Set(notices)];
}

function describeCause(state: ClusterState, mount: StorageMount): string {
  if (mount.kind === "image") {
    const targets = findLocation(state, mount)?.imageVolumes?.map(({ target }) => target) ?? [];
    return `with its anonymous volumes, which have no copies. Mount a named volume or a tmpfs at ${targets.join(", ")}`;
  }
  const remedy = `Use a plain named volume${mount.kind === "volume" ? "" : ", or mount it read-only"}`;
  return `${mount.isRoaming ? "once it has written to" : "with"} ${describeMount(mount)}, which has no copies. ${remedy}`;
}
