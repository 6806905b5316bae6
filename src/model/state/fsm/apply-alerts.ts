// Stores open alerts, and tells a removal by a user from one by a time to live.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { type ExpiredJob, maxAlertRecords, maxExpiredJobs } from "../alert-record.ts";
import { type ApplyResult, accepted, type CommandOf } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { Command } from "./command.ts";

export function recordAlerts(
  { alerts = [], ...state }: ClusterState,
  { put, remove }: Omit<CommandOf<"record_alerts">, "kind">,
): ApplyResult {
  const records = new Map(alerts.map((record) => [record.id, record]));
  for (const id of remove) records.delete(id);
  for (const record of put) records.set(record.id, record);
  if (records.size === 0) return accepted(state);
  return accepted({ ...state, alerts: [...records.values()].slice(0, maxAlertRecords) });
}

/** Applies the effects that any accepted command has on alerts. */
export function reconcileAlerts(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const { outcome } = applied;
  if (outcome.kind === "rejected") return applied;
  const state = forgetRemovedServices(before, applied.state);
  return { outcome, state: trackExpiredJobs(before, command, state) };
}

/** A service that is created again must not inherit the alerts of its predecessor. */
function forgetRemovedServices(before: ClusterState, state: ClusterState): ClusterState {
  if (state.alerts === undefined || before.services === state.services) return state;
  const orphans = state.alerts.filter(({ object }) => {
    const key = object.slice("service/".length) as ServiceKey;
    return object.startsWith("service/") && before.services.has(key) && !state.services.has(key);
  });
  if (orphans.length === 0) return state;
  return recordAlerts(state, { put: [], remove: orphans.map(({ id }) => id) }).state;
}

function trackExpiredJobs(
  before: ClusterState,
  command: Command,
  state: ClusterState,
): ClusterState {
  const known = state.expiredJobs ?? [];
  const kept = known.filter(({ key }) => !state.services.has(key) && !removesJob(command, key));
  const added = command.kind === "update_tasks" ? listFailedJobs(before, command.remove ?? []) : [];
  if (added.length === 0 && kept.length === known.length) return state;
  const { expiredJobs: _known, ...rest } = state;
  const expiredJobs = [...kept, ...added].slice(-maxExpiredJobs);
  return expiredJobs.length === 0 ? rest : { ...rest, expiredJobs };
}

function listFailedJobs(state: ClusterState, keys: readonly ServiceKey[]): readonly ExpiredJob[] {
  return keys.flatMap((key) => {
    const service = state.services.get(key);
    const run = service?.runs?.at(-1);
    // The client of a one-off command gets the result directly.
    return run?.state === "failed" && !service?.spec.removedAtEnd ? { key, run } : [];
  });
}

function removesJob(command: Command, key: ServiceKey): boolean {
  const { namespace } = splitServiceKey(key);
  switch (command.kind) {
    case "remove_services":
      return command.services.includes(key);
    case "remove_namespace":
      return command.namespace === namespace;
    case "delete_object":
      return command.object.kind === "Namespace" && command.object.name === namespace;
    default:
      return false;
  }
}
