import { assertNever, type NodeId, type ServiceKey } from "../../lib/index.ts";
import { describeDifference, reachOf } from "../../model/spec/index.ts";
import {
  type ClusterState,
  type Command,
  type Deed,
  type Quota,
  replicasOf,
  type Service,
  type Token,
} from "../../model/state/index.ts";
import { type AgreedStep, clusterObject, nodeObject, serviceObject } from "../events/index.ts";

/** Describes a committed command for the audit log: one record per object that it changed. */
export function deedsOf(step: AgreedStep): readonly Deed[] {
  const { command, before } = step;
  switch (command.kind) {
    case "put_services":
      return changedServices(step, "up");
    case "remove_services":
      return changedServices(step, "rm");
    case "scale_service":
      return [ofService(step, command.service, "scale")];
    case "roll_back_service":
      return [ofService(step, command.service, "rollback")];
    case "steer_service":
      return [ofService(step, command.service, command.action)];
    case "steer_rollout":
      return [ofService(step, command.service, `rollout-${command.action}`)];
    case "trigger_job":
      return [ofService(step, command.service, "job-run")];
    case "suspend_schedule":
      return [ofService(step, command.service, command.isSuspended ? "suspend" : "resume")];
    case "remove_namespace":
      return [deed("ns-rm", namespaceObject(command.namespace)), ...changedServices(step, "rm")];
    case "set_quota": {
      const lines = quotaChanges(before.quotas.get(command.namespace) ?? {}, command.quota);
      return [deed("quota", namespaceObject(command.namespace), lines)];
    }
    case "put_value": {
      const version = `version ${command.version}${command.isStaged ? ", staged" : ""}`;
      return [deed("set", command.value, [version]), ...changedServices(step, "set")];
    }
    case "remove_value":
      return [deed("rm", command.value)];
    default:
      return ofCluster(step, command);
  }
}

type OfCluster = Exclude<
  Command,
  | { readonly kind: "put_services" | "remove_services" | "put_value" | "remove_value" }
  | { readonly kind: "remove_namespace" | "set_quota" | "trigger_job" | "suspend_schedule" }
  | { readonly kind: "scale_service" | "roll_back_service" | "steer_service" | "steer_rollout" }
>;

function ofCluster({ before, after }: AgreedStep, command: OfCluster): readonly Deed[] {
  switch (command.kind) {
    case "set_eligibility": {
      const action = command.eligibility === "drain" ? "drain" : "resume";
      return [deed(action, nodeObject(before, command.nodeId))];
    }
    case "label_node":
      return [deed("label", nodeObject(before, command.nodeId), labels(before, after, command))];
    case "remove_node":
      return [deed("rm", nodeObject(before, command.nodeId))];
    case "set_max_voters":
      return [deed("voters", clusterObject, changes("voters", before.maxVoters, after.maxVoters))];
    case "name_cluster":
      return [deed("name", clusterObject, changes("name", before.name, after.name))];
    case "put_token":
      return [deed("create", tokenObject(command.token.id), tokenFacts(command.token))];
    case "revoke_token": {
      const token = before.tokens.get(command.tokenId);
      return [deed("revoke", tokenObject(command.tokenId), token ? tokenFacts(token) : [])];
    }
    case "set_owners":
      return command.owners.map(({ namespace, ...resource }) =>
        deed("assign", resource, [`to ${namespace ?? "admins"}`]),
      );
    case "release_owner":
      return [deed("release", command.resource)];
    case "put_https":
      return [deed("set", { kind: "certificate", name: "*" }, Object.keys(command.shared))];
    case "put_hosts":
      return command.changes.map(({ host, record }) =>
        deed(record?.isRenewalAsked ? "renew" : "set", { kind: "certificate", name: host }),
      );
    // Steps of operations that are audited as a whole, and commands that daemons issue on their
    // own.
    case "lock_volumes":
    case "unlock_volumes":
    case "forget_volume":
    case "bind_volume":
    case "claim_storage":
    case "mark_storage":
    case "reset_storage":
    case "adopt_storage":
    case "alias_storage":
    case "restore_storage":
    case "recover":
    case "note_deed":
    case "bootstrap":
    case "raise_rules":
    case "admit_node":
    case "autoscale_service":
    case "update_tasks":
      return [];
    default:
      return assertNever(command);
  }
}

function deed(action: string, object: Deed["object"], details: readonly string[] = []): Deed {
  return { action, object, details };
}

function namespaceObject(namespace: string): Deed["object"] {
  return { kind: "namespace", name: namespace, namespace };
}

function tokenObject(id: string): Deed["object"] {
  return { kind: "token", name: id };
}

function changedServices(step: AgreedStep, action: string): readonly Deed[] {
  const { before, after } = step;
  return [...new Set([...before.services.keys(), ...after.services.keys()])]
    .filter((key) => before.services.get(key) !== after.services.get(key))
    .map((key) => ofService(step, key, after.services.has(key) ? action : "rm"));
}

function ofService({ before, after }: AgreedStep, key: ServiceKey, action: string): Deed {
  const details = serviceChanges(before.services.get(key), after.services.get(key));
  return deed(action, serviceObject(key), details);
}

function serviceChanges(before: Service | undefined, after: Service | undefined): string[] {
  if (after === undefined) return before ? [`image ${before.spec.template.image}`] : [];
  const { spec } = after;
  const reach = reachOf(spec).filter((each) => !before || !reachOf(before.spec).includes(each));
  const powers = reach.length === 0 ? [] : [`privileged by ${reach.join(", ")}`];
  if (before === undefined) {
    const mode = "replicas" in spec.mode ? `replicas ${replicasOf(after)}` : spec.mode.kind;
    return ["new", `image ${spec.template.image}`, mode, ...powers];
  }
  // The replica count of an autoscaled service is not in its spec.
  const isByHand = spec.autoscale !== undefined && before.spec.autoscale !== undefined;
  return [
    ...describeDifference(before.spec, spec),
    ...(isByHand ? changes("replicas", replicasOf(before), replicasOf(after)) : []),
    ...changes("revision", before.revision, after.revision),
    ...powers,
  ];
}

function changes(name: string, before: unknown, after: unknown): string[] {
  return before === after ? [] : [`${name} ${before ?? "(none)"} -> ${after ?? "(none)"}`];
}

function quotaChanges(before: Quota, after: Quota): string[] {
  return [
    ...changes("cpu millis", before.cpuMillis, after.cpuMillis),
    ...changes("memory bytes", before.memoryBytes, after.memoryBytes),
    ...changes("tasks", before.tasks, after.tasks),
    ...changes("services", before.services, after.services),
  ];
}

function labels(
  before: ClusterState,
  after: ClusterState,
  { nodeId, labels: given }: { readonly nodeId: NodeId; readonly labels: object },
): string[] {
  const [old, now] = [before, after].map((state) => state.nodes.get(nodeId)?.labels);
  return Object.keys(given).flatMap((name) => changes(name, old?.[name], now?.[name]));
}

function tokenFacts({ role, name, namespaces, expiresAtMs, createdAtMs }: Token): string[] {
  const hours = Math.round((expiresAtMs - createdAtMs) / 36_000) / 100;
  return [
    `role ${role}`,
    ...(name === undefined ? [] : [`name ${name}`]),
    ...(namespaces === undefined ? [] : [`namespaces ${namespaces.join(" ")}`]),
    `for ${hours}h`,
  ];
}
