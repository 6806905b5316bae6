// Finds which services refer to which secrets, configs and registry credentials.

import type { ServiceKey } from "../../../lib/index.ts";
import { loginName, registryOf } from "../../spec/images/registry-login.ts";
import {
  containerImages,
  containersOf,
  mapValueMounts,
  type ServiceSpec,
  type TaskTemplate,
  unmountedSecretsOf,
  valueMountsOf,
} from "../../spec/index.ts";
import { type ClusterState, compareText, templateOf } from "../cluster-state.ts";
import type { Command } from "../fsm/command.ts";
import { activeGeneration } from "../keys/keyring.ts";
import { formatSealedKey } from "../keys/sealed-key.ts";
import { recordsOf } from "../objects/stored-object.ts";
import { tasksByService } from "../task-indexes.ts";
import { protectedRecords } from "../volumes/declared-protection.ts";
import { findValueVersion, storedValueKey, type ValueReference } from "./stored-values.ts";

/**
 * The names of the credentials for an image, in order of preference: the namespaces', then the
 * cluster-wide one.
 */
export function credentialNamesForImage(
  namespaces: readonly string[],
  image: string,
): readonly string[] {
  return [...namespaces, undefined].map((namespace) => loginName(registryOf(image), namespace));
}

/**
 * The stored values needed to start a task of this template. Its registry credentials are optional.
 */
export function templateValueReferences(
  namespace: string,
  template: TaskTemplate,
): readonly ValueReference[] {
  const logins = containersOf(template)
    .flatMap((each) => containerImages(each.template))
    .flatMap((image) => credentialNamesForImage([namespace], image));
  return [...valueMountsOf(template), ...logins.map((name) => ({ kind: "login", name }) as const)];
}

/** The stored values that a service's ingress rules, its backups and the given templates refer to. */
export function serviceValueReferences(
  spec: ServiceSpec,
  templates: readonly TaskTemplate[],
): readonly ValueReference[] {
  return [
    ...templates.flatMap((each) => templateValueReferences(spec.namespace, each)),
    ...unmountedSecretsOf(spec),
  ];
}

export type StoredValueUser = {
  readonly service: ServiceKey;
  readonly version: number | undefined;
};

/**
 * The services that use each stored value in their spec or a running task, by {@link
 * storedValueKey}.
 */
export function storedValueUsers(
  state: ClusterState,
): ReadonlyMap<string, readonly StoredValueUser[]> {
  const tasks = tasksByService(state);
  const users = new Map<string, StoredValueUser[]>();
  for (const [service, { spec }] of [...state.services].sort(([a], [b]) => compareText(a, b))) {
    const running = (tasks.get(service) ?? [])
      .filter(({ desired, result }) => desired === "running" && result === undefined)
      .flatMap((task) => templateOf(state, task) ?? []);
    const templates = [...new Set([spec.template, ...running])];
    for (const reference of serviceValueReferences(spec, templates)) {
      const known = users.get(storedValueKey(reference)) ?? [];
      known.push({ service, version: reference.version });
      users.set(storedValueKey(reference), known);
    }
  }
  return users;
}

/** Names what needs a stored value for its backups, other than services and storage records. */
export function storageWithSecret(state: ClusterState, { kind, name }: ValueReference): string[] {
  if (kind !== "secret") return [];
  return [...recordsOf(state, "storage-class").values(), ...recordsOf(state, "volume").values()]
    .filter(({ record }) => record.backup?.secret === name)
    .map((each) => `${each.kind} ${each.name}`)
    .concat(state.clusterBackup?.spec?.secret === name ? "the cluster's state" : []);
}

/** The names of the storage records whose backups need a secret, in order. */
export function recordsWithSecret(
  state: ClusterState,
  { kind, name }: { readonly kind: string; readonly name: string },
): readonly string[] {
  if (kind !== "secret") return [];
  return [...protectedRecords(state)]
    .filter(([, { protection }]) => protection?.backup?.secret === name)
    .map(([record]) => record)
    .sort();
}

/** Pins each unversioned config and secret of a spec to its current version. */
export function pinValueVersions(state: ClusterState, spec: ServiceSpec): ServiceSpec {
  return mapValueMounts(spec, (use) => {
    const version = findValueVersion(state, use)?.version;
    return version === undefined ? use : { ...use, version };
  });
}

/**
 * For a dry run, which stores nothing: commands that stage placeholders for the missing versions.
 */
export function placeholderValueCommands(
  state: ClusterState,
  specs: readonly ServiceSpec[],
): Command[] {
  const missing = specs
    .flatMap(({ template }) => valueMountsOf(template))
    .filter((use) => findValueVersion(state, use) === undefined)
    .flatMap(({ kind, name, version }) => (version === undefined ? [] : { kind, name, version }))
    // Highest first, since a higher version would displace one that was staged before it.
    .sort((a, b) => b.version - a.version);
  const distinct = new Map(
    missing.map((each) => [`${storedValueKey(each)} ${each.version}`, each]),
  );
  return [...distinct.values()].map(({ version, ...value }) => ({
    kind: "put_value",
    value,
    version,
    body: { kind: "sealed", key: formatSealedKey("", activeGeneration(state)), box: "" },
    isStaged: true,
    nowMs: 0,
  }));
}
