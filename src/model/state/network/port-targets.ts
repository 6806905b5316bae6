// Ports and routes belong to a service, but the container port behind each belongs to a revision.
// The history notes each change, so that old tasks keep their traffic and a rollback is complete.

import type { IngressRule, PortSpec, ServiceSpec } from "../../spec/index.ts";
import type { RevisionRecord, Service } from "../cluster-state.ts";
import type { Task } from "../task.ts";

/** A published port or an ingress rule. */
export type EntryPoint = PortSpec | Pick<IngressRule, "host" | "path" | "port">;

/** What clients connect to. It is stored in the history. */
function keyOf(entry: EntryPoint): string {
  if ("host" in entry) return `route ${entry.host}${entry.path}`;
  return `${entry.protocol} ${entry.address ?? ""}:${entry.published}+${entry.count ?? 1}`;
}

function targetOf(entry: EntryPoint): number {
  return "host" in entry ? entry.port : entry.target;
}

/** Ports in mode `host` are part of the template. */
function listTargets({ ports, ingress }: ServiceSpec): ReadonlyMap<string, number> {
  const entries = [...ports.filter(({ mode }) => mode === "ingress"), ...ingress];
  return new Map(entries.map((entry) => [keyOf(entry), targetOf(entry)]));
}

/** What a new revision's record must note. Empty if no entry point gets another container port. */
export function noteReplacedTargets(
  before: ServiceSpec,
  after: ServiceSpec,
): Pick<RevisionRecord, "replacedTargets"> {
  const next = listTargets(after);
  const replaced = [...listTargets(before)].filter(
    ([key, target]) => next.has(key) && next.get(key) !== target,
  );
  return replaced.length === 0 ? {} : { replacedTargets: Object.fromEntries(replaced) };
}

/** Where an entry point leads in a task: to its own revision's port, if it lacks the current one. */
export function targetOfTask(service: Service, entry: EntryPoint, { revision }: Task): number {
  const current = targetOf(entry);
  if (service.templates.get(revision)?.exposedPorts.includes(current)) return current;
  return targetAtRevision(service, entry, revision);
}

function targetAtRevision(service: Service, entry: EntryPoint, revision: number): number {
  for (const record of service.revisions ?? []) {
    const replaced = record.replacedTargets?.[keyOf(entry)];
    if (record.revision > revision && replaced !== undefined) return replaced;
  }
  return targetOf(entry);
}

/** The service's spec, with the container ports of an earlier revision. */
export function withTargetsOf(service: Service, revision: number): ServiceSpec {
  const { spec } = service;
  const restore = (entry: EntryPoint) => targetAtRevision(service, entry, revision);
  return {
    ...spec,
    ports: spec.ports.map((port) => ({ ...port, target: restore(port) })),
    ingress: spec.ingress.map((rule) => ({ ...rule, port: restore(rule) })),
  };
}
