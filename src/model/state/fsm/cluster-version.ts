import {
  containersOf,
  findNewerSetting,
  parseImageFingerprint,
  type ServiceSpec,
  volumeSourcesOf,
} from "../../spec/index.ts";
import { hasNewerRestriction } from "../../spec/network/restrictions.ts";
import { hasPodSettings } from "../../spec/pods/pod-settings.ts";
import { hasProtectedVolume } from "../../spec/storage/protection.ts";
import type { ClusterNode, ClusterState, Token } from "../cluster-state.ts";
import type { StoredObject } from "../objects/stored-object.ts";
import type { Observations } from "../observations.ts";
import { isRestrictedRecord, listStoredClasses } from "../routes/record-restrictions.ts";
import type { Command } from "./command.ts";

/**
 * The highest cluster version that this release supports. All nodes must apply the log identically,
 * but are upgraded one at a time. So the cluster keeps its version until all members report a
 * higher one, and the raise is itself a log entry. The stored key is `rules`.
 *
 * 1: release 0.1.
 * 2: public-key tokens, and the resources held by tasks of removed services.
 * 3: addresses, networks, secrets and all other new service settings; release 0.2.
 * 4: token roles, names and namespaces, the cluster name, and audit records.
 * 5: default rollbacks skip revisions that never ran or whose job failed.
 * 6: the same if no earlier revision had run.
 * 7: storage records, recorded ownership and the new settings of release 0.3.
 * 8: alert records, reserved ports, and container ports in the history; release 0.4.
 * 9: codes for stop reasons; release 0.5.
 */
export const maxClusterVersion = 9;
/** Services have addresses from this cluster version on. */
export const discoveryMinVersion = 3;
/** All members support images that are pinned by content. */
export const contentImagesMinVersion = 3;
/** A rebuilt cluster holds its effects on the outside until it is resumed. */
export const rehearsalMinVersion = 8;
/** Ingress hosts get certificates. */
export const httpsMinVersion = 3;
/** Tokens have roles, and every member keeps an audit log. */
export const rolesMinVersion = 4;
/** A revision is marked if it never ran, or if its job failed. */
export const neverRanMinVersion = 5;
/** The mark also applies to a job without a run, and to a first deployment that only waited. */
export const firstNeverRanMinVersion = 6;
/** Storage and its owners have records (release 0.3). */
export const storageMinVersion = 7;
/** The ACME profile and suggested renewal times are replicated. */
export const acmeExtensionsMinVersion = 7;
/** Open alerts are replicated. */
export const alertsMinVersion = 8;
/** Nodes acknowledge log entries to the leader, instead of gossiping a report for each. */
export const acksMinVersion = 7;
/** Small proposals reach the leader on the Raft stream. */
export const proposeMessagesMinVersion = 8;
/** The history notes changes of the container ports behind published ports and routes. */
export const portTargetsMinVersion = 8;
/** An eviction spares the last serving replica of a Compose service. */
export const lastReplicaMinVersion = 8;
/** A pod records that it is the first attempt of an update, and can be withdrawn. */
export const withdrawalMinVersion = 8;
/** The state holds API objects, and tasks can run in sandboxes. */
export const objectsMinVersion = 7;
/** Ports can be reserved and assigned, and restricted namespaces are recorded. */
export const reservedPortsMinVersion = 8;
/** From this version on, every leader deploys the chart of a source as a Helm release. */
export const releasesMinVersion = 8;
/** Storage records hold the copies, snapshots and backups of their data. */
export const recordedProtectionMinVersion = 8;
/** The cluster's backup can cover data, and host paths can be locked. */
export const dataBackupMinVersion = 8;
/** Backups can be thinned out, and a drop in their size is recorded. */
export const retentionMinVersion = 8;
/** Git sources have names and grants, and release the addresses of what they remove. */
export const namedSourcesMinVersion = 8;
/** A pooled volume can declare its size, and leave its pool. */
export const poolControlMinVersion = 8;
/** Pods can write to the Kubernetes API, which serves Leases. */
export const podWritesMinVersion = 8;
/** The labels, annotations and deadline of a running pod can change. */
export const podEditsMinVersion = 8;
/** The session affinity of a frontend can expire. */
export const affinityTimeoutMinVersion = 8;
/** Nodes announce the shutdown of their hosts. */
export const shutdownMinVersion = 8;
/** A node can extend its leases for a restart of its daemon. */
export const leaseExtensionMinVersion = 8;
/** The cluster key can be rotated, and its holders are recorded. */
export const keyRotationMinVersion = 8;
/** The replicated state is limited by size, and an admin can change the limits. */
export const limitsMinVersion = 8;
/** The cluster can have a public address. */
const publicAddressMinVersion = 8;
/** Routes and ports can have allow-lists, and routes forward authentication. */
export const restrictionsMinVersion = 8;
/** A task keeps its pod template after its service is removed. */
export const podSourceMinVersion = 8;
/** Quotas count resources and storage classes by name, and ask nothing of a service without tasks. */
export const namedQuotasMinVersion = 8;
/** A container can set the path and policy of its termination message. */
export const terminationLogMinVersion = 8;
/** The HTTP probes of new templates follow redirects. */
export const probeRedirectsMinVersion = 8;
/** A task records why it was stopped as a code with fields. */
export const stopCodesMinVersion = 9;
const initialClusterVersion = 1;

