// Finds which services refer to which secrets, configs and registry credentials.

import type { ServiceKey } from "../../../lib/index.ts";
import { loginName, registryOf } from "../../spec/images/registry-login.ts";
import {
  containersOf,
  imagesOfContainer,
  ingressValuesOf,
  mapValueUses,
  type ServiceSpec,
  type TaskTemplate,
  valueUsesOf,
} from "../../spec/index.ts";
import { type ClusterState, compareText, templateOf } from "../cluster-state.ts";
import type { Command } from "../fsm/command.ts";
import { findVersion, type ValueReference, valueKey } from "./values.ts";

/**
 * The names of the credentials for an image, in order of preference: the namespaces', then the
 * cluster-wide one.
 */
export function loginsOf(namespaces: readonly string[], image: string): readonly string[] {
  return [...namespaces, undefined].map((namespace) => loginName(registryOf(image), namespace));
}

/**
 * The stored values needed to start a task of this template. Its registry credentials are optional.
 */
export function referencesOf(namespace: string, template: TaskTemplate): readonly ValueReference[] {
  const logins = containersOf(template)
    .flatMap((each) => imagesOfContainer(each.template))
    .flatMap((image) => loginsOf([namespace], image));
  return [...valueUsesOf(template), ...logins.map((name) => ({ kind: "login", name }) as const)];
}

/** The stored values that a service's ingress rules and the given templates refer to. */
export function referencesOfService(
  spec: ServiceSpec,
  templates: readonly TaskTemplate[],
): readonly ValueReference[] {
  return [
    ...templates.flatMap((each) => referencesOf(spec.namespace, each)),
    ...ingressValuesOf(spec),
  ];
}

export type ValueUser = { readonly service: ServiceKey; readonly version: number | undefined };

/**
 * The services that use each stored value in their spec or a running task, by {@link
 * storedValueKey}.
 */
export function valueUsers(state: ClusterState): ReadonlyMap<string, readonly ValueUser[]> {
  const tasks = Map.groupBy(state.tasks.values(), ({ service }) => service);
  const users = new Map<string, ValueUser[]>();
  for (const [service, { spec }] of [...state.services].sort(([a], [b]) => compareText(a, b))) {
    const running = (tasks.get(service) ?? [])
      .filter(({ desired, result }) => desired === "running" && result === undefined)
      .flatMap((task) => templateOf(state, task) ?? []);
    const templates = [...new Set([spec.template, ...running])];
    for (const reference of referencesOfService(spec, templates)) {
      const known = users.get(valueKey(reference)) ?? [];
      known.push({ service, version: reference.version });
      users.set(valueKey(reference), known);
    }
  }
  return users;
}

/** Pins each unversioned config and secret of a spec to its current version. */
export function withValueVersions(state: ClusterState, spec: ServiceSpec): ServiceSpec {
  return mapValueUses(spec, (use) => {
    const version = findVersion(state, use)?.version;
    return version === undefined ? use : { ...use, version };
  });
}

/**
 * For a dry run, which stores nothing: commands that stage placeholders for the missing versions.
 */
export function supposedValues(state: ClusterState, specs: readonly ServiceSpec[]): Command[] {
  const missing = specs
    .flatMap(({ template }) => valueUsesOf(template))
    .filter((use) => findVersion(state, use) === undefined)
    .flatMap(({ kind, name, version }) => (version === undefined ? [] : { kind, name, version }))
    // Highest first, since a higher version would displace one that was staged before it.
    .sort((a, b) => b.version - a.version);
  const distinct = new Map(missing.map((each) => [`${valueKey(each)} ${each.version}`, each]));
  return [...distinct.values()].map(({ version, ...value }) => ({
    kind: "put_value",
    value,
    version,
    body: { kind: "sealed", key: "", box: "" },
    isStaged: true,
    nowMs: 0,
  }));
}
