// Compares service specs: a field-by-field diff for users.

import { durationLiteral } from "../../../lib/units.ts";
import { type FieldChange, formatFieldChange } from "../../reasons/field-change.ts";
import { defaultAttachment, networkName } from "../network/network-names.ts";
import { formatPortSpec } from "../network/port-claims.ts";
import { mountSourcesOf, mountsOf } from "../pod.ts";
import type { SandboxSpec } from "../pods/sandbox-spec.ts";
import type { MountSpec, ServiceSpec, TaskTemplate } from "../service-spec.ts";
import { redactDriverOption } from "../storage/volume-drivers.ts";
import { compareField } from "./compare-field.ts";
import { listPodLabels, listProjections, listVariables } from "./pod-fields.ts";
import { renderHttps, renderRouteOptions } from "./render-ingress.ts";
import { renderChangedProtection } from "./render-protection.ts";
import { renderStrategy } from "./render-rollout.ts";

function toCanonicalJson(value: unknown): string {
  return JSON.stringify(value, (_key, inner: unknown) => {
    if (typeof inner !== "object" || inner === null || Array.isArray(inner)) return inner;
    return Object.fromEntries(
      Object.entries(inner).sort(([left], [right]) => (left < right ? -1 : 1)),
    );
  });
}

/**
 * Fields whose values may be secret, whatever their keys are. They are hidden because plans and
 * histories end up in logs and on screens.
 */
const privateFields =
  /^(?:service label|ingress \S+ (?:basic_auth|forward_auth|request_headers)|network \S+ label|extension|pod annotation|volume \S+ x-backup before|(?:container \S+ )?(?:environment|lifecycle (?:\w+ action|post start|pre stop)|label|command|entrypoint|post start|pre stop|health check test|volume (?:options|labels) at|engine logging options|engine storage options))(?: |$)/;

/** `hasValues` also shows values that may be secret, such as variables and commands. */
export type SpecDiffOptions = { readonly hasValues?: boolean };

/** Formats a spec diff, one line per changed field: `image web:1 -> web:2`. */
export function formatSpecDiff(
  before: ServiceSpec,
  after: ServiceSpec,
  options: SpecDiffOptions = {},
): readonly string[] {
  return compareSpecs(before, after, options).map(formatFieldChange);
}

export function compareSpecs(
  before: ServiceSpec,
  after: ServiceSpec,
  { hasValues = false }: SpecDiffOptions = {},
): FieldChange[] {
  const old = flattenSpec(withoutUnmountedProtection(before, after));
  const changes: FieldChange[] = [];
  const current = flattenSpec(after);
  if (before.awaitsRemoval && !after.awaitsRemoval) current.set("removal", "cancelled");
  for (const name of new Set([...old.keys(), ...current.keys()])) {
    const isPrivate = hasValues
      ? [old, current].some((side) => containsPassword(name, side.get(name)))
      : privateFields.test(name);
    const change = compareField(name, {
      isPrivate,
      before: old.get(name),
      after: current.get(name),
    });
    if (change !== undefined) changes.push(change);
  }
  // Some fields of a pod, such as hints without effect, are only in its source.
  if (changes.length === 0 && before.template.sandbox?.source !== after.template.sandbox?.source)
    changes.push({ field: "pod template", kind: "changed" });
  return changes;
}

/** A volume keeps its copies and backups when it is no longer mounted, so they are not removed. */
function withoutUnmountedProtection(before: ServiceSpec, after: ServiceSpec): ServiceSpec {
  const sourcesOf = ({ template }: ServiceSpec) =>
    new Set(mountsOf(template).map(({ source }) => source));
  const unmounted = sourcesOf(before).difference(sourcesOf(after));
  const volumes = Object.entries(before.volumes ?? {}).map(([source, settings]) => {
    const { replication: _replication, backup: _backup, coverage: _coverage, ...others } = settings;
    const isDropped = unmounted.has(source) && after.volumes?.[source] === undefined;
    return [source, isDropped ? others : settings] as const;
  });
  return { ...before, volumes: Object.fromEntries(volumes) };
}