/** The cluster version under which every node applies the next command. */
export function clusterVersionOf({
  rules = initialClusterVersion,
}: {
  readonly rules?: number | undefined;
}): number {
  return rules;
}

const version7SourceKeys = [
  "url",
  "ref",
  "path",
  "files",
  "profiles",
  "variables",
  "helmValues",
  "knownHosts",
  "caCertificate",
  "intervalMs",
  "prunes",
  "selfHeals",
  "allowsBuilds",
  "isSuspended",
];

/** Command features and the cluster version that each needs. Older daemons cannot decode them. */
const versionGates: readonly {
  readonly rules: number;
  readonly name: string;
  readonly appliesTo: (command: Command) => boolean;
}[] = [
  {
    rules: 2,
    name: "A public-key token",
    appliesTo: (command) => command.kind === "put_token" && command.token.publicKey !== undefined,
  },
  {
    rules: 2,
    name: "The host name of an HTTP health check",
    appliesTo: inSomeService(({ template }) =>
      [template, ...(template.pod?.others ?? [])].some(
        ({ healthCheck: { test } = {} }) => test?.kind === "http" && test.host !== undefined,
      ),
    ),
  },
  {
    rules: contentImagesMinVersion,
    name: "Image distribution between nodes",
    appliesTo: inSomeService((spec) =>
      containersOf(spec.template).some(
        ({ template }) => parseImageFingerprint(template.image) !== undefined,
      ),
    ),
  },
  {
    rules: discoveryMinVersion,
    name: "A file sync volume",
    appliesTo: ({ kind }) => kind === "bind_volume",
  },
  {
    rules: discoveryMinVersion,
    name: "A `network_mode` of `host` or `none`",
    appliesTo: inSomeService(({ template }) => template.networkMode !== undefined),
  },
  {
    rules: discoveryMinVersion,
    name: "Locking or deleting a volume",
    appliesTo: ({ kind }) => ["lock_volumes", "unlock_volumes", "forget_volume"].includes(kind),
  },
  {
    rules: discoveryMinVersion,
    name: "A UDP port that is published on every node",
    appliesTo: inSomeService(({ ports }) => ports.some(({ protocol }) => protocol === "udp")),
  },
  {
    rules: discoveryMinVersion,
    name: "Service discovery (`networks`, `x-network`, `x-external` and aliases)",
    appliesTo: inSomeService(({ network }) => network !== undefined),
  },
  { rules: 3, name: "Autoscaling", appliesTo: ({ kind }) => kind === "autoscale_service" },
  {
    rules: 3,
    name: "Storing configs, secrets and registry credentials",
    appliesTo: ({ kind }) => kind === "put_value" || kind === "remove_value",
  },
  {
    rules: httpsMinVersion,
    name: "HTTPS",
    appliesTo: ({ kind }) => kind === "put_https" || kind === "put_hosts",
  },
  {
    rules: keyRotationMinVersion,
    name: "Replacing the local CA",
    appliesTo: (command) => command.kind === "put_https" && command.replacesAuthority === true,
  },
  {
    rules: acmeExtensionsMinVersion,
    name: "An ACME profile",
    appliesTo: (command) => command.kind === "put_https" && command.shared.profile !== undefined,
  },
  {
    rules: acmeExtensionsMinVersion,
    name: "ACME renewal information",
    appliesTo: (command) =>
      command.kind === "put_hosts" &&
      command.changes.some(({ record }) => record?.certificate?.renewAtMs !== undefined),
  },
  {
    rules: rolesMinVersion,
    name: "A token with a name, namespaces, or the role viewer or deploy",
    appliesTo: (command) => command.kind === "put_token" && !isLegacyToken(command.token),
  },
  {
    rules: recordedProtectionMinVersion,
    name: "Ending the protection of an unused volume",
    appliesTo: ({ kind }) => kind === "unprotect_storage",
  },
  {
    rules: recordedProtectionMinVersion,
    name: "Assigning a backup repository",
    appliesTo: (command) =>
      (command.kind === "set_owners" && command.owners.some(({ kind }) => kind === "repository")) ||
      (command.kind === "release_owner" && command.resource.kind === "repository"),
  },
  {
    rules: storageMinVersion,
    name: "A storage record",
    appliesTo: ({ kind }) =>
      kind.endsWith("_storage") || kind === "record_backup" || kind.endsWith("_volume_group"),
  },
  {
    rules: storageMinVersion,
    name: "`volumes_from` outside a pod",
    appliesTo: inSomeService(({ template }) => volumeSourcesOf(template).length > 0),
  },
  {
    rules: storageMinVersion,
    name: "A volume with `x-copies`, `x-snapshots` or `x-backup`",
    appliesTo: inSomeService(hasProtectedVolume),
  },
  {
    rules: poolControlMinVersion,
    name: "`x-copies.size`",
    appliesTo: inSomeService(({ volumes = {} }) =>
      Object.values(volumes).some(({ replication }) => replication?.sizeBytes !== undefined),
    ),
  },
  {
    rules: poolControlMinVersion,
    name: "Taking a volume out of its pool",
    appliesTo: (command) =>
      command.kind === "update_volume_group" &&
      command.change.kind === "begin" &&
      command.change.request.kind === "unpool",
  },
  {
    rules: storageMinVersion,
    name: "`access_log`",
    appliesTo: inSomeService(({ ingress }) => ingress.some(({ options }) => options?.logsAccess)),
  },
  {
    rules: storageMinVersion,
    name: "`x-balance.locality`",
    appliesTo: inSomeService(({ balance }) => balance?.locality !== undefined),
  },
  {
    rules: storageMinVersion,
    name: "Replacing services in one step",
    appliesTo: (command) => command.kind === "put_services" && command.remove !== undefined,
  },
  {
    rules: storageMinVersion,
    name: "A volume import that replaces a node's data",
    appliesTo: (command) => command.kind === "unlock_volumes" && command.standsInFor !== undefined,
  },
  {
    rules: storageMinVersion,
    name: "An off-site backup of the cluster",
    appliesTo: ({ kind }) => kind === "update_cluster_backup",
  },
  {
    rules: storageMinVersion,
    name: "A source, policy, receiver or hook",
    appliesTo: ({ kind }) => kind === "put_automation" || kind === "remove_automation",
  },
  {
    rules: dataBackupMinVersion,
    name: "A backup setting without `backupTo`",
    appliesTo: (command) => command.kind === "put_object" && hasCoverage(command.record),
  },
  {
    rules: dataBackupMinVersion,
    name: "Restoring a host path",
    appliesTo: (command) =>
      command.kind === "lock_volumes" && command.lock.volumes.some((name) => name.startsWith("/")),
  },
  {
    rules: dataBackupMinVersion,
    name: "Backing up data with the cluster's backup",
    appliesTo: (command) =>
      command.kind === "update_cluster_backup" && command.change.kind === "cover",
  },
  {
    rules: dataBackupMinVersion,
    name: "`x-backup` without `to`",
    appliesTo: inSomeService(({ volumes = {} }) =>
      Object.values(volumes).some(({ coverage }) => coverage),
    ),
  },
  {
    rules: restrictionsMinVersion,
    name: "An address allow-list or forward authentication",
    appliesTo: inSomeService(({ ingress }) => ingress.some(hasNewerRestriction)),
  },
  {
    rules: restrictionsMinVersion,
    name: "Restricting an Ingress or a load balancer",
    appliesTo: (command) => command.kind === "put_object" && isRestrictedRecord(command.record),
  },
  { rules: restrictionsMinVersion, name: "A route class", appliesTo: hasRouteClass },
  {
    rules: limitsMinVersion,
    name: "Changing a limit",
    appliesTo: ({ kind }) => kind === "set_limits",
  },
  { rules: retentionMinVersion, name: "Thinning out backups", appliesTo: hasThinning },
  {
    rules: retentionMinVersion,
    name: "Recording a drop in a backup's size",
    appliesTo: (command) => command.kind === "record_backup" && command.status.drop !== undefined,
  },
  {
    rules: namedSourcesMinVersion,
    name: "A source's namespace, grant, age key, release, chart host or webhook host",
    appliesTo: (command) => command.kind === "put_automation" && isVersion8Source(command.record),
  },
  {
    rules: publicAddressMinVersion,
    name: "A public address",
    appliesTo: (command) =>
      (command.kind === "put_automation" || command.kind === "remove_automation") &&
      command.record.kind === "publicAddress",
  },
  {
    rules: alertsMinVersion,
    name: "Recording alerts",
    appliesTo: ({ kind }) => kind === "record_alerts" || kind === "record_inspections",
  },
  { rules: rolesMinVersion, name: "The audit log", appliesTo: ({ kind }) => kind === "note_deed" },
  {
    rules: rolesMinVersion,
    name: "A cluster name",
    appliesTo: ({ kind }) => kind === "name_cluster",
  },
  {
    rules: rolesMinVersion,
    name: "An expected version for a pause or resume",
    appliesTo: (command) => command.kind === "steer_rollout" && command.expected !== undefined,
  },
  {
    rules: storageMinVersion,
    name: "Recorded ownership",
    appliesTo: ({ kind }) => kind === "set_owners" || kind === "release_owner",
  },
  {
    rules: reservedPortsMinVersion,
    name: "Reserving or assigning a host's port",
    appliesTo: (command) =>
      command.kind === "set_owners" &&
      (command.restrictedNamespaces !== undefined ||
        command.owners.some(({ isExplicit }) => isExplicit)),
  },
  {
    rules: namedQuotasMinVersion,
    name: "A quota on a storage class, ephemeral storage, huge pages or an extended resource",
    appliesTo: (command) => command.kind === "put_object" && hasNamedMeter(command.record),
  },
  {
    rules: namedQuotasMinVersion,
    name: "Counting ephemeral storage and huge pages",
    appliesTo: inSomeContainer(({ countedResources }) => countedResources !== undefined),
  },
  {
    rules: probeRedirectsMinVersion,
    name: "A probe that follows redirects",
    appliesTo: inSomeContainer(({ lifecycle }) => lifecycle?.followsRedirects === true),
  },
  {
    rules: terminationLogMinVersion,
    name: "The path or policy of a termination message",
    appliesTo: inSomeContainer(({ lifecycle }) => lifecycle?.terminationLog !== undefined),
  },
  {
    rules: objectsMinVersion,
    name: "Cordoning a node",
    appliesTo: ({ kind }) => kind === "cordon_node",
  },
  {
    rules: podEditsMinVersion,
    name: "Editing a running pod",
    appliesTo: (command) =>
      command.kind === "edit_pod" ||
      (command.kind === "put_object" && command.record?.type === "pod"),
  },
  {
    rules: podWritesMinVersion,
    name: "A Lease",
    appliesTo: (command) =>
      command.kind === "put_object" &&
      (command.object.kind === "Lease" || command.isRenewal === true),
  },
  {
    rules: affinityTimeoutMinVersion,
    name: "A timeout for session affinity",
    appliesTo: (command) =>
      command.kind === "put_object" &&
      command.record?.type === "frontend" &&
      command.record.affinityTimeoutMs !== undefined,
  },
  {
    rules: shutdownMinVersion,
    name: "A planned shutdown",
    appliesTo: ({ kind }) => kind === "announce_shutdown" || kind === "end_shutdown",
  },
  {
    rules: keyRotationMinVersion,
    name: "Rotating the cluster key",
    appliesTo: ({ kind }) => kind === "rotate_key" || kind === "record_key_holders",
  },
  {
    rules: leaseExtensionMinVersion,
    name: "Extending leases",
    appliesTo: ({ kind }) => kind === "extend_leases" || kind === "end_lease_extension",
  },
  {
    rules: objectsMinVersion,
    name: "Deleting one task or job run",
    appliesTo: ({ kind }) => kind === "stop_task" || kind === "delete_run",
  },
  {
    rules: storageMinVersion,
    name: "Rebalancing",
    appliesTo: (command) =>
      command.kind === "update_tasks" && command.create.some(({ isMove }) => isMove),
  },
  {
    rules: storageMinVersion,
    name: "Removing an idle node",
    appliesTo: (command) =>
      (command.kind === "remove_node" && command.releasesHost === true) ||
      (command.kind === "set_eligibility" && command.byHook !== undefined),
  },
  {
    rules: objectsMinVersion,
    name: "The progress of a Kubernetes workload",
    appliesTo: (command) =>
      command.kind === "update_tasks" &&
      (command.rollouts.some(({ progress }) => progress !== undefined) ||
        (command.runs ?? []).some(({ change }) => change.kind === "delete" || "cause" in change)),
  },
  {
    rules: objectsMinVersion,
    name: "A Kubernetes object",
    appliesTo: ({ kind }) =>
      kind === "put_object" || kind === "delete_object" || kind === "mark_volume",
  },
  {
    rules: objectsMinVersion,
    name: "A pod with a sandbox",
    appliesTo: inSomeService(hasPodSettings),
  },
];

