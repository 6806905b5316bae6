// Records the progress of restores, and keeps their services stopped whoever tries to start them.

import { type ServiceKey, splitServiceKey } from "../../../lib/index.ts";
import { isHalted, runsOncePerRevision } from "../../spec/service-queries.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { locationsOfData } from "../backups/data-locations.ts";
import type { Restore } from "../backups/restore-record.ts";
import {
  describeUnfinishedRestore,
  findRestoreOfService,
  hasBegun,
  listBegunRestores,
  listHeldServices,
} from "../backups/restores.ts";
import type { ClusterState } from "../cluster-state.ts";
import { isMigration } from "../migrations.ts";
import { isReturnDue, listUnsettled } from "../restore-points/progress.ts";
import { deleteRun, suspendSchedule, triggerJob } from "./apply-jobs.ts";
import { beginReplacing, endReplacing, findUnavailableData } from "./apply-replaced-data.ts";
import { recordReturn, withoutEffectOnData } from "./apply-restore-points.ts";
import { controlService } from "./apply-service-control.ts";
import type { Command } from "./command.ts";

const maxRestores = 100;
const takenOver = "Another command has taken over this restore.";

export function recordRestore(
  state: ClusterState,
  command: CommandOf<"record_restore">,
): ApplyResult {
  const before = state.restores?.find(({ id }) => id === command.restore.id);
  if (isStale(before, command.restore)) return rejected(state, "stale", takenOver);
  if (command.isTakeover && before && hasBegun(before))
    return takeOver(state, before, command.restore);
  return advance(state, before, command);
}

/** Of two commands that have read the same record, only the first gets it. */
function takeOver(state: ClusterState, before: Restore, { attempt, author }: Restore): ApplyResult {
  if (attempt === before.attempt) return rejected(state, "stale", takenOver);
  const restore = { ...before, attempt, ...(author && { author }) };
  const restores = state.restores?.map((other) => (other === before ? restore : other)) ?? [];
  return accepted(withRestores(state, restores));
}

function advance(
  state: ClusterState,
  before: Restore | undefined,
  { restore: proposed, hasEnded, nowMs }: CommandOf<"record_restore">,
): ApplyResult {
  const { restores = [] } = state;
  const begins = before !== undefined && !hasBegun(before) && hasBegun(proposed);
  const unavailable = begins ? findUnavailableData(state, proposed) : undefined;
  if (unavailable !== undefined)
    return rejected(state, "conflict", `That data of ${unavailable} is no longer kept.`);
  if (begins && proposed.isAutomatic && !losesNothing(state, proposed))
    return rejected(state, "conflict", "The data may have new writes, so it stays as it is.");
  const begunAtMs = begins ? nowMs : before?.begunAtMs;
  const restore = {
    ...withStops(state, before, proposed),
    ...(begunAtMs !== undefined && { begunAtMs }),
  };
  const others = restores.filter((other) => other !== before);
  const isWithdrawal = before !== undefined && !hasBegun(restore);
  const rival = isWithdrawal ? undefined : others.find((other) => excludes(other, restore));
  if (rival !== undefined) return rejected(state, "conflict", describeUnfinishedRestore(rival));
  if (others.length >= maxRestores)
    return rejected(state, "conflict", `${maxRestores} restores are unfinished. End one first.`);
  const held = hasEnded ? [] : listHeldServices(restore).map(({ key }) => key);
  let next = withRestores(state, hasEnded ? others : [...others, restore]);
  for (const key of held) next = withoutActiveRuns(setHalted(next, key, true, nowMs), key, nowMs);
  for (const { key, staysStopped } of before ? listHeldServices(before) : []) {
    // A database that was stopped has to start, or nothing shows that the restore has worked.
    const isChecked = !hasEnded && findRestoreOfService(next, key) !== undefined;
    if (!held.includes(key) && (isChecked || !staysStopped))
      next = setHalted(next, key, false, nowMs);
  }
  if (!hasBegun(restore)) return accepted(next);
  if (begins) next = beginReplacing(next, restore);
  if (!hasEnded) return accepted(next);
  next = restore.isReverted
    ? repeatLostMigrations(withoutEffectOnData(next, restore), restore, nowMs)
    : recordReturn(next, restore);
  return accepted(endReplacing(next, restore, nowMs));
}

