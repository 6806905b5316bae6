// Lists the data that has off-site backups, and says when a backup is overdue.

import { isFarAhead, type NodeId } from "../../../lib/index.ts";
import { nextDueMs, parseCron } from "../../spec/index.ts";
import type { BackupSpec } from "../../spec/storage/protection-spec.ts";
import { volumesWithSource } from "../claims/claims.ts";
import type { ClusterState } from "../cluster-state.ts";
import { protectedStorage } from "../volumes/declared-protection.ts";
import { recordNameOf } from "../volumes/engine-volumes.ts";
import { storageOf } from "../volumes/storage.ts";
import type { BackupStatus } from "./backup-status.ts";
import {
  type CoverageInputs,
  type DataCoverage,
  decideCoverage,
  describeCoverage,
  listCoverage,
  type VolumeBackup,
} from "./coverage.ts";
import { findSharedRule, sharedLocation, sharedVolumes } from "./shared-volumes.ts";

export type { VolumeBackup };

/** The time that a backup has for its upload and its retries. */
const graceMs = 3_600_000;
const cache = new WeakMap<ClusterState, readonly VolumeBackup[]>();

/** Whether the cluster's backup is on, and covers data. */
export function coversData({ clusterBackup }: ClusterState): boolean {
  return clusterBackup?.spec !== undefined && clusterBackup.data?.isOn === true;
}

/** Cheap enough for every change of the state. */
export function mayHaveBackups(state: ClusterState): boolean {
  const protections = protectedStorage(state).values();
  return coversData(state) || protections.some(({ backup }) => backup);
}

/** All application data of the cluster, with its backups or the reason why it has none. */
export function dataCoverage(state: ClusterState): readonly DataCoverage[] {
  const shared = [...sharedVolumes(state)].map((name) => describeShared(state, name));
  return [...listCoverage(coverageInputs(state)), ...shared];
}

function describeShared(state: ClusterState, name: string): DataCoverage {
  const inputs = coverageInputs(state);
  const kind = name.startsWith("/") ? "path" : "volume";
  const [volume] = volumesWithSource(state, name);
  const namespace = inputs.storage.get(name)?.namespace ?? volume?.record.claim?.namespace;
  const location = sharedLocation(state, name);
  if (location)
    return { ...describeCoverage(inputs, name, { kind, locations: [] }, location), namespace };
  const { gap = "shared" } = decideCoverage(inputs, name, "shared");
  return { name, volume: name, kind, namespace, location, gap };
}

function coverageInputs(state: ClusterState): CoverageInputs {
  return {
    storage: storageOf(state),
    settings: state.clusterBackup,
    protectionOf: (name) => protectedStorage(state).get(name),
  };
}

/** A volume's backup settings, whether or not it has data. */
export function backupSpecOf(state: ClusterState, volume: string): BackupSpec | undefined {
  const name = recordNameOf(state, volume);
  const withData = volumeBackups(state).find((backup) => backup.name === name);
  if (withData) return withData.spec;
  if (name.startsWith("/") || sharedVolumes(state).has(name)) return undefined;
  return decideCoverage(coverageInputs(state), name, undefined).spec;
}

/** The settings by record, also of volumes that have no data yet. */
export function backupSpecs(state: ClusterState): Readonly<Record<string, BackupSpec>> {
  const specs = new Map(volumeBackups(state).map(({ name, spec }) => [name, spec]));
  for (const name of [...storageOf(state).keys(), ...protectedStorage(state).keys()]) {
    const spec = specs.get(name) ?? backupSpecOf(state, name);
    if (spec) specs.set(name, spec);
  }
  return Object.fromEntries(specs);
}

/** Where to look for a volume's backups. The cluster's repository keeps those from before an opt-out. */
export function restoreSpecOf(state: ClusterState, volume: string): BackupSpec | undefined {
  const { spec, data } = state.clusterBackup ?? {};
  return backupSpecOf(state, volume) ?? (data && spec);
}

/** The data that is backed up, whether or not anything mounts it. */
export function volumeBackups(state: ClusterState): readonly VolumeBackup[] {
  if (!mayHaveBackups(state)) return [];
  return cache.getOrInsertComputed(state, () => {
    const shared = (state.clusterBackup?.data?.rules ?? [])
      .filter(({ name, isOff }) => !isOff && findSharedRule(state, name))
      .map(({ name }) => describeShared(state, name));
    const all = [...listCoverage(coverageInputs(state)), ...shared];
    return all.filter((data) => data.spec !== undefined);
  });
}

/** The secrets of the volumes that a node has, or restores under a lock. */
export function backupSecretsOn(state: ClusterState, node: NodeId): readonly string[] {
  const own = volumeBackups(state).filter(({ location }) => location.nodeId === node);
  const locked = (state.volumeLocks ?? [])
    .filter(({ nodes, purpose }) => nodes.includes(node) && purpose === "restored")
    .flatMap(({ volumes }) => volumes.flatMap((volume) => restoreSpecOf(state, volume) ?? []));
  const specs = [...own.map(({ spec }) => spec), ...locked, ...formerSpecsOn(state, node)];
  return specs.map(({ secret }) => secret);
}

/** Data that has left the cluster's backup can still be restored from it. */
function formerSpecsOn(state: ClusterState, node: NodeId): readonly BackupSpec[] {
  const { spec, data } = state.clusterBackup ?? {};
  if (spec === undefined || data === undefined) return [];
  const hasBackups = storageOf(state)
    .values()
    .flatMap(({ locations }) => locations)
    .some(({ nodeId, backup }) => nodeId === node && backup?.repository === spec.repository);
  return hasBackups ? [spec] : [];
}

export type BackupSchedule = Pick<BackupSpec, "cron" | "timezone">;

/** The first time after `afterMs` at which a backup is due, if any. */
export function nextBackupMs(
  { cron, timezone }: BackupSchedule,
  afterMs: number,
): number | undefined {
  const parsed = parseCron(cron);
  return parsed.kind === "valid" ? nextDueMs(parsed.cron, timezone, afterMs) : undefined;
}

/** Whether a restore or an import has replaced the data since its last backup. */
export function isOutdated(status: BackupStatus | undefined): boolean {
  return status?.success !== undefined && status.sinceMs > status.success.atMs;
}

/** Whether the last backup is dated in the future. */
export function isDatedAhead(
  status: Pick<BackupStatus, "success"> | undefined,
  nowMs: number,
): boolean {
  return status?.success !== undefined && isFarAhead(status.success.atMs, nowMs);
}

/**
 * Whether a backup was due more than an hour ago, and none has succeeded since. One that is dated in
 * the future says nothing about that, and would hide a schedule that has stopped.
 */
export function isOverdue(
  schedule: BackupSchedule,
  status: Pick<BackupStatus, "sinceMs" | "success"> | undefined,
  nowMs: number,
): boolean {
  if (status === undefined) return false;
  if (isDatedAhead(status, nowMs)) return true;
  const dueMs = nextBackupMs(schedule, status.success?.atMs ?? status.sinceMs);
  return dueMs !== undefined && nowMs > dueMs + graceMs;
}
