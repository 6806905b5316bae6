// Merges Compose services into pods and resolves the dependencies between the resulting services.

import { isJobMode, isSwitchedOff } from "../../model/spec/service-queries.ts";
import type { DependencySpec } from "../../model/spec/service-spec.ts";
import type { Diagnostics } from "../load/diagnostics.ts";
import type { Dependency } from "./compile-relations.ts";
import type { CompiledService } from "./compile-service.ts";
import { compilePod, externalDependencies, reportCycle } from "./pods/compile-pods.ts";
import { type PodGroup, type RelatedService, reportUnknownService } from "./pods/pod-groups.ts";
import { sortByDependencies } from "./start-order.ts";

type Member = RelatedService & { readonly compiled: CompiledService };

/** A cluster service, and the Compose services that it consists of. */
type Assembled = {
  readonly group: PodGroup;
  readonly members: readonly Member[];
  readonly service: CompiledService;
};

/** Returns the Compose services whose completion a service outside their pod waits for. */
export function findAwaitedServices(
  groups: readonly PodGroup[],
  services: readonly RelatedService[],
): ReadonlySet<string> {
  const podByMember = podsByMember(groups);
  return new Set(
    services.flatMap(({ name, relations }) =>
      relations.dependsOn
        .filter(
          (each) =>
            each.condition === "completed" && podByMember.get(each.name) !== podByMember.get(name),
        )
        .map((each) => each.name),
    ),
  );
}

/** Builds one cluster service per pod group, with its `dependsOn`. */
export function assembleServices(
  groups: readonly PodGroup[],
  members: readonly Member[],
  context: { readonly inactive: ReadonlySet<string>; readonly diagnostics: Diagnostics },
): readonly CompiledService[] {
  const byName = new Map(members.map((each) => [each.name, each]));
  const assembled = groups.map((group): Assembled => {
    const own = group.members.flatMap((name) => byName.get(name) ?? []);
    const service = assembleService(group, own, context.diagnostics);
    return { group, members: own, service };
  });
  checkNames(assembled, context.diagnostics);
  const byMember = new Map(
    assembled.flatMap((each) => each.group.members.map((name) => [name, each] as const)),
  );
  const services = assembled.map((each): CompiledService => {
    checkHealthChecks(each, byName);
    const dependsOn = resolveDependencies(each, byMember, context);
    if (dependsOn.length === 0) return each.service;
    const { service } = each;
    return { ...service, spec: { ...service.spec, dependsOn } };
  });
  checkCycles(assembled, services, context.diagnostics);
  return services;
}

function assembleService(
  group: PodGroup,
  members: readonly Member[],
  diagnostics: Diagnostics,
): CompiledService {
  const [only, ...others] = members;
  const isPlain =
    only !== undefined &&
    others.length === 0 &&
    only.relations.pod === undefined &&
    only.relations.networkOwner === undefined &&
    only.relations.volumesFrom.length === 0 &&
    !only.relations.dependsOn.some(({ name }) => name === only.name);
  return isPlain ? only.compiled : compilePod(group, members, diagnostics);
}

/** A pod must not have the name of a service that is not in it. */
function checkNames(assembled: readonly Assembled[], diagnostics: Diagnostics): void {
  const first = new Map<string, Assembled>();
  for (const each of assembled) {
    const { name } = each.group;
    const other = first.get(name);
    first.set(name, other ?? each);
    if (other === undefined) continue;
    const declaring = [...each.members, ...other.members].find(({ relations }) => relations.pod);
    const position = declaring?.relations.pod?.position ?? each.service.position;
    const message = `\`${name}\` is the name of a pod and of a service that is not in it`;
    diagnostics.problem(position, message, "rename the pod");
  }
}