function losesNothing(state: ClusterState, { data }: Restore): boolean {
  const due = listUnsettled(state).filter(isReturnDue);
  return due.some((release) => data.every(({ point }) => point === release.data.id));
}

/** A migration that was pending when the services stopped has run only on the abandoned data. */
function repeatLostMigrations(state: ClusterState, restore: Restore, nowMs: number): ClusterState {
  const { databases, begunAtMs = Infinity } = restore;
  const namespaces = new Set(databases.map(({ key }) => splitServiceKey(key).namespace));
  let next = state;
  for (const [service, { spec, revision, runs = [] }] of state.services) {
    if (!namespaces.has(spec.namespace) || !isMigration(spec, state)) continue;
    const first = runs.find((run) => run.revision === revision && run.state === "succeeded");
    if ((first?.endedAtMs ?? 0) > begunAtMs)
      next = triggerJob(next, { kind: "trigger_job", service, nowMs }).state;
  }
  return next;
}

/** Whether the record has been taken over, has begun or has ended since the proposer read it. */
function isStale(before: Restore | undefined, proposed: Restore): boolean {
  if (before === undefined) return hasBegun(proposed);
  if (before.attempt > proposed.attempt) return true;
  // A second dump would be of the new files, and take the place of the first.
  const isPastDump = hasBegun(before) && before.phase !== "dumping";
  if (proposed.phase === "dumping" && isPastDump && before.attempt === proposed.attempt)
    return true;
  return hasBegun(before) && !hasBegun(proposed);
}

/** Marks the services that someone else has stopped, which may have changed since the proposal. */
function withStops(state: ClusterState, before: Restore | undefined, proposed: Restore): Restore {
  const known = before && hasBegun(before) ? [...before.clients, ...before.databases] : [];
  const mark = ({ staysStopped: _proposed, ...service }: Restore["databases"][number]) => {
    const earlier = known.find(({ key }) => key === service.key);
    const spec = state.services.get(service.key)?.spec;
    const staysStopped = earlier ? earlier.staysStopped : spec !== undefined && isHalted(spec);
    return { ...service, ...(staysStopped && { staysStopped }) };
  };
  const { clients, databases } = proposed;
  return { ...proposed, clients: clients.map(mark), databases: databases.map(mark) };
}

/**
 * A request or a deploy that would start a held service is refused, and so is a new version of the
 * database. Whatever else starts one, such as a Kubernetes object, takes effect when the restore ends.
 */
export function reconcileRestores(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  const { restores } = applied.state;
  if (isLateDeploy(before, command))
    return rejected({ ...before, index: applied.state.index }, "stale", takenOver);
  if (restores === undefined || applied.outcome.kind === "rejected") return applied;
  const refusing = listBegunRestores(applied.state).find((restore) =>
    isRefused(restore, command, before, applied.state),
  );
  if (refusing !== undefined) {
    const unchanged = { ...before, index: applied.state.index };
    return rejected(unchanged, "conflict", describeUnfinishedRestore(refusing));
  }
  let { state } = applied;
  const updated = restores.map((restore) => withStopOf(command, restore));
  if (updated.some((restore) => !restores.includes(restore))) state = withRestores(state, updated);
  for (const { key } of restores.flatMap(listHeldServices))
    state = setHalted(state, key, true, state.services.get(key)?.updatedAtMs ?? 0);
  for (const restore of updated) {
    // Nothing is left to restore or to return to, and the record would refuse the next deploy.
    const isDeleted = hasLocation(before, restore) && !hasLocation(state, restore);
    if (isDeleted) state = endRestore(state, restore);
  }
  return { ...applied, state };
}

