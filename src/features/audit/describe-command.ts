import type { AuditAction } from "../../api/server/audit-actions.ts";
import { assertNever, type NodeId, type ServiceKey } from "../../lib/index.ts";
import { findPrivilegedSettings, formatSpecDiff } from "../../model/spec/index.ts";
import type { CommandOf } from "../../model/state/apply-result.ts";
import type { AutomationName } from "../../model/state/automation/automation.ts";
import { automationLabels, findAutomation } from "../../model/state/automation/records.ts";
import { toSourceReference } from "../../model/state/automation/source-grant.ts";
import type { TrustRuleSpec } from "../../model/state/automation/trust-rule.ts";
import type { ClusterBackupCommand } from "../../model/state/backups/cluster-backup.ts";
import {
  type AuditRecord,
  type ClusterState,
  type Command,
  desiredReplicas,
  type NamespaceQuota,
  type Service,
  type Token,
} from "../../model/state/index.ts";
import { limitNames, limitsOf } from "../../model/state/limits/limits.ts";
import { computeOverlay } from "../../model/state/objects/pod-edits.ts";
import { podIdentity } from "../../model/state/objects/pod-identity.ts";
import type { ObjectName } from "../../model/state/objects/stored-object.ts";
import { isProjectRollback } from "../../model/state/releases/release-commands.ts";
import { sameValue } from "../../model/state/same-value.ts";
import { clusterObject, nodeObject, type StateTransition, serviceObject } from "../events/index.ts";

/** Describes a committed command for the audit log: one record per object that it changed. */
export function describeCommandForAudit(step: StateTransition): readonly AuditRecord[] {
  const { command, before } = step;
  switch (command.kind) {
    case "put_services":
      return changedServiceRecords(step, isProjectRollback(command) ? "rollback" : "up");
    case "remove_services":
      return changedServiceRecords(step, "rm");
    case "scale_service":
      return [serviceRecord(step, command.service, "scale")];
    case "roll_back_service":
      return [serviceRecord(step, command.service, "rollback")];
    case "steer_service":
      return [serviceRecord(step, command.service, command.action)];
    case "steer_rollout":
      return [serviceRecord(step, command.service, `rollout-${command.action}`)];
    case "stop_task": {
      const action = command.ready ? "evict" : command.isForced ? "task-force-rm" : "task-rm";
      return [createRecord(action, serviceObject(command.service), [`task ${command.taskId}`])];
    }
    case "edit_pod":
      return [describePodEdit(step, command)];
    case "delete_run":
      return [createRecord("run-rm", serviceObject(command.service), [`run ${command.run}`])];
    case "cancel_runs":
      return [serviceRecord(step, command.service, "job-cancel")];
    case "trigger_job":
      return [serviceRecord(step, command.service, "job-run")];
    case "suspend_schedule":
      return [serviceRecord(step, command.service, command.isSuspended ? "suspend" : "resume")];
    case "remove_namespace":
      return [
        createRecord("ns-rm", namespaceObject(command.namespace)),
        ...changedServiceRecords(step, "rm"),
      ];
    case "set_quota": {
      const lines = diffQuota(before.quotas.get(command.namespace) ?? {}, command.quota);
      return [createRecord("quota", namespaceObject(command.namespace), lines)];
    }
    case "put_value": {
      const version = `version ${command.version}${command.isStaged ? ", staged" : ""}`;
      return [createRecord("set", command.value, [version]), ...changedServiceRecords(step, "set")];
    }
    case "remove_value":
      return [createRecord("rm", command.value)];
    case "put_object": {
      const action = command.basedOn === 0 ? "create" : "update";
      return [
        createRecord(action, apiObject(command.object)),
        ...changedServiceRecords(step, "up"),
      ];
    }
    case "delete_object":
      return [createRecord("rm", apiObject(command.object)), ...changedServiceRecords(step, "rm")];
    default:
      return describeClusterCommand(step, command);
  }
}

/** Names the changed labels. Annotations may hold secrets. */
function describePodEdit(
  { before, after }: StateTransition,
  { service, taskId }: CommandOf<"edit_pod">,
): AuditRecord {
  const findPod = (state: StateTransition["before"]) => {
    const task = state.tasks.get(taskId);
    return task && podIdentity(state, task);
  };
  const { name = taskId, labels } = findPod(after) ?? {};
  const lines = Object.entries(computeOverlay(findPod(before)?.labels, labels)).map(
    ([key, value]) => (value === null ? `label ${key} removed` : `label ${key}=${value}`),
  );
  return createRecord("update", { ...serviceObject(service), kind: "Pod", name }, lines);
}

function apiObject({ kind, namespace, name }: ObjectName): AuditRecord["object"] {
  return kind === "Namespace"
    ? namespaceObject(name)
    : { kind, name, ...(namespace && { namespace }) };
}

