// Applies the commands that claim, mark, reset, adopt, alias and restore storage records.

import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import { editMap } from "../../../lib/persistent-map.ts";
import { networkShareId } from "../../spec/index.ts";
import {
  type ApplyResult,
  accepted,
  type CommandOf,
  markStopped,
  rejected,
} from "../apply-result.ts";
import { findSharedRule } from "../backups/shared-volumes.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { recordDatabaseUse } from "../databases/database-data.ts";
import { completeUpdates, recordRestorePoint } from "../databases/restore-points.ts";
import { recordStop } from "../stored-reasons.ts";
import type { Task } from "../task.ts";
import { tasksOnNode } from "../task-indexes.ts";
import { markReadPath } from "../volumes/read-paths.ts";
import {
  currentUsers,
  describeData,
  findLocation,
  locationProblem,
  locationSlot,
  locationVolume,
  storageOf,
} from "../volumes/storage.ts";
import {
  nextGeneration,
  relocate,
  withRecords,
  withServiceStorage,
} from "../volumes/storage-changes.ts";
import type { StorageCommand } from "../volumes/storage-commands.ts";
import {
  allStorageMounts,
  isExternalVolume,
  perNodeSlot,
  type StorageMount,
  storageOfTask,
} from "../volumes/storage-mounts.ts";
import type { StorageClaim, StorageLocation, StorageRecord } from "../volumes/storage-record.ts";
import { changeCoverage } from "./apply-cluster-backup.ts";
import { unprotectStorage } from "./apply-protection.ts";
import type { Command } from "./command.ts";

export function applyStorage(state: ClusterState, command: StorageCommand): ApplyResult {
  switch (command.kind) {
    case "claim_storage":
      return claimStorage(state, command);
    case "mark_storage":
      return markStorage(state, command);
    case "mark_read_path":
      return markReadPath(state, command);
    case "record_backup":
      return recordBackup(state, command);
    case "record_restore_point":
      return recordRestorePoint(state, command);
    case "reset_storage":
      return rejectIfLocked(state, command.name) ?? resetStorage(state, command);
    case "adopt_storage":
      return rejectIfLocked(state, command.name) ?? adoptStorage(state, command);
    case "alias_storage":
      return aliasStorage(state, command);
    case "unprotect_storage":
      return unprotectStorage(state, command);
    case "restore_storage":
      return restoreStorage(state, command);
  }
}

/** After an accepted command: updates the records of changed services. */
export function reconcileStorage(command: Command, applied: ApplyResult): ApplyResult {
  if (applied.outcome.kind === "rejected") return applied;
  const keys = changedServices(command);
  return { ...applied, state: completeUpdates(withServiceStorage(applied.state, keys), keys) };
}

function changedServices(command: Command): readonly ServiceKey[] {
  if (command.kind === "put_services") return command.specs.map(serviceKeyOf);
  if (command.kind === "update_tasks") return Object.keys(command.basedOn) as ServiceKey[];
  return "service" in command ? [command.service] : [];
}

/**
 * Applies a task's claims atomically. If two tasks claim one slot on different nodes, the first
 * wins. A rejection's message is a clause for the task's status.
 */
function claimStorage(state: ClusterState, command: CommandOf<"claim_storage">): ApplyResult {
  const task = state.tasks.get(command.taskId);
  if (task?.desired !== "running")
    return rejected(state, "stale", "it was stopped in the meantime");
  const mounts = storageOfTask(state, task);
  let next = state;
  for (const claim of command.claims) {
    const mount = mounts.find(({ name }) => name === claim.name);
    if (mount === undefined) {
      return rejected(state, "stale", `it no longer mounts ${claim.name}`);
    }
    // Anonymous volumes are claimed after the start, so their claim states a fact.
    const problem =
      mount.kind === "image" ? undefined : locationProblem(next, mount, task.nodeId, claim.shareId);
    if (problem !== undefined) return rejected(state, "conflict", problem);
    next = withRecords(next, [[claim.name, applyClaim(next, task, mount, claim)]]);
  }
  return accepted(withServiceStorage(next, [task.service]));
}