/**
 * Whether a volume option contains a password. It is always hidden, since it cannot be moved to
 * `secrets`.
 */
function containsPassword(field: string, value = ""): boolean {
  const option = /^(?:container \S+ )?volume options at .* (\S+)$/s.exec(field)?.[1];
  return option !== undefined && redactDriverOption(option, value, "") !== value;
}

/** Flattens a spec into display values, keyed by field names that users recognize. */
function flattenSpec(spec: ServiceSpec): Map<string, string> {
  const { template, mode, placement } = spec;
  const fields = new Map<string, string>();
  const set = (name: string, value: unknown) => flatten(fields, name, value);
  const { pod, sandbox, ...main } = template;
  set("image", template.image);
  set("mode", mode.kind);
  const { kind: _kind, ...amounts } = mode;
  set("", amounts);
  set("autoscale", spec.autoscale);
  set("stopped", spec.isStopped);
  set("removal", spec.awaitsRemoval && "pending");
  set("schedule", spec.schedule);
  set("job", spec.batch);
  set("hook", spec.hook);
  set("deadline", spec.runDeadlineMs && durationLiteral(spec.runDeadlineMs));
  each(fields, "service label", Object.entries(spec.labels));
  each(
    fields,
    "port",
    [...spec.ports, ...template.hostPorts].map((port) => [
      formatPortSpec(port),
      `${port.mode} ${port.isH2c ? "h2c" : port.appProtocol}${port.isSticky ? " sticky" : ""}`,
    ]),
  );
  for (const port of spec.ports)
    set(`port ${formatPortSpec(port)} proxy protocol`, port.proxyProtocol);
  for (const entry of spec.publicPorts ?? []) set(`port ${entry} clients`, "everyone");
  set("private port 9200", spec.keeps9200Private && "kept by the upgrade");
  set("public access to private ports", spec.keepsPortsOpen && "kept by the upgrade");
  set(
    "ports kept private by deleted routes",
    spec.formerRoutes?.map(({ name }) => name).join(", "),
  );
  set("exposed ports", template.exposedPorts);
  addContainerFields(fields, "", main);
  if (sandbox) addSandboxFields(fields, sandbox);
  set("main container", pod?.main);
  set("other containers", pod?.others.map(({ name }) => name).join(", "));
  for (const { name, ...other } of pod?.others ?? []) {
    set(`container ${name} image`, other.image);
    addContainerFields(fields, `container ${name} `, other);
  }
  addIngressFields(fields, spec);
  addNetworkFields(fields, spec);
  set("update", { ...spec.update, strategy: undefined, ...renderStrategy(spec) });
  set("failed update of the database", spec.rollsBackDatabase && "rolls back");
  set("newer images", spec.autoUpdate && "are deployed automatically");
  set("x-restore-point", spec.skipsRestorePoint && "false");
  set("rollback", spec.rollback);
  set("balance", spec.balance);
  set("failover", spec.failover);
  set("failing health check", spec.onlyReportsHealth && "only reports");
  for (const name of spec.mayComplete ?? [])
    set(`${name && `container ${name} `}exit with 0`, "completes");
  set("last failed attempt", spec.givesUp && "stays down");
  addVolumeFields(fields, spec);
  set("paths that must exist", spec.requiredPaths);
  each(
    fields,
    "depends on",
    (spec.dependsOn ?? []).map(({ service, condition, isRequired, restart }) => [
      service,
      [condition, !isRequired && "(not required)", restart && "(restarts with it)"]
        .filter((word) => word !== false)
        .join(" "),
    ]),
  );
  each(
    fields,
    "constraint",
    placement.constraints.map(({ key, operator, value }) => [`${key} ${operator} ${value}`, "set"]),
  );
  set("max replicas per node", placement.maxReplicasPerNode);
  set("spread over", placement.preferences?.map(({ spread }) => spread).join(", "));
  set("placement strategy", placement.strategy);
  set("priority", placement.priority);
  each(
    fields,
    "extension",
    Object.entries(spec.extensions ?? {}).map(([key, value]) => [key, JSON.stringify(value)]),
  );
  return fields;
}