type ClusterCommand = Exclude<
  Command,
  | { readonly kind: "put_object" | "delete_object" | "edit_pod" | "stop_task" | "delete_run" }
  | { readonly kind: "put_services" | "remove_services" | "put_value" | "remove_value" }
  | { readonly kind: "remove_namespace" | "set_quota" | "trigger_job" | "suspend_schedule" }
  | { readonly kind: "cancel_runs" }
  | { readonly kind: "scale_service" | "roll_back_service" | "steer_service" | "steer_rollout" }
>;

function describeClusterCommand(
  { before, after }: StateTransition,
  command: ClusterCommand,
): readonly AuditRecord[] {
  switch (command.kind) {
    case "set_eligibility": {
      const action = command.eligibility === "drain" ? "drain" : "resume";
      return [createRecord(action, nodeObject(before, command.nodeId))];
    }
    case "cordon_node": {
      const action = command.isCordoned ? "cordon" : "uncordon";
      return [createRecord(action, nodeObject(before, command.nodeId))];
    }
    case "label_node":
      return [
        createRecord(
          "label",
          nodeObject(before, command.nodeId),
          diffLabels(before, after, command),
        ),
      ];
    case "remove_node":
      return [createRecord("rm", nodeObject(before, command.nodeId))];
    case "set_max_voters":
      return [
        createRecord(
          "voters",
          clusterObject,
          diffField("voters", before.maxVoters, after.maxVoters),
        ),
      ];
    case "set_limits":
      return [createRecord("limits", clusterObject, diffLimits(before, after))];
    case "name_cluster":
      return [createRecord("name", clusterObject, diffField("name", before.name, after.name))];
    case "put_automation":
    case "remove_automation":
      return [describeAutomationChange({ before, after }, command.record)];
    case "update_cluster_backup": {
      const [was, is] = [before, after].map((each) => each.clusterBackup?.spec?.repository);
      return [
        createRecord("backup", clusterObject, [
          command.change.kind,
          ...diffField("repository", was, is),
          ...describeCoverage(command.change),
        ]),
      ];
    }
    case "rotate_key": {
      const { step } = command;
      const ids = step.kind === "consent" ? step.ids : [];
      return [createRecord("rotate-key", clusterObject, [step.kind, ...ids])];
    }
    case "put_token":
      return [createRecord("create", tokenObject(command.token.id), describeToken(command.token))];
    case "revoke_token": {
      const token = before.tokens.get(command.tokenId);
      return [
        createRecord("revoke", tokenObject(command.tokenId), token ? describeToken(token) : []),
      ];
    }
    case "set_owners":
      return command.owners.map(({ namespace, isExplicit, ...resource }) =>
        isExplicit && namespace === null
          ? createRecord("reserve", resource)
          : createRecord("assign", resource, [`to ${namespace ?? "admins"}`]),
      );
    case "release_owner":
      return [createRecord("release", command.resource)];
    case "put_https":
      return [createRecord("set", { kind: "certificate", name: "*" }, Object.keys(command.shared))];
    case "put_hosts":
      return command.changes.map(({ host, record }) =>
        createRecord(record?.isRenewalAsked ? "renew" : "set", { kind: "certificate", name: host }),
      );
    // Steps of operations that are audited as a whole, and commands that daemons issue on their
    // own.
    case "record_restore":
    case "drop_replaced_data":
    case "record_release_data":
    case "drop_restore_point":
    case "lock_volumes":
    case "unlock_volumes":
    case "forget_volume":
    case "bind_volume":
    case "claim_storage":
    case "mark_storage":
    case "mark_read_path":
    case "mark_volume":
    case "create_volume_group":
    case "update_volume_group":
    case "unprotect_storage":
    case "reset_storage":
    case "adopt_storage":
    case "record_backup":
    case "record_restore_point":
    case "alias_storage":
    case "restore_storage":
    case "recover":
    case "note_deed":
    case "record_alerts":
    case "record_key_holders":
    case "record_inspections":
    case "announce_shutdown":
    case "end_shutdown":
    case "extend_leases":
    case "end_lease_extension":
    case "record_lease":
    case "bootstrap":
    case "raise_rules":
    case "admit_node":
    case "autoscale_service":
      return [];
    case "update_tasks":
      return command.create
        .filter(({ isMove }) => isMove)
        .map(({ service, replaces }) =>
          createRecord("rebalance", serviceObject(service), [`task ${replaces}`]),
        );
    default:
      return assertNever(command);
  }
}

/** Names the changed settings without their values, since a hook's arguments may hold a secret. */
function describeAutomationChange(
  { before, after }: Pick<StateTransition, "before" | "after">,
  { kind, name }: AutomationName,
): AuditRecord {
  const [was, is] = [before, after].map((state): Record<string, unknown> | undefined => {
    const record = findAutomation(state, kind, name);
    return record && { ...record.spec, credentials: record.credentials };
  });
  const source = kind === "source" && findAutomation(is ? after : before, kind, name);
  const object = source ? toSourceReference(source) : { kind: automationLabels[kind], name };
  if (is === undefined) return createRecord("rm", object);
  const rule = kind === "trustRule" && findAutomation(after, kind, name);
  if (rule) return createRecord(was ? "set" : "create", object, describeTrustRule(rule.spec));
  const changed = Object.keys({ ...was, ...is }).filter((key) => !sameValue(was?.[key], is[key]));
  return createRecord(was ? "set" : "create", object, changed);
}

