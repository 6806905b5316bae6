// Gives a data directory a new identity and membership, and keeps the data that belongs to its host.

import { existsSync, readdirSync, renameSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { createDirectorySync, syncDirectory } from "../../lib/io/atomic-file.ts";
import { systemClock as clock, systemRandom as random } from "../../lib/io/system.ts";
import { clusterKeyFileName } from "../../transport/io/pki/cluster-key.ts";
import { credentialsFileName, loadCredentials } from "../../transport/io/pki/credentials.ts";
import {
  type Identity,
  identityFileName,
  loadOrCreateIdentity,
} from "../../transport/io/pki/identity.ts";
import { logMarkerName } from "../consensus/lost-log-guard.ts";
import { resolveNodePaths } from "../paths.ts";
import type { Settings } from "../settings.ts";
import { addressFileName } from "./duplicate-guard.ts";
import { enterAsNewMember } from "./enter-cluster.ts";
import { removedMarkerName } from "./removal.ts";
import { generationsFileName, openGenerationFile } from "./stale-disk/generation-file.ts";
import { type FormerIdentity, noGenerations } from "./stale-disk/generation-store.ts";
import { isMarkedStale, staleMarkerName } from "./stale-disk/stale-marker.ts";

/** Holds the new membership's files. The join has succeeded once it has credentials. */
const stagingName = "skein-rejoin";
/** The same directory, after the former membership's files have made room. */
const readyName = "skein-rejoin-ready";
/** Has a directory with the files of each former membership. */
const archiveName = "skein-former-members";

const maxFormerIdentities = 8;

/** The credentials are last, because they tell an interrupted rejoin which cluster it has left. */
const keyFileNames = [identityFileName, clusterKeyFileName, "value-keys.json", credentialsFileName];

/** Everything else stays: pools, synced files, images, logs, the firewall and the version. */
function listMemberFiles(dataDirectory: string): readonly string[] {
  const paths = resolveNodePaths(dataDirectory);
  const named = [
    paths.log,
    paths.events,
    paths.audit,
    paths.queuedChanges,
    paths.quorumOutage,
    paths.hookCounters,
    paths.oomKillCounters,
    paths.suspendedRuns,
    paths.clusterSettings,
  ];
  const markers = [logMarkerName, removedMarkerName, staleMarkerName];
  const others = [addressFileName, generationsFileName, "incarnation", "pod-api.json"];
  return [...named.map((path) => basename(path)), ...markers, ...others];
}

/** Undefined if the directory has no identity, or a damaged one. */
export async function loadFormerIdentity(dataDirectory: string): Promise<Identity | undefined> {
  if (!existsSync(join(dataDirectory, identityFileName))) return undefined;
  return await loadOrCreateIdentity(dataDirectory).catch(() => undefined);
}

/** Undefined if the directory has no credentials, or damaged ones. */
export function loadFormerClusterId(dataDirectory: string): string | undefined {
  try {
    return loadCredentials(dataDirectory)?.clusterId;
  } catch {
    return undefined;
  }
}

/**
 * Joins a cluster, or creates one, under a new identity. The present membership stays untouched
 * until {@link finishRejoin}, so a refused join changes nothing. No daemon may use the directory.
 * @throws NetworkError, SettingsError
 */
export async function prepareRejoin(
  settings: Settings,
  options: {
    readonly signal: AbortSignal;
    readonly mayRemoveFormer?: boolean;
    readonly onRetry?: (message: string) => void;
  },
): Promise<void> {
  const { dataDirectory } = settings;
  const staging = join(dataDirectory, stagingName);
  createDirectorySync(staging);
  // A retry keeps this identity, in case the cluster admitted it and only the response was lost.
  const identity = await loadOrCreateIdentity(staging);
  const formerIdentity = await loadFormerIdentity(dataDirectory);
  const former = listFormerIdentities(dataDirectory, formerIdentity);
  await openGenerationFile(staging).save({ ...noGenerations, former });
  await enterAsNewMember(staging, {
    onRetry: () => undefined,
    ...options,
    settings,
    identity,
    formerIdentity,
    clock,
    random,
  });
}

/** The new identity uses these to find out whether the volumes on this disk are current. */
function listFormerIdentities(
  dataDirectory: string,
  identity: Identity | undefined,
): readonly FormerIdentity[] {
  let stored = noGenerations;
  try {
    stored = openGenerationFile(dataDirectory).load();
  } catch {
    // A damaged history counts as empty, and so as older than any that a peer knows.
  }
  if (identity === undefined) return stored.former;
  const isStale = isMarkedStale(dataDirectory);
  const latest = { nodeId: identity.nodeId, history: stored.own, isStale };
  return [...stored.former, latest].slice(-maxFormerIdentities);
}

/** Whether a rejoin was interrupted after the cluster had admitted the new identity. */
export function isRejoinPending(dataDirectory: string): boolean {
  return (
    existsSync(join(dataDirectory, stagingName, credentialsFileName)) ||
    existsSync(join(dataDirectory, readyName))
  );
}

/**
 * Replaces the former membership's files with the prepared ones, if there are any. Every step can
 * be repeated, and a starting daemon calls this too, so a crash leaves no mixture of the two.
 */
export async function finishRejoin(dataDirectory: string): Promise<void> {
  const staging = join(dataDirectory, stagingName);
  const ready = join(dataDirectory, readyName);
  if (existsSync(join(staging, credentialsFileName))) {
    const isSameCluster = loadFormerClusterId(dataDirectory) === loadFormerClusterId(staging);
    await archiveMemberFiles(dataDirectory, { keepsKeys: !isSameCluster });
    renameSync(staging, ready);
    await syncDirectory(dataDirectory);
  }
  if (!existsSync(ready)) return;
  for (const name of readdirSync(ready)) renameSync(join(ready, name), join(dataDirectory, name));
  await syncDirectory(dataDirectory);
  rmSync(ready, { recursive: true });
}

/**
 * The keys of another cluster are kept, since this node may have been its last one. Those of the
 * same cluster are deleted: in a clone, they are the keys of a running member.
 */
async function archiveMemberFiles(
  dataDirectory: string,
  { keepsKeys }: { readonly keepsKeys: boolean },
): Promise<void> {
  const time = new Date(clock.now()).toISOString().replaceAll(":", "-");
  const archive = join(dataDirectory, archiveName, time);
  createDirectorySync(archive);
  for (const name of [...listMemberFiles(dataDirectory), ...keyFileNames]) {
    const path = join(dataDirectory, name);
    if (!existsSync(path)) continue;
    if (keyFileNames.includes(name) && !keepsKeys) rmSync(path);
    else renameSync(path, join(archive, name));
  }
  await syncDirectory(archive);
  await syncDirectory(dataDirectory);
}