function addVolumeFields(fields: Map<string, string>, { volumes = {} }: ServiceSpec): void {
  for (const [name, { replication, backup, coverage, ...settings }] of Object.entries(volumes)) {
    const changed = renderChangedProtection({ replication, backup, coverage });
    flatten(fields, `volume ${name}`, {
      ...settings,
      "x-copies": { count: replication?.copies.count, ...changed.copies },
      "x-snapshots": changed.snapshots,
      "x-backup": coverage?.isOff ? "false" : changed.backup,
    });
  }
}

function addSandboxFields(fields: Map<string, string>, sandbox: SandboxSpec): void {
  const { source: _source, naming: _naming, labels: _labels, annotations, ...rest } = sandbox;
  each(fields, "pod label", listPodLabels(sandbox));
  each(fields, "pod annotation", Object.entries(annotations));
  flatten(fields, "pod", rest);
}

function addIngressFields(fields: Map<string, string>, { ingress }: ServiceSpec): void {
  for (const { host, path, port, options, https } of ingress) {
    flatten(fields, `ingress ${host}${path}`, port);
    const keys = Object.entries({ ...renderHttps(https), ...renderRouteOptions(options) });
    each(
      fields,
      `ingress ${host}${path}`,
      keys.map(([key, value]) => [key, typeof value === "string" ? value : JSON.stringify(value)]),
    );
  }
}

function addNetworkFields(
  fields: Map<string, string>,
  { namespace, network = {} }: ServiceSpec,
): void {
  const { attachments = [defaultAttachment], aliases, allow, links = {}, externals = {} } = network;
  for (const attachment of attachments) {
    const name = `network ${attachment.key}`;
    const kinds = `${attachment.isExternal ? " (external)" : ""}${attachment.isInternal ? " (internal)" : ""}`;
    fields.set(name, networkName(namespace, attachment) + kinds);
    flatten(fields, `${name} aliases`, attachment.aliases?.join(", "));
    flatten(fields, `${name} service name`, attachment.hidesName && "hidden");
    each(fields, `${name} label`, Object.entries(attachment.labels ?? {}));
  }
  flatten(fields, "other names", aliases?.join(", "));
  flatten(fields, "allowed callers", allow && (allow.join(", ") || "(none)"));
  flatten(fields, "endpoint mode", network.resolvesToTasks && "dnsrr");
  each(fields, "link", Object.entries(links));
  each(fields, "external name", Object.entries(externals));
}