/** Searches at any depth: services, classes, volumes and the cluster all have backup settings. */
function hasThinning(value: unknown): boolean {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return false;
  return ("keepMs" in value && "thinning" in value) || Object.values(value).some(hasThinning);
}

function hasRouteClass(command: Command): boolean {
  if (command.kind === "put_object") return listStoredClasses(command.record).length > 0;
  const isAutomation = command.kind === "put_automation" || command.kind === "remove_automation";
  return isAutomation && command.record.kind === "routeClass";
}

export function hasNamedMeter(record: StoredObject["record"]): boolean {
  return record?.type === "quota" && (record.metered ?? []).some(({ meter }) => "name" in meter);
}

function hasCoverage(record: StoredObject["record"]): boolean {
  if (record?.type === "claim-set")
    return record.templates.some((template) => hasCoverage(template.record));
  return record !== undefined && "coverage" in record && record.coverage !== undefined;
}

export function isVersion8Source({
  kind,
  spec,
}: {
  readonly kind: string;
  readonly spec: object;
}): boolean {
  return kind === "source" && Object.keys(spec).some((key) => !version7SourceKeys.includes(key));
}

function isLegacyToken({ role, name, namespaces }: Token): boolean {
  return (role === "node" || role === "admin") && name === undefined && namespaces === undefined;
}