/** The deploy of an upgrade that has ended would stop the database, and give it the wrong image. */
function isLateDeploy({ restores = [] }: ClusterState, command: Command): boolean {
  if (command.kind !== "put_services") return false;
  const { restore, source } = command.release ?? {};
  if (restore === undefined || source !== undefined) return false;
  return command.specs.some(isHalted) && !restores.some(({ id }) => id === restore);
}

function hasLocation(state: ClusterState, { data }: Restore): boolean {
  return data.some(({ volume }) => locationsOfData(state, volume).length > 0);
}

function endRestore(state: ClusterState, restore: Restore): ClusterState {
  let next = withRestores(state, state.restores?.filter(({ id }) => id !== restore.id) ?? []);
  for (const { key, staysStopped } of listHeldServices(restore))
    if (!staysStopped) next = setHalted(next, key, false, next.services.get(key)?.updatedAtMs ?? 0);
  return next;
}

/** A client that someone stops during the restore is not started at its end. */
function withStopOf(command: Command, restore: Restore): Restore {
  const isStop =
    (command.kind === "steer_service" && command.action === "stop") ||
    (command.kind === "suspend_schedule" && command.isSuspended);
  if (!isStop) return restore;
  const clients = restore.clients.map((client) =>
    client.key === command.service ? { ...client, staysStopped: true as const } : client,
  );
  return { ...restore, clients };
}

function isRefused(restore: Restore, command: Command, before: ClusterState, after: ClusterState) {
  if (command.kind === "put_services") {
    const updatesDatabase = restore.databases.some(({ key }) => {
      const revision = before.services.get(key)?.revision;
      return revision !== undefined && revision < (after.services.get(key)?.revision ?? 0);
    });
    const startsHeld = listHeldServices(restore).some(({ key }) => {
      const spec = after.services.get(key)?.spec;
      if (command.rerun?.includes(key)) return true;
      return spec !== undefined && !runsOncePerRevision(spec) && !isHalted(spec);
    });
    const isOwn = command.release?.restore === restore.id && restore.phase === "replacing";
    return (updatesDatabase && !isOwn) || (startsHeld && !command.onlyNew);
  }
  const isStart =
    (command.kind === "steer_service" && command.action === "start") ||
    (command.kind === "suspend_schedule" && !command.isSuspended) ||
    command.kind === "trigger_job";
  return isStart && listHeldServices(restore).some(({ key }) => key === command.service);
}

/** A record has its volumes to itself, and its services too once it has begun. */
function excludes(other: Restore, restore: Restore): boolean {
  const volumesOf = ({ data }: Restore) => new Set(data.map(({ volume }) => volume));
  const servicesOf = ({ databases, clients }: Restore) =>
    new Set([...databases, ...clients].map(({ key }) => key));
  if (!volumesOf(other).isDisjointFrom(volumesOf(restore))) return true;
  return hasBegun(other) && !servicesOf(other).isDisjointFrom(servicesOf(restore));
}

/** Leaves a service alone if it is gone, or has become a job without a schedule. */
function setHalted(state: ClusterState, service: ServiceKey, shouldHalt: boolean, nowMs: number) {
  const spec = state.services.get(service)?.spec;
  if (spec === undefined || isHalted(spec) === shouldHalt) return state;
  const common = { service, nowMs };
  if (spec.schedule)
    return suspendSchedule(state, { kind: "suspend_schedule", isSuspended: shouldHalt, ...common })
      .state;
  const action = shouldHalt ? "stop" : "start";
  return controlService(state, { kind: "steer_service", action, ...common }).state;
}

function withoutActiveRuns(state: ClusterState, service: ServiceKey, nowMs: number): ClusterState {
  let next = state;
  for (const run of state.services.get(service)?.runs ?? []) {
    if (run.state !== "active") continue;
    next = deleteRun(next, { kind: "delete_run", service, run: run.number, nowMs }).state;
  }
  return next;
}

function withRestores(
  { restores: _before, ...state }: ClusterState,
  restores: readonly Restore[],
): ClusterState {
  return restores.length === 0 ? state : { ...state, restores };
}