/** The record after a valid claim. */
export function applyClaim(
  state: ClusterState,
  task: Task,
  mount: StorageMount,
  { name, hasData, ...details }: StorageClaim,
): StorageRecord {
  const { nodeId, service } = task;
  const spec = state.services.get(service)?.spec;
  const owner = spec && !isExternalVolume(spec, name) && { namespace: spec.namespace };
  const record = { kind: mount.kind, ...owner, locations: [], ...storageOf(state).get(name) };
  const slot = locationSlot(record, mount);
  const volume = locationVolume(mount);
  const before =
    findLocation(state, mount, nodeId) ??
    record.locations.find(
      (each) =>
        each.slot === slot &&
        each.volume === volume &&
        (each.nodeId === nodeId || mount.kind === "image"),
    );
  const others = before === undefined ? [] : currentUsers(state, before);
  const users = before?.users.includes(service) ? before.users : [...others, service];
  // A shared path keeps its node. Otherwise its users on two nodes would take turns claiming it.
  const staysElsewhere =
    mount.kind === "path" && before && before.nodeId !== nodeId && !before.lost;
  const nodeName = state.nodes.get(nodeId)?.name ?? nodeId;
  const database = recordDatabaseUse(state, task, name, before?.database);
  const location: StorageLocation = staysElsewhere
    ? { ...before, users, ...(database && { database }) }
    : {
        slot,
        ...(volume && { volume }),
        nodeId,
        nodeName,
        users,
        hasData: hasData || before?.hasData === true,
        ...details,
        ...(before?.backup && { backup: before.backup }),
        ...(database && { database }),
      };
  const locations =
    before === undefined
      ? [...record.locations, location]
      : record.locations.map((each) => (each === before ? location : each));
  return { ...record, locations };
}

function markStorage(state: ClusterState, command: CommandOf<"mark_storage">): ApplyResult {
  const { name, nodeId, isMissing, identities = [] } = command;
  const identityOf = (source: string) => {
    const found = identities.find((each) => each.source === source);
    return found && { identity: found.identity };
  };
  const record = storageOf(state).get(name);
  if (record === undefined || !state.nodes.has(nodeId)) return accepted(state);
  const locations = record.locations.map((location): StorageLocation => {
    if (location.nodeId !== nodeId || !location.hasData) return location;
    const { lost: _lost, replacement: _replacement, ...intact } = location;
    if (isMissing) return { ...location, lost: "missing" };
    const imageVolumes = intact.imageVolumes?.map((each) => ({
      ...identityOf(each.name),
      ...each,
    }));
    return {
      ...identityOf(intact.source ?? name),
      ...intact,
      ...(imageVolumes && { imageVolumes }),
    };
  });
  return accepted(withRecords(state, [[name, { ...record, locations }]]));
}

function recordBackup(state: ClusterState, command: CommandOf<"record_backup">): ApplyResult {
  const { name, nodeId, lineage, status } = command;
  const rule = findSharedRule(state, name);
  if (rule !== undefined && rule.shared?.status.lineage === lineage)
    return changeCoverage(state, {
      kind: "cover",
      rules: [{ ...rule, shared: { nodeId, status } }],
    });
  const record = storageOf(state).get(name);
  if (!record?.locations.some((each) => each.nodeId === nodeId && each.backup?.lineage === lineage))
    return rejected(
      state,
      "stale",
      `Volume ${name} was moved or reset in the meantime. Try again.`,
    );
  const locations = record.locations.map((each) =>
    each.nodeId === nodeId ? { ...each, backup: status } : each,
  );
  return accepted(withRecords(state, [[name, { ...record, locations }]]));
}

function resetStorage(
  state: ClusterState,
  { name, nodes }: CommandOf<"reset_storage">,
): ApplyResult {
  const record = storageOf(state).get(name) ?? newRecord(name);
  const locations = record.locations.filter(({ nodeId }) => !nodes.includes(nodeId));
  const reset = { ...nextGeneration(record), hasOutdatedCopies: true, locations } as const;
  return accepted(withRecords(stopUsers(state, name, nodes), [[name, reset]]));
}

