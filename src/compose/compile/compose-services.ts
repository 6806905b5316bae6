// Merges Compose services into pods and resolves the dependencies between the resulting services.

import { isJobMode, isSwitchedOff } from "../../model/spec/service-queries.ts";
import type { DependencySpec } from "../../model/spec/service-spec.ts";
import type { Diagnostics } from "../load/diagnostics.ts";
import type { Dependency } from "./compile-relations.ts";
import type { CompiledService } from "./compile-service.ts";
import { compilePod, outerDependencies, reportCircle } from "./pods/compile-pods.ts";
import { type PodGroup, type Related, reportUnknown } from "./pods/pod-groups.ts";
import { startOrder } from "./start-order.ts";

type Member = Related & { readonly compiled: CompiledService };

/** A cluster service, and the Compose services that it consists of. */
type Composed = {
  readonly group: PodGroup;
  readonly members: readonly Member[];
  readonly service: CompiledService;
};

/** Returns the Compose services whose completion a service outside their pod waits for. */
export function awaitedServices(
  groups: readonly PodGroup[],
  services: readonly Related[],
): ReadonlySet<string> {
  const podOf = podsByMember(groups);
  return new Set(
    services.flatMap(({ name, relations }) =>
      relations.dependsOn
        .filter(
          (each) => each.condition === "completed" && podOf.get(each.name) !== podOf.get(name),
        )
        .map((each) => each.name),
    ),
  );
}

/** Builds one cluster service per pod group, with its `dependsOn`. */
export function composeServices(
  groups: readonly PodGroup[],
  members: readonly Member[],
  context: { readonly leftOut: ReadonlySet<string>; readonly diagnostics: Diagnostics },
): readonly CompiledService[] {
  const byName = new Map(members.map((each) => [each.name, each]));
  const composed = groups.map((group): Composed => {
    const own = group.members.flatMap((name) => byName.get(name) ?? []);
    const service = composeOne(group, own, context.diagnostics);
    return { group, members: own, service };
  });
  checkNames(composed, context.diagnostics);
  const byMember = new Map(
    composed.flatMap((each) => each.group.members.map((name) => [name, each] as const)),
  );
  const services = composed.map((each): CompiledService => {
    checkHealthChecks(each, byName);
    const dependsOn = dependenciesOf(each, byMember, context);
    if (dependsOn.length === 0) return each.service;
    const { service } = each;
    return { ...service, spec: { ...service.spec, dependsOn } };
  });
  checkCircles(composed, services, context.diagnostics);
  return services;
}

function composeOne(
  group: PodGroup,
  members: readonly Member[],
  diagnostics: Diagnostics,
): CompiledService {
  const [only, ...others] = members;
  const isPlain =
    only !== undefined &&
    others.length === 0 &&
    only.relations.pod === undefined &&
    only.relations.networkOf === undefined &&
    only.relations.volumesFrom.length === 0 &&
    !only.relations.dependsOn.some(({ name }) => name === only.name);
  return isPlain ? only.compiled : compilePod(group, members, diagnostics);
}

/** A pod must not have the name of a service that is not in it. */
function checkNames(composed: readonly Composed[], diagnostics: Diagnostics): void {
  const first = new Map<string, Composed>();
  for (const each of composed) {
    const { name } = each.group;
    const other = first.get(name);
    first.set(name, other ?? each);
    if (other === undefined) continue;
    const said = [...each.members, ...other.members].find(({ relations }) => relations.pod);
    const position = said?.relations.pod?.position ?? each.service.position;
    const what = `\`${name}\` is the name of a pod and of a service that is not in it`;
    diagnostics.problem(position, what, "rename the pod");
  }
}