function describeTrustRule({ role, namespaces, issuer, claims }: TrustRuleSpec): string[] {
  return [
    `role ${role}`,
    ...(namespaces === undefined ? [] : [`namespaces ${namespaces.join(" ")}`]),
    `issuer ${issuer}`,
    ...claims.map(({ name, value }) => `claim ${name}=${value}`),
  ];
}

function createRecord(
  action: AuditAction,
  object: AuditRecord["object"],
  details: readonly string[] = [],
): AuditRecord {
  return { action, object, details };
}

function namespaceObject(namespace: string): AuditRecord["object"] {
  return { kind: "namespace", name: namespace, namespace };
}

function tokenObject(id: string): AuditRecord["object"] {
  return { kind: "token", name: id };
}

function changedServiceRecords(step: StateTransition, action: AuditAction): readonly AuditRecord[] {
  const { before, after } = step;
  return [...new Set([...before.services.keys(), ...after.services.keys()])]
    .filter((key) => before.services.get(key) !== after.services.get(key))
    .map((key) => serviceRecord(step, key, after.services.has(key) ? action : "rm"));
}

function serviceRecord(
  { before, after }: StateTransition,
  key: ServiceKey,
  action: AuditAction,
): AuditRecord {
  const details = diffService(before.services.get(key), after.services.get(key));
  return createRecord(action, serviceObject(key), details);
}

function diffService(before: Service | undefined, after: Service | undefined): string[] {
  if (after === undefined) return before ? [`image ${before.spec.template.image}`] : [];
  const { spec } = after;
  const addedPrivileges = findPrivilegedSettings(spec).filter(
    (each) => !before || !findPrivilegedSettings(before.spec).includes(each),
  );
  const privilegeLines =
    addedPrivileges.length === 0 ? [] : [`privileged by ${addedPrivileges.join(", ")}`];
  if (before === undefined) {
    const mode = "replicas" in spec.mode ? `replicas ${desiredReplicas(after)}` : spec.mode.kind;
    return ["new", `image ${spec.template.image}`, mode, ...privilegeLines];
  }
  // The replica count of an autoscaled service is not in its spec.
  const isAutoscaled = spec.autoscale !== undefined && before.spec.autoscale !== undefined;
  return [
    ...formatSpecDiff(before.spec, spec),
    ...(isAutoscaled ? diffField("replicas", desiredReplicas(before), desiredReplicas(after)) : []),
    ...diffField("revision", before.revision, after.revision),
    ...privilegeLines,
  ];
}

function diffField(name: string, before: unknown, after: unknown): string[] {
  return before === after ? [] : [`${name} ${before ?? "(none)"} -> ${after ?? "(none)"}`];
}

function diffQuota(before: NamespaceQuota, after: NamespaceQuota): string[] {
  return [
    ...diffField("cpu millis", before.cpuMillis, after.cpuMillis),
    ...diffField("memory bytes", before.memoryBytes, after.memoryBytes),
    ...diffField("tasks", before.tasks, after.tasks),
    ...diffField("services", before.services, after.services),
  ];
}

function diffLabels(
  before: ClusterState,
  after: ClusterState,
  { nodeId, labels: given }: { readonly nodeId: NodeId; readonly labels: object },
): string[] {
  const [old, now] = [before, after].map((state) => state.nodes.get(nodeId)?.labels);
  return Object.keys(given).flatMap((name) => diffField(name, old?.[name], now?.[name]));
}

function describeToken(token: Token): string[] {
  const { role, name, namespaces, expiresAtMs, createdAtMs, exchange } = token;
  const hours = Math.round((expiresAtMs - createdAtMs) / 36_000) / 100;
  return [
    `role ${role}`,
    ...(name === undefined ? [] : [`name ${name}`]),
    ...(namespaces === undefined ? [] : [`namespaces ${namespaces.join(" ")}`]),
    ...(exchange?.rules.map((rule) => `trust rule ${rule.name}`) ?? []),
    `for ${hours}h`,
  ];
}

function describeCoverage(change: ClusterBackupCommand["change"]): readonly string[] {
  if (change.kind !== "cover" && change.kind !== "configure") return [];
  const { isOn, rules = [] } = change.kind === "cover" ? change : (change.data ?? {});
  const named = rules.map(({ name, isOff }) => `${isOff ? "exclude" : "include"} ${name}`);
  return isOn === undefined ? named : [`data ${isOn ? "on" : "off"}`, ...named];
}

function diffLimits(before: ClusterState, after: ClusterState) {
  return limitNames.flatMap((name) =>
    diffField(name, limitsOf(before)[name], limitsOf(after)[name]),
  );
}
