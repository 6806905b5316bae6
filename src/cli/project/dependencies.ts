// Follows `depends_on` for every command that selects or orders services.

import type { ServiceView } from "../../api/contract/index.ts";
import type { DependencySpec, ServiceSpec } from "../../model/spec/index.ts";
import { isSwitchedOff } from "../../model/spec/service-queries.ts";

/** A service of a Compose file, or a deployed one. */
type Service = ServiceSpec | ServiceView;

function dependenciesOf(service: Service): readonly DependencySpec[] {
  const spec = "spec" in service ? service.spec : service;
  return spec.dependsOn ?? [];
}

export function dependsOn(dependent: Service, other: Service): boolean {
  return (
    dependent.namespace === other.namespace &&
    dependenciesOf(dependent).some(({ service }) => service === other.name)
  );
}

/** Returns the chosen services, followed by those of `all` that they need directly or indirectly. */
export function withDependencies<Each extends Service>(
  all: readonly Each[],
  chosen: readonly Each[],
): readonly Each[] {
  const keyOf = ({ namespace, name }: Service) => `${namespace}/${name}`;
  const selected = new Map(chosen.map((service) => [keyOf(service), service]));
  // The loop also visits the entries that it adds.
  for (const dependent of selected.values()) {
    for (const other of all) {
      if (dependsOn(dependent, other)) selected.getOrInsert(keyOf(other), other);
    }
  }
  return [...selected.values()];
}

/** Groups services in stop order: dependents before their dependencies. */
export function groupInStopOrder<Each extends Service>(
  services: readonly Each[],
): readonly (readonly Each[])[] {
  const groups: (readonly Each[])[] = [];
  let left = services;
  while (left.length > 0) {
    const needed = new Set(
      left.flatMap((each) => dependenciesOf(each).map((on) => `${each.namespace}/${on.service}`)),
    );
    const leaves = left.filter(({ namespace, name }) => !needed.has(`${namespace}/${name}`));
    // The parser rejects cycles. If there were one, its services would stop together.
    const group = leaves.length === 0 ? left : leaves;
    groups.push(group);
    left = left.filter((service) => !group.includes(service));
  }
  return groups;
}

/**
 * Implements `up --no-deps`: removes the dependencies that would keep the chosen services from
 * starting. Those that are met stay, so that `restart: true` and the stop order still apply.
 */
export function withoutUnmetDependencies(
  chosen: readonly ServiceSpec[],
  deployed: readonly ServiceView[],
  note: (text: string) => void,
): readonly ServiceSpec[] {
  return chosen.map((spec) => {
    const { dependsOn: declared = [], ...rest } = spec;
    const kept: DependencySpec[] = [];
    for (const dependency of declared) {
      const name = dependency.service;
      const isChosen = chosen.some((each) => each.name === name);
      const view = deployed.find((each) => each.name === name);
      const obstacle = isChosen ? undefined : findObstacle(dependency, view);
      if (obstacle === undefined || mountsVolumesOf(spec, name)) kept.push(dependency);
      else note(`notice: ${spec.name} does not wait for ${name}, which ${obstacle}\n`);
    }
    return kept.length === 0 ? rest : { ...rest, dependsOn: kept };
  });
}

/** With `volumes_from`, a container cannot be created without that of its source. */
function mountsVolumesOf({ template }: ServiceSpec, source: string): boolean {
  return [template, ...(template.pod?.others ?? [])].some(({ volumeSources = [] }) =>
    volumeSources.some(({ service }) => service === source),
  );
}

/** Says why the scheduler would wait for a dependency. Undefined if it would not. */
function findObstacle(
  { isRequired }: DependencySpec,
  view: ServiceView | undefined,
): string | undefined {
  if (view === undefined) return isRequired ? "is not deployed" : undefined;
  if (isSwitchedOff(view.spec)) return undefined;
  if (view.job !== null) {
    const run = view.job.runs.findLast(({ revision }) => revision === view.revision);
    return run?.state === "succeeded" ? undefined : "has not completed";
  }
  if (view.spec.isStopped) return "is stopped";
  const isIdle = view.desired === 0;
  return isIdle || view.updated > 0 || view.completed > 0 ? undefined : "is not ready";
}
