// Applies changes to the off-site backup of the cluster's state.

import { type ApplyResult, accepted, rejected } from "../apply-result.ts";
import {
  type ClusterBackup,
  type ClusterBackupCommand,
  maxDataRules,
  pausedMessage,
} from "../backups/cluster-backup.ts";
import { volumeBackups } from "../backups/volume-backups.ts";
import type { ClusterState } from "../cluster-state.ts";
import { findValueVersion } from "../secrets/stored-values.ts";

type Change<Kind> = Extract<ClusterBackupCommand["change"], { readonly kind: Kind }>;

export function updateClusterBackup(
  state: ClusterState,
  { change }: ClusterBackupCommand,
): ApplyResult {
  const current = state.clusterBackup ?? {};
  const { isPaused, isRehearsal: _rehearsal, ...resumed } = current;
  switch (change.kind) {
    case "configure":
      return configureWithData(state, change);
    case "cover":
      return changeCoverage(state, change);
    case "request":
      if (current.spec === undefined)
        return rejected(
          state,
          "conflict",
          "The cluster's state has no off-site backup. Turn it on: skein backup --to URL --secret NAME",
        );
      if (isPaused) return rejected(state, "conflict", pausedMessage);
      return store(state, { ...current, requestedIndex: state.index });
    case "record":
      if (
        change.status.repository !== current.spec?.repository ||
        change.status.index < (current.status?.index ?? 0)
      )
        return rejected(state, "stale", "The backup's settings have changed. Try again.");
      return store(state, { ...current, status: change.status });
    case "restore":
      return beginRestore(state, change);
    case "resume":
      return store(state, { ...resumed, requestedIndex: state.index });
  }
}

/** Applies all parts of the change, or none. */
function configureWithData(state: ClusterState, change: Change<"configure">): ApplyResult {
  const { data: _data, ...withoutData } = state.clusterBackup ?? {};
  const base = change.resetsData ? { ...state, clusterBackup: withoutData } : state;
  const covered = change.data
    ? changeCoverage(base, { kind: "cover", ...change.data })
    : accepted(base);
  const result = covered.outcome.kind === "rejected" ? covered : configure(covered.state, change);
  return result.outcome.kind === "rejected" ? { ...result, state } : result;
}

function configure(state: ClusterState, { spec }: Change<"configure">): ApplyResult {
  const { spec: _spec, status, ...rest } = state.clusterBackup ?? {};
  if (spec === undefined) {
    if (status?.success === undefined) return store(state, rest);
    const { id, atMs } = status.success;
    return store(state, { ...rest, lastBeforeOff: { repository: status.repository, id, atMs } });
  }
  if (findValueVersion(state, { kind: "secret", name: spec.secret }) === undefined)
    return rejected(
      state,
      "not_found",
      `The secret ${spec.secret} does not exist. Create it: skein secret set NAME FILE`,
    );
  const kept = status?.repository === spec.repository && { status };
  return store(state, { ...rest, ...kept, spec, requestedIndex: state.index });
}

export function changeCoverage(state: ClusterState, change: Change<"cover">): ApplyResult {
  const before = state.clusterBackup?.data ?? { rules: [] };
  const byName = new Map(before.rules.map((rule) => [rule.name, rule]));
  for (const rule of change.rules ?? []) {
    const shared = byName.get(rule.name)?.shared;
    byName.set(rule.name, { ...(shared && { shared }), ...rule });
  }
  const rules = [...byName.values()];
  if (rules.length > maxDataRules)
    return rejected(
      state,
      "invalid",
      `At most ${maxDataRules} names can be included or excluded. Set \`x-backup\` on the volumes instead.`,
    );
  const data = { ...before, ...(change.isOn !== undefined && { isOn: change.isOn }), rules };
  return store(state, { ...state.clusterBackup, data });
}

function beginRestore(state: ClusterState, { from, spec }: Change<"restore">): ApplyResult {
  const current = state.clusterBackup ?? {};
  if (current.restoredFrom?.id === from.id) return accepted(state);
  if (current.restoredFrom || current.spec || volumeBackups(state).length > 0)
    return rejected(
      state,
      "conflict",
      "This cluster has off-site backups of its own, or was restored from another backup. Restore into a new cluster, or restore one namespace with -n.",
    );
  return store(state, { isRehearsal: true, spec, restoredFrom: from, isPaused: true });
}

function store(state: ClusterState, clusterBackup: ClusterBackup): ApplyResult {
  return accepted({ ...state, clusterBackup });
}