/** Includes the service that an object was compiled to. */
function inSomeContainer(
  has: (container: ServiceSpec["template"]) => boolean,
): (command: Command) => boolean {
  const isInSpec = (spec: ServiceSpec) =>
    containersOf(spec.template).some(({ template }) => has(template));
  return (command) =>
    command.kind === "put_object"
      ? command.spec !== undefined && isInSpec(command.spec)
      : inSomeService(isInSpec)(command);
}

function inSomeService(has: (spec: ServiceSpec) => boolean): (command: Command) => boolean {
  return (command) => command.kind === "put_services" && command.specs.some(has);
}

/**
 * Catches any other spec field that older members would reject, so that none can be missed above.
 */
function findUnlistedGate(command: Command, rules: number) {
  if (rules >= discoveryMinVersion || command.kind !== "put_services") return undefined;
  const name = findNewerSetting(command.specs, (path) => path.endsWith("healthCheck.test.host"));
  return name === undefined ? undefined : { rules: discoveryMinVersion, name };
}

type Inputs = { readonly state: ClusterState; readonly observations: Observations };

/**
 * The members that do not report support for a cluster version, including those without a report.
 */
export function membersBelowVersion(
  rules: number,
  { state, observations }: Inputs,
): readonly ClusterNode[] {
  return [...state.nodes.values()].filter(
    ({ id }) => clusterVersionOf(observations.reports.get(id) ?? {}) < rules,
  );
}

/**
 * If a command needs a higher cluster version, returns an error that names the nodes to upgrade.
 */
export function checkVersionGates(command: Command, inputs: Inputs): string | undefined {
  const rules = clusterVersionOf(inputs.state);
  const gate =
    versionGates.find((each) => each.rules > rules && each.appliesTo(command)) ??
    findUnlistedGate(command, rules);
  if (gate === undefined) return undefined;
  const remedy = upgradeRemedy(gate.rules, inputs);
  return `${gate.name} requires a newer version of Skein on every node. ${remedy}`;
}

/** Returns a sentence that says how to reach a cluster version. */
export function upgradeRemedy(rules: number, inputs: Inputs): string {
  const missing = membersBelowVersion(rules, inputs).map(({ id, name }) => {
    const report = inputs.observations.reports.get(id);
    return `${name} (${report === undefined ? "version unknown" : report.skeinVersion})`;
  });
  return missing.length === 0
    ? "All nodes have just been upgraded: try again."
    : `Upgrade first: ${missing.join(", ")}.`;
}
