import type { ServiceKey } from "../../../lib/index.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { findObject } from "../objects/stored-object.ts";
import { sameValue } from "../same-value.ts";
import { desiredReplicas } from "../scaling.ts";
import { servicesIn } from "./apply-namespaces.ts";
import type { Command, Outcome } from "./command.ts";

/**
 * Infers the outcome of a command that this node never applied, because a snapshot covered it. It
 * was accepted if the state carries its log index or already matches it. Otherwise returns
 * `undefined`.
 */
export function inferOutcome(
  state: ClusterState,
  { command, index }: { readonly command: Command; readonly index: number },
): Outcome | undefined {
  if (command.kind === "put_object" || command.kind === "delete_object") {
    const object = findObject(state, command.object);
    const isDone = object ? object.version === index : command.kind === "delete_object";
    return isDone ? { kind: "accepted", index } : undefined;
  }
  if (command.kind === "edit_pod") {
    const isDone = state.podEdits?.get(command.taskId)?.version === index;
    return isDone ? { kind: "accepted", index } : undefined;
  }
  const keys = affectedServices(state, command);
  if (keys === undefined) return undefined;
  const services = keys.map((key) => state.services.get(key));
  const hasTrace = services.some(
    (service) => service !== undefined && wasChangedAt(service, index),
  );
  return hasTrace || matchesCommand(command, services) ? { kind: "accepted", index } : undefined;
}

function affectedServices(
  state: ClusterState,
  command: Command,
): readonly ServiceKey[] | undefined {
  switch (command.kind) {
    case "put_services":
      return [...command.specs.map(serviceKeyOf), ...(command.remove ?? [])];
    case "remove_services":
      return command.services;
    case "remove_namespace":
      return servicesIn(state, command.namespace);
    case "scale_service":
    case "roll_back_service":
    case "steer_service":
    case "stop_task":
    case "delete_run":
    case "cancel_runs":
      return [command.service];
    default:
      return undefined;
  }
}

function wasChangedAt({ version, revisions = [] }: Service, index: number): boolean {
  return version === index || revisions.some((record) => record.index === index);
}

function matchesCommand(command: Command, services: readonly (Service | undefined)[]): boolean {
  switch (command.kind) {
    case "put_services":
      // A restart or rerun changes no spec.
      if (command.restart !== undefined || command.rerun !== undefined) return false;
      // Removed services follow the submitted ones, and have no spec on either side.
      return services.every((service, i) => sameValue(service?.spec, command.specs[i]));
    case "remove_services":
    case "remove_namespace":
      return services.every((service) => service === undefined);
    case "scale_service":
      return services.every((service) => hasReplicas(service, command.replicas));
    default:
      return false;
  }
}

function hasReplicas(service: Service | undefined, replicas: number): boolean {
  if (service?.spec.mode.kind !== "replicated" || service.spec.isStopped) return false;
  return desiredReplicas(service) === replicas;
}