/** Adds a container's fields, except its image and ports. */
function addContainerFields(
  fields: Map<string, string>,
  prefix: string,
  container: Omit<TaskTemplate, "pod">,
): void {
  const { image: _image, exposedPorts: _exposed, hostPorts: _ports, ...settings } = container;
  const {
    mounts,
    environment,
    labels,
    volumesFrom = [],
    volumeSources = [],
    values = [],
    variables,
    projections,
    platformImages = {},
    ...rest
  } = settings;
  // The platforms of `image` itself follow from it.
  const variants = Object.entries(platformImages).filter(([, image]) => image !== container.image);
  each(fields, `${prefix}image for`, variants);
  each(fields, `${prefix}environment`, listVariables({ variables }));
  each(fields, `${prefix}mount`, listProjections({ projections }));
  each(fields, `${prefix}environment`, Object.entries(environment));
  each(fields, `${prefix}label`, Object.entries(labels));
  each(
    fields,
    `${prefix}mount`,
    mounts.map((mount) => [
      mount.target,
      [mount.kind, mount.source, mount.readOnly && "(read-only)", ...mountOptions(mount)]
        .filter((word) => word !== undefined && word !== false)
        .join(" "),
    ]),
  );
  for (const { target, driver, volumeLabels = {} } of mounts) {
    each(fields, `${prefix}volume options at ${target}`, Object.entries(driver?.options ?? {}));
    each(fields, `${prefix}volume labels at ${target}`, Object.entries(volumeLabels));
  }
  for (const { delivery } of mounts) {
    const digest = delivery?.pieces[0]?.digest.slice("sha256:".length).slice(0, 12);
    if (delivery !== undefined) fields.set(`${prefix}files ${delivery.path}`, digest ?? "(none)");
  }
  each(
    fields,
    `${prefix}mounts of`,
    mountSourcesOf({ volumesFrom, volumeSources }).map((each) => [
      each.container,
      each.readOnly ? "read-only" : "writable",
    ]),
  );
  for (const { kind, name, version, target, mode, ...owner } of values) {
    const file = `${prefix}${kind} ${target}`;
    fields.set(file, version === undefined ? name : `${name} v${version}`);
    flatten(fields, file, { ...owner, mode: mode?.toString(8).padStart(4, "0") });
  }
  const { test, ...timing } = rest.healthCheck ?? {};
  if (test !== undefined) fields.set(`${prefix}health check test`, formatHealthTest(test));
  const engine = { ...rest.engine, umask: rest.engine?.umask?.toString(8).padStart(4, "0") };
  flatten(fields, prefix.trimEnd(), { ...rest, engine, healthCheck: timing });
}

function formatHealthTest(test: NonNullable<TaskTemplate["healthCheck"]>["test"]): string {
  return test.kind === "command" ? JSON.stringify(test.argv) : toCanonicalJson(test);
}

function mountOptions({
  propagation,
  noCopy,
  sizeBytes,
  mode,
  ...mount
}: MountSpec): readonly string[] {
  const { driver, subpath, recursive, createsSource, isShared, tmpfsOptions = [] } = mount;
  const named = {
    driver: driver?.name,
    subpath,
    recursive,
    create: createsSource,
    shared: isShared,
  };
  return [
    ...Object.entries(named).flatMap(([name, value]) => (value ? [`${name}=${value}`] : [])),
    ...tmpfsOptions,
    ...(propagation === undefined ? [] : [propagation]),
    ...(noCopy === true ? ["nocopy"] : []),
    ...(sizeBytes === undefined ? [] : [`size=${sizeBytes}`]),
    ...(mode === undefined ? [] : [`mode=${mode.toString(8)}`]),
  ];
}

function each(
  fields: Map<string, string>,
  name: string,
  entries: readonly (readonly [string, string])[],
): void {
  for (const [key, value] of entries) fields.set(`${name} ${key}`, value);
}

/**
 * Adds nested fields under space-separated names: `{limits: {cpuMillis: 1}}` becomes `limits cpu
 * millis`.
 */
function flatten(fields: Map<string, string>, name: string, value: unknown): void {
  if (value === undefined) return;
  if (typeof value !== "object" || value === null) {
    fields.set(name.replace(/ (?:ms|bytes)$/, ""), formatWithUnit(name, value));
  } else if (Array.isArray(value)) {
    fields.set(name, JSON.stringify(value));
  } else {
    for (const [key, inner] of Object.entries(value)) {
      const word = key.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
      flatten(fields, name === "" ? word : `${name} ${word}`, inner);
    }
  }
}

function formatWithUnit(name: string, value: unknown): string {
  if (typeof value === "number" && name.endsWith(" ms")) {
    return durationLiteral(value);
  }
  if (typeof value === "number" && name.endsWith(" bytes")) {
    return value % 2 ** 20 === 0 ? `${value / 2 ** 20}M` : `${value}`;
  }
  return String(value);
}