function dependenciesOf(
  { group, members }: Composed,
  byMember: ReadonlyMap<string, Composed>,
  context: { readonly leftOut: ReadonlySet<string>; readonly diagnostics: Diagnostics },
): DependencySpec[] {
  const found = new Map<string, DependencySpec>();
  for (const each of outerDependencies(group, members)) {
    const target = byMember.get(each.name);
    if (target === undefined) {
      if (each.isRequired) reportMissing(each, byMember.keys(), context);
      continue;
    }
    checkCompletion(each, target, context.diagnostics);
    const { condition, isRequired, restart } = each;
    const service = target.group.name;
    const before = found.get(service);
    found.set(service, {
      service,
      // If two containers of a pod share a dependency, the stricter condition wins.
      condition: further(condition, before?.condition ?? condition),
      isRequired: isRequired || (before?.isRequired ?? false),
      restart: restart || (before?.restart ?? false),
    });
  }
  return [...found].sort(([left], [right]) => (left < right ? -1 : 1)).map(([, each]) => each);
}

const progress = ["started", "healthy", "completed"] as const;

function further(
  left: DependencySpec["condition"],
  right: DependencySpec["condition"],
): DependencySpec["condition"] {
  return progress.indexOf(left) < progress.indexOf(right) ? right : left;
}

function reportMissing(
  { name, position }: Dependency,
  known: Iterable<string>,
  {
    leftOut,
    diagnostics,
  }: { readonly leftOut: ReadonlySet<string>; readonly diagnostics: Diagnostics },
): void {
  if (!leftOut.has(name)) {
    reportUnknown({ text: name, position }, known, diagnostics);
    return;
  }
  const what = `the service \`${name}\` belongs to an inactive profile`;
  diagnostics.problem(position, what, "activate it with `--profile`, or write `required: false`");
}

/** Only a job can satisfy `service_completed_successfully`. */
function checkCompletion(
  { condition, name, position }: Dependency,
  { service }: Composed,
  diagnostics: Diagnostics,
): void {
  if (condition !== "completed" || isJobMode(service.spec.mode) || isSwitchedOff(service.spec))
    return;
  const what = `\`${name}\` is a long-running service, so it never completes`;
  diagnostics.problem(position, what, "give it `deploy: {mode: replicated-job}`");
}

/** `service_healthy` needs a health check, but only the engine knows if the image has one. */
function checkHealthChecks({ members }: Composed, byName: ReadonlyMap<string, Member>): void {
  for (const { relations, diagnostics } of members) {
    for (const { name, condition, position } of relations.dependsOn) {
      const target = byName.get(name);
      if (condition !== "healthy" || target === undefined) continue;
      const { healthCheck, isHealthCheckDisabled } = target.compiled.spec.template;
      if (healthCheck !== undefined || isSwitchedOff(target.compiled.spec)) continue;
      if (isHealthCheckDisabled) {
        const what = `the health check of \`${name}\` is disabled, so it never becomes healthy`;
        diagnostics.problem(position, what, "enable it, or wait for `service_started`");
      } else {
        const what = `\`${name}\` has no \`healthcheck\`: unless its image has one, it counts as healthy once it runs`;
        diagnostics.remark(position, what);
      }
    }
  }
}

function checkCircles(
  composed: readonly Composed[],
  services: readonly CompiledService[],
  diagnostics: Diagnostics,
): void {
  const before = new Map(
    services.map(({ spec }) => [spec.name, (spec.dependsOn ?? []).map(({ service }) => service)]),
  );
  const order = startOrder([...before.keys()], (name) => before.get(name) ?? []);
  if (order.kind === "ordered") return;
  const podOf = podsByMember(composed.map(({ group }) => group));
  const related = composed.flatMap(({ group, members }) =>
    // The cycle consists of pod names, so positions must be looked up by those names too.
    members.map((each) => ({
      ...each,
      name: group.name,
      relations: {
        ...each.relations,
        dependsOn: each.relations.dependsOn.map((one) => ({
          ...one,
          name: podOf.get(one.name) ?? one.name,
        })),
      },
    })),
  );
  reportCircle(order.items, related, diagnostics);
}

function podsByMember(groups: readonly PodGroup[]): ReadonlyMap<string, string> {
  return new Map(
    groups.flatMap(({ name, members }) => members.map((member) => [member, name] as const)),
  );
}
