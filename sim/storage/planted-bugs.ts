// Deliberate bugs that the storage simulation must detect.

import type { SourceEdit } from "../planted-source.ts";

export type PlantedStorageBug = SourceEdit & {
  readonly name: string;
  /** The check that has to fail. Its messages begin with this text. */
  readonly section: string;
  readonly seeds: number;
};

export const plantedStorageBugs: readonly PlantedStorageBug[] = [
  {
    name: "forgets the data of a removed node",
    section: "invariant 1",
    seeds: 100,
    file: "model/state/volumes/storage-changes.ts",
    find: "if (!location.hasData || location.slot === perNodeSlot) return [];",
    replace: "return [];",
  },
  {
    name: "mistakes a recreated directory for the data",
    section: "invariant 1",
    seeds: 200,
    file: "features/volumes/storage-guard.ts",
    find: "return location.identity === found.identity || !(location.lost || found.isEmpty);",
    replace: "return true;",
  },
  {
    name: "starts a reader on a path that has lost its files",
    section: "invariant 1",
    seeds: 100,
    file: "features/volumes/read-path-guard.ts",
    find: "return found.isEmpty === true && found.identity !== copy.identity;",
    replace: "return false;",
  },
  {
    name: "does not tell a new leader which storage is missing",
    section: "liveness",
    seeds: 100,
    file: "node/acks/ack-loop.ts",
    find: "const body = isPartial ?",
    replace: "const body = isPartial || base === undefined ?",
  },
  {
    name: "places the reader of a volume on any node",
    section: "invariant 2",
    seeds: 200,
    file: "model/state/volumes/storage-mounts.ts",
    find: "isShared: isSharedVolume(mount),",
    replace: 'isShared: isSharedVolume(mount) || (mount.readOnly && mount.kind === "volume"),',
  },
  {
    name: "spreads new replicas that write to one host path",
    section: "invariant 2",
    seeds: 200,
    file: "scheduler/placement/storage-constraints.ts",
    find: "followsSiblings ? listUsableNodes(view, siblings) : []",
    replace: "[]",
  },
  {
    name: "does not wait for the writer of a removed service",
    section: "invariant 3",
    seeds: 100,
    file: "scheduler/placement/previous-writers.ts",
    find: "if (spec === undefined || task.held !== undefined) return true;",
    replace: "if (spec === undefined || task.held !== undefined) return false;",
  },
  {
    name: "replaces a lost writer of shared storage at once",
    section: "invariant 3",
    seeds: 300,
    file: "model/state/volumes/sole-writer.ts",
    find: "if (slotCount(spec) === 1) return written;",
    replace: "",
  },
  {
    name: "relies on a lease that the writer's node does not enforce",
    section: "invariant 3",
    seeds: 300,
    file: "model/state/task-lease.ts",
    find: "    enforcedStorageLease(state, task),\n",
    replace: "",
  },
  {
    name: "creates volumes before it has checked the paths",
    section: "invariant 4",
    seeds: 100,
    file: "features/volumes/io/prepare-mounts.ts",
    find: "const missing = new Map<string, MountSpec>();",
    replace:
      "const missing = new Map(); for (const use of volumes) await prepareVolume(context, local, use, options);",
  },
  {
    name: "prunes a copy that may be the last one",
    section: "invariant 5",
    seeds: 300,
    file: "features/volumes/deletion.ts",
    find: "const risk = findLastCopyRisk(view, volumes);",
    replace: "const risk = undefined;",
  },
  {
    name: "rotates out the archives of replaced data",
    section: "invariant 5",
    seeds: 100,
    file: "features/volumes/export-retention.ts",
    find: "const current = end === -1 ? archives : archives.slice(0, end);",
    replace: "const current = archives;",
  },
  {
    name: "gives a new claim the volume of a deleted one",
    section: "invariant 1",
    seeds: 300,
    file: "model/state/claims/bind-claims.ts",
    find: "(holder.uid ?? claim.uid) === claim.uid",
    replace: "true",
  },
  {
    name: "deletes a released volume whatever its policy",
    section: "invariant 5",
    seeds: 300,
    file: "model/state/claims/claims.ts",
    find: " && record.deletesData === true",
    replace: "",
  },
  {
    name: "ends protection when a guest mounts the volume",
    section: "invariant 6",
    seeds: 300,
    file: "model/state/fsm/apply-protection.ts",
    find: "if (!definesVolume(state, spec, name)) return { name, to };",
    replace: "",
  },
  {
    name: "ends protection by deleting its secret with the last service",
    section: "invariant 6",
    seeds: 100,
    file: "model/state/secrets/prune-stored-values.ts",
    find: "referenced.length > 0 || backups.has(key)",
    replace: "referenced.length > 0",
  },
  {
    name: "ends protection by standbys when nothing mounts the volume",
    section: "invariant 6",
    seeds: 100,
    file: "model/state/replication/desired-groups.ts",
    find: "recordedPolicy(state, { volumes }),",
    replace: "undefined,",
  },
  {
    name: "orders backups by their dates",
    section: "invariant 7",
    seeds: 30,
    file: "features/backups/order.ts",
    find: "return interleave([...byName.values()].map(orderOneName));",
    replace: "return marked.toSorted((a, b) => a.atMs - b.atMs);",
  },
  {
    name: "puts every unnumbered backup before the numbered ones",
    section: "invariant 7",
    seeds: 100,
    file: "features/backups/legacy-unnumbered.ts",
    find: "sequence: unaware?.sequence ?? 0,",
    replace: "sequence: 0,",
  },
  {
    name: "trusts a clock that has just been stepped",
    section: "invariant 8",
    seeds: 100,
    file: "lib/expiry-clock.ts",
    find: "Math.abs(offsetMs - this.#offsetMs) > maxClockSkewMs",
    replace: "false",
  },
];
