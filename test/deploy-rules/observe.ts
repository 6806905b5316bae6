// What a cluster runs and serves, without the ids and addresses that every cluster has of its own.

import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { containerLabels } from "../../src/agent/runtime/index.ts";
import type { MemoryContainer } from "../../src/agent/runtime/memory-host.ts";
import { isSandbox } from "../../src/agent/runtime/sandbox.ts";
import type { TaskId } from "../../src/lib/index.ts";
import { type MountSpec, mapValueMounts, unmountedSecretsOf } from "../../src/model/spec/index.ts";
import { findValueVersion } from "../../src/model/state/index.ts";
import type { DiscoveryService } from "../../src/proxy/discovery/index.ts";
import type { Backend } from "../../src/proxy/route-table.ts";
import type { Cluster } from "./cluster.ts";

/** Values as JSON, by a path such as `route shop.test/ .options.allow`. */
export type Observation = ReadonlyMap<string, string>;

/** An object's uid, and the parts of names that derive from it: of a claim's volume, and of pods. */
const generatedId =
  /\b(?:[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}|[\da-f]{10}|(?<=_\w+-)[\da-f]{12})\b/g;

export async function observe(cluster: Cluster): Promise<Observation> {
  await cluster.refreshPodFiles();
  const facts = new Map<string, string>();
  const lists = [listSpecs, listCertificates, listContainers, listTable];
  const subjects = lists.flatMap((list) => [...list(cluster)]);
  for (const [subject, value] of subjects) flatten(`${subject} `, value, facts);
  return facts;
}

export function listDifferences(actual: Observation, expected: Observation): readonly string[] {
  return [...new Set([...actual.keys(), ...expected.keys()])]
    .filter((path) => actual.get(path) !== expected.get(path))
    .map((path) => `${path}: ${actual.get(path) ?? "none"}, not ${expected.get(path) ?? "none"}`);
}

/** Leaves out the specs and names of services, but not their containers, routes or ports. */
export function withoutRecords(observation: Observation, keys: readonly string[]): Observation {
  const subjects = keys.flatMap((key) => [`spec ${key} `, `name ${key} `]);
  return new Map(
    [...observation].filter(([path]) => !subjects.some((each) => path.startsWith(each))),
  );
}

function flatten(path: string, value: unknown, facts: Map<string, string>): void {
  if (value === undefined) return;
  const isLeaf = typeof value !== "object" || value === null || Array.isArray(value);
  if (isLeaf) facts.set(path, JSON.stringify(value).replaceAll(generatedId, "…"));
  else for (const [key, inner] of Object.entries(value)) flatten(`${path}.${key}`, inner, facts);
}

type Subject = readonly [name: string, value: unknown];

/** The number of a secret's version counts the past. The containers show its content. */
function* listSpecs({ state }: Cluster): Iterable<Subject> {
  for (const [key, { spec }] of state.get().services)
    yield [`spec ${key}`, mapValueMounts(spec, (mount) => ({ ...mount, version: 0 }))];
}

function* listCertificates({ state, keyService }: Cluster): Iterable<Subject> {
  for (const { spec } of state.get().services.values())
    for (const secret of unmountedSecretsOf(spec)) {
      const body = findValueVersion(state.get(), secret)?.body;
      const content = body?.kind === "sealed" ? keyService.openAsVoter(secret, body) : [];
      yield [`certificate ${secret.name}`, Buffer.from(content).toString()];
    }
}

function* listContainers({ host }: Cluster): Iterable<Subject> {
  const running = host.engine.containers.filter(({ state }) => state.kind === "running");
  const byService = Map.groupBy(running, ({ request }) => {
    const service = request.labels[containerLabels.service];
    return `${isSandbox(request) ? "sandbox" : "container"} ${service}`;
  });
  for (const [subject, containers] of byService)
    for (const [i, container] of containers.entries())
      yield [`${subject} #${i + 1}`, describeContainer(container)];
}

function describeContainer({ request: { template } }: MemoryContainer) {
  const mounts = template.mounts.map((mount) => [mount.target, describeMount(mount)]);
  const values = template.values?.map((mount) => ({ ...mount, version: 0 }));
  return { ...template, values, mounts: Object.fromEntries(mounts) };
}

/** The node's files are compared by content. */
function describeMount(mount: MountSpec) {
  const { kind, source = "" } = mount;
  if (kind !== "bind") return mount;
  if (statSync(source).isFile()) return { ...mount, source: readFileSync(source, "utf8") };
  const names = readdirSync(source).filter((name) => !name.startsWith(".."));
  const files = names.map((name) => [name, readFileSync(join(source, name), "utf8")]);
  return { ...mount, source: Object.fromEntries(files) };
}

function* listTable({ table, state }: Cluster): Iterable<Subject> {
  const { ports, hostRoutes, services, head } = table.get();
  const serviceOf = (id: TaskId) => state.get().tasks.get(id)?.service;
  const withReplicas = <Route extends { readonly backend: Backend }>(route: Route) => {
    const { backend } = route;
    const replicas = backend.endpoints.map((each) => `${serviceOf(each.taskId)}:${each.target}`);
    return { ...route, backend: { ...backend, endpoints: replicas.sort() } };
  };
  for (const [key, port] of ports) yield [`port ${key}`, withReplicas(port)];
  for (const [key, routes] of hostRoutes)
    for (const [i, route] of routes.entries())
      yield [`route ${key} #${i + 1}`, withReplicas(route)];
  for (const [key, service] of services) yield [`name ${key}`, describeName(service, serviceOf)];
  yield ["host", { privatePorts: head.names?.privatePorts }];
}

function describeName(service: DiscoveryService, serviceOf: (id: TaskId) => string | undefined) {
  const { address: _address, places: _places, tasks, ...settings } = service;
  const replicas = tasks
    .filter(({ rank }) => rank !== undefined)
    .map(({ id, tcp, udp, targets }) => JSON.stringify([serviceOf(id), tcp, udp, targets]));
  return { ...settings, replicas: replicas.sort() };
}