function adoptStorage(state: ClusterState, command: CommandOf<"adopt_storage">): ApplyResult {
  const { name, nodeId, from, storageKind, namespace, isSingle, imageVolumes } = command;
  const node = state.nodes.get(nodeId);
  if (node === undefined)
    return rejected(state, "not_found", `Node ${nodeId} not found. See: skein node ls`);
  const record = storageOf(state).get(name) ?? {
    ...newRecord(name),
    ...(storageKind && { kind: storageKind }),
    ...(namespace && { namespace }),
  };
  const isMoved = (each: StorageLocation) =>
    each.nodeId === nodeId || (each.nodeId === from && each.slot !== perNodeSlot);
  if (from !== undefined && !record.locations.some((each) => each.nodeId === from)) {
    return rejected(state, "stale", `The location of ${name} has changed. Try again.`);
  }
  const volumes = imageVolumes && { imageVolumes };
  const locations = record.locations.map((each) =>
    isMoved(each) ? relocate({ ...each, ...volumes }, node) : each,
  );
  const other = locations.find((each) => each.nodeId !== nodeId && each.slot !== perNodeSlot);
  if ((isSingle || record.isSingle) && other !== undefined) {
    const message = `The cluster records ${describeData(name)} on ${other.nodeName}, not on ${node.name}. See: skein volume ls`;
    return rejected(state, "conflict", message);
  }
  let slot = 1;
  while (locations.some((each) => each.slot === slot)) slot += 1;
  if (isOnlyPerNode(state, name)) slot = perNodeSlot;
  const isNew = from === undefined && (slot === 1 || !record.locations.some(isMoved));
  if (isNew) locations.push(relocate({ slot, users: [], ...volumes }, node));
  const abandoned = from === undefined || from === nodeId ? [] : [from];
  const isConfirmation = record.locations.some(
    (each) => each.nodeId === from && each.nodeName === node.name,
  );
  const adopted: StorageRecord = {
    ...(isConfirmation ? record : nextGeneration(record)),
    ...(isSingle && { isSingle }),
    ...(command.isFromCompose && { isFromCompose: true }),
    ...(record.kind !== "path" && !isConfirmation && { hasOutdatedCopies: true }),
    locations,
  };
  return accepted(withRecords(stopUsers(state, name, abandoned), [[name, adopted]]));
}

/** Whether only global services mount the storage, so that no replica's slot could use a location. */
function isOnlyPerNode(state: ClusterState, name: string): boolean {
  const mounts = allStorageMounts(state).filter((mount) => mount.name === name);
  return mounts.length > 0 && mounts.every(({ slot, binding }) => slot === perNodeSlot && !binding);
}

function aliasStorage(state: ClusterState, command: CommandOf<"alias_storage">): ApplyResult {
  const { namespace, path, from, name } = command;
  const alias = { namespace, path };
  const isAlias = (each: typeof alias) => each.namespace === namespace && each.path === path;
  const records = storageOf(state);
  const [current] = records.entries().find(([, { aliases }]) => aliases?.some(isAlias)) ?? [];
  if (current === name) return accepted(state);
  if (current !== from || (name !== undefined && records.get(name)?.kind !== "path")) {
    return rejected(state, "stale", `The directory of ${path} has changed. Try again.`);
  }
  const changes = [...records]
    .filter(([key]) => key === from || key === name)
    .map(([key, { aliases: before = [], ...record }]) => {
      const aliases = key === name ? [...before, alias] : before.filter((each) => !isAlias(each));
      return [key, { ...record, ...(aliases.length > 0 && { aliases }) }] as const;
    });
  return accepted(withRecords(state, changes));
}

function restoreStorage(
  state: ClusterState,
  { records }: CommandOf<"restore_storage">,
): ApplyResult {
  // The data of a global service is awaited only by a member that can load it from a backup.
  const isAwaited = ({ slot, nodeId, backup }: StorageLocation) =>
    slot !== perNodeSlot || (state.nodes.has(nodeId) && backup?.success !== undefined);
  const restored = records.flatMap(({ name, protection, ...record }) => {
    const known = storageOf(state).get(name);
    if (known !== undefined && known.locations.length > 0) return [];
    const locations = record.locations
      .filter((location) => location.hasData && isAwaited(location))
      .map(
        (each): StorageLocation =>
          each.shareId === networkShareId ? each : { ...each, lost: "restored" },
      );
    return [[name, { ...record, ...(protection && { protection }), ...known, locations }] as const];
  });
  return accepted(withRecords(state, restored));
}

function newRecord(name: string): StorageRecord {
  return {
    kind: name.startsWith("/") ? "path" : name.includes("/") ? "image" : "volume",
    locations: [],
  };
}

function rejectIfLocked(state: ClusterState, name: string): ApplyResult | undefined {
  const lock = state.volumeLocks?.find(({ volumes }) => volumes.includes(name));
  if (lock === undefined) return undefined;
  const message = `Volume ${name} is being ${lock.purpose}. Try again when that has finished.`;
  return rejected(state, "conflict", message);
}

/** Stops the tasks that would keep writing to an abandoned copy. */
function stopUsers(state: ClusterState, name: string, nodes: readonly NodeId[]) {
  const tasks = editMap(state.tasks);
  for (const task of nodes.flatMap((node) => tasksOnNode(state, node))) {
    if (task.result !== undefined) continue;
    if (storageOfTask(state, task).some((mount) => mount.name === name)) {
      tasks.set(task.id, markStopped(task, state.index, recordStop({ code: "data_elsewhere" })));
    }
  }
  return { ...state, tasks: tasks.finish() };
}