function resolveDependencies(
  { group, members }: Assembled,
  byMember: ReadonlyMap<string, Assembled>,
  context: { readonly inactive: ReadonlySet<string>; readonly diagnostics: Diagnostics },
): DependencySpec[] {
  const found = new Map<string, DependencySpec>();
  for (const each of externalDependencies(group, members)) {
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
      condition: stricterCondition(condition, before?.condition ?? condition),
      isRequired: isRequired || (before?.isRequired ?? false),
      restart: restart || (before?.restart ?? false),
    });
  }
  return [...found].sort(([left], [right]) => (left < right ? -1 : 1)).map(([, each]) => each);
}

const conditionOrder = ["started", "healthy", "completed"] as const;

function stricterCondition(
  left: DependencySpec["condition"],
  right: DependencySpec["condition"],
): DependencySpec["condition"] {
  return conditionOrder.indexOf(left) < conditionOrder.indexOf(right) ? right : left;
}

function reportMissing(
  { name, position }: Dependency,
  known: Iterable<string>,
  {
    inactive,
    diagnostics,
  }: { readonly inactive: ReadonlySet<string>; readonly diagnostics: Diagnostics },
): void {
  if (!inactive.has(name)) {
    reportUnknownService({ text: name, position }, known, diagnostics);
    return;
  }
  const message = `the service \`${name}\` belongs to an inactive profile`;
  diagnostics.problem(
    position,
    message,
    "activate it with `--profile`, or write `required: false`",
  );
}

/** Only a job can satisfy `service_completed_successfully`. */
function checkCompletion(
  { condition, name, position }: Dependency,
  { service }: Assembled,
  diagnostics: Diagnostics,
): void {
  if (condition !== "completed" || isJobMode(service.spec.mode) || isSwitchedOff(service.spec))
    return;
  const message = `\`${name}\` is a long-running service, so it never completes`;
  diagnostics.problem(position, message, "give it `deploy: {mode: replicated-job}`");
}

/** `service_healthy` needs a health check, but only the engine knows if the image has one. */
function checkHealthChecks({ members }: Assembled, byName: ReadonlyMap<string, Member>): void {
  for (const { relations, diagnostics } of members) {
    for (const { name, condition, position } of relations.dependsOn) {
      const target = byName.get(name);
      if (condition !== "healthy" || target === undefined) continue;
      const { healthCheck, isHealthCheckDisabled } = target.compiled.spec.template;
      if (healthCheck !== undefined || isSwitchedOff(target.compiled.spec)) continue;
      if (isHealthCheckDisabled) {
        const message = `the health check of \`${name}\` is disabled, so it never becomes healthy`;
        diagnostics.problem(position, message, "enable it, or wait for `service_started`");
      } else {
        const message = `\`${name}\` has no \`healthcheck\`: unless its image has one, it counts as healthy once it runs`;
        diagnostics.remark(position, message, "add one to wait until it is ready");
      }
    }
  }
}

function checkCycles(
  assembled: readonly Assembled[],
  services: readonly CompiledService[],
  diagnostics: Diagnostics,
): void {
  const before = new Map(
    services.map(({ spec }) => [spec.name, (spec.dependsOn ?? []).map(({ service }) => service)]),
  );
  const order = sortByDependencies([...before.keys()], (name) => before.get(name) ?? []);
  if (order.kind === "ordered") return;
  const podByMember = podsByMember(assembled.map(({ group }) => group));
  const related = assembled.flatMap(({ group, members }) =>
    // The cycle consists of pod names, so positions must be looked up by those names too.
    members.map((each) => ({
      ...each,
      name: group.name,
      relations: {
        ...each.relations,
        dependsOn: each.relations.dependsOn.map((one) => ({
          ...one,
          name: podByMember.get(one.name) ?? one.name,
        })),
      },
    })),
  );
  reportCycle(order.items, related, diagnostics);
}

function podsByMember(groups: readonly PodGroup[]): ReadonlyMap<string, string> {
  return new Map(
    groups.flatMap(({ name, members }) => members.map((member) => [member, name] as const)),
  );
}
