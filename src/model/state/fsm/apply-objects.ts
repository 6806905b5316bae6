// Applies the commands that store and delete API objects, and keeps objects in step with their
// services.

import { diffMaps } from "../../../lib/persistent-map.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { fingerprintObject } from "../automation/source-fingerprints.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { withObject, withoutObject, withSameVersion } from "../objects/edit-objects.ts";
import { rulesOf } from "../objects/rules-by-type.ts";
import {
  describeObject,
  findNamespaceObject,
  findObject,
  hasRecord,
  type StoredObject,
} from "../objects/stored-object.ts";
import { canHaveClasses, withClassNames } from "../routes/route-classes.ts";
import { sameValue } from "../same-value.ts";
import { desiredReplicas } from "../scaling.ts";
import { putServices } from "./apply-services.ts";
import type { Command } from "./command.ts";
import { collectGarbage, deleteInForeground, markDeleted } from "./delete-objects.ts";

/** The command as far as it concerns services: storing a workload submits its service. */
export function toServiceCommand(command: Command): Command {
  if (command.kind !== "put_object" || command.spec === undefined) return command;
  return { kind: "put_services", specs: [command.spec], nowMs: command.nowMs };
}

export function putObject(state: ClusterState, command: CommandOf<"put_object">): ApplyResult {
  const { record, spec, nowMs } = command;
  const previous = findObject(state, command.object);
  const refusal = checkVersion(state, command) ?? checkNamespaceOpen(state, command);
  if (refusal !== undefined) return refusal;
  if (previous?.awaitedService) {
    const message = `Cannot change ${describeObject(previous)}: it is being deleted. Wait until its pods have exited.`;
    return rejected(state, "conflict", message);
  }
  const object: StoredObject = {
    ...command.object,
    version: state.index,
    createdAtMs: previous?.createdAtMs ?? nowMs,
    ...(previous?.deletedAtMs !== undefined && { deletedAtMs: previous.deletedAtMs }),
    // They stay until the next inspection, or each write would end their alert.
    ...(previous?.problems && { problems: previous.problems }),
    ...(command.isRenewal && previous && { beforeRenewals: describeLastEdit(previous) }),
    ...(record && { record }),
    ...(spec && { service: serviceKeyOf(spec) }),
  };
  let result = accepted(withObject(state, object));
  if (spec)
    result = putServices(result.state, { kind: "put_services", specs: [spec], nowMs }, object);
  if (record && hasRecord(object, record.type) && result.outcome.kind === "accepted") {
    const replaced = hasRecord(previous, record.type) ? previous : undefined;
    result = rulesOf(record).onPut?.(result.state, object, replaced) ?? result;
  }
  return result.outcome.kind === "accepted" ? result : { ...result, state };
}

function describeLastEdit(object: StoredObject) {
  return (
    object.beforeRenewals ?? { version: object.version, fingerprint: fingerprintObject(object) }
  );
}

export function deleteObject(
  state: ClusterState,
  command: CommandOf<"delete_object">,
): ApplyResult {
  const { object, tombstone, nowMs } = command;
  const refusal = checkVersion(state, command);
  if (refusal !== undefined) return refusal;
  if (tombstone !== undefined) return accepted(deleteInForeground(state, object, tombstone, nowMs));
  if (findObject(state, object)?.awaitedService) return accepted(withoutObject(state, object));
  return accepted(markDeleted(state, object, nowMs));
}

export function recordInspections(
  state: ClusterState,
  { inspections }: CommandOf<"record_inspections">,
): ApplyResult {
  let next = state;
  for (const { object: name, basedOn, problems, classes } of inspections) {
    const stored = findObject(next, name);
    if (stored?.version !== basedOn) continue;
    const { problems: _outdated, ...object } = stored;
    const record =
      classes && canHaveClasses(stored.record) && withClassNames(stored.record, classes);
    next = withSameVersion(next, {
      ...object,
      ...(record && { record }),
      ...(problems.length > 0 && { problems }),
    });
  }
  return accepted(next);
}

function checkVersion(
  state: ClusterState,
  { object, basedOn }: CommandOf<"put_object" | "delete_object">,
) {
  if ((findObject(state, object)?.version ?? 0) === basedOn) return undefined;
  return rejected(state, "stale", `${describeObject(object)} was changed concurrently. Try again.`);
}

function checkNamespaceOpen(state: ClusterState, { object, basedOn }: CommandOf<"put_object">) {
  if (basedOn > 0 || findNamespaceObject(state, object.namespace)?.deletedAtMs === undefined)
    return undefined;
  const message = `Cannot create ${describeObject(object)}: its namespace is being deleted. Wait until it is gone, and create it again.`;
  return rejected(state, "forbidden", message);
}

/**
 * Runs after every command. Scaling or rolling back a service counts as a change to its object,
 * and removing the service deletes the object.
 */
export function reconcileObjects(before: ClusterState, applied: ApplyResult): ApplyResult {
  let { state } = applied;
  if (applied.outcome.kind === "rejected" || state.objects === undefined) return applied;
  for (const { before: old, after } of diffMaps(before.services, state.services)) {
    if (old?.spec.owner === undefined) continue;
    const object = findObject(state, { ...old.spec.owner, namespace: old.spec.namespace });
    if (object === undefined || object.version === state.index) continue;
    if (after === undefined)
      state = withObject(state, { ...object, hasFinalizers: false, deletedAtMs: old.updatedAtMs });
    else if (!sameValue(old.spec, after.spec) || desiredReplicas(old) !== desiredReplicas(after))
      state = withObject(state, { ...object, generation: object.generation + 1 });
  }
  return { ...applied, state: collectGarbage(state) };
}
