// Lists the API objects for a backup, and builds the commands that restore them.

import type { ServiceSpec } from "../../spec/index.ts";
import type { CommandOf } from "../apply-result.ts";
import { isProvisional, oldestFirst } from "../claims/claims.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { isAddressFree } from "../fsm/apply-addresses.ts";
import { withFormerRoutes } from "../network/legacy-former-routes.ts";
import { withoutRestoreStop } from "../releases/saved-specs.ts";
import { pinClasses } from "../routes/route-classes.ts";
import { desiredReplicas } from "../scaling.ts";
import type { SavedObject } from "./object-commands.ts";
import { hasRecord, type StoredObject } from "./stored-object.ts";

/**
 * A claim must find its volume, and a workload its claims, or they would get new ones. Quotas come
 * last, because what exists may exceed them. A gateway restricts the routes that follow it.
 */
const restoreOrder = [
  "namespace",
  "gateway",
  "storage-class",
  "volume",
  "other",
  "workload",
  "quota",
];

function rankOf({ record, service }: StoredObject): number {
  const rank = restoreOrder.indexOf(service ? "workload" : (record?.type ?? ""));
  return rank < 0 ? restoreOrder.indexOf("other") : rank;
}

/** Returns the objects in the order in which they must be restored. */
export function exportObjects(state: ClusterState): SavedObject[] {
  return [...(state.objects?.values() ?? [])]
    .filter((each) => belongsInBackup(state, each))
    .sort((a, b) => rankOf(a) - rankOf(b) || oldestFirst(a, b))
    .map(
      ({
        version: _version,
        beforeRenewals: _beforeRenewals,
        deletedAtMs: _deleted,
        problems: _problems,
        createdAtMs,
        record,
        service: key,
        ...object
      }) => {
        const service = key && state.services.get(key);
        const spec = service && withoutRestoreStop(state, currentSpec(service));
        return {
          object,
          createdAtMs,
          ...(record && { record: pinClasses(state, record) }),
          ...(spec && { spec: withFormerRoutes(state, spec) }),
        };
      },
    );
}

function belongsInBackup(state: ClusterState, object: StoredObject): boolean {
  if (hasRecord(object, "volume")) return object.body !== "" || !isProvisional(state, object);
  // Storage that is being deleted is still in use.
  if (object.deletedAtMs !== undefined) return hasRecord(object, "claim");
  // A finished job, such as a migration, must not run again.
  const service = object.service && state.services.get(object.service);
  const last = service?.runs?.at(-1)?.state;
  return service?.spec.schedule !== undefined || (last !== "succeeded" && last !== "failed");
}

/** The spec with the replica count that an autoscaler has chosen. */
export function currentSpec(service: Service): ServiceSpec {
  const { spec } = service;
  if (spec.mode.kind !== "replicated") return spec;
  return {
    ...spec,
    mode: { ...spec.mode, replicas: desiredReplicas(service) || spec.mode.replicas },
  };
}

export function toRestoreCommand(
  state: ClusterState,
  { createdAtMs, ...saved }: SavedObject,
  nowMs: number,
): CommandOf<"put_object"> {
  const { record, spec } = saved;
  const isTaken =
    record?.type === "frontend" && record.address && !isAddressFree(state, record.address);
  return {
    kind: "put_object",
    ...saved,
    ...(isTaken && { record: { ...record, address: undefined } }),
    basedOn: 0,
    // A workload's deadlines and schedule count from now.
    nowMs: spec ? nowMs : createdAtMs,
  };
}
