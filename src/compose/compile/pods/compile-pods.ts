import { withoutDatabaseRollback } from "../../../model/spec/database.ts";
import { maxPodContainers } from "../../../model/spec/limits.ts";
import { isJobMode, isSwitchedOff } from "../../../model/spec/service-queries.ts";
import type { PodContainer, TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Dependency } from "../compile-relations.ts";
import { type CompiledService, sortedNumbers } from "../compile-service.ts";
import { compileAutoscale } from "../deploy/autoscale.ts";
import { compileReplacement } from "../deploy/compile-replacement.ts";
import { sortByDependencies } from "../start-order.ts";
import { mergeStorage } from "../storage/compile-volumes.ts";
import type { PodGroup, RelatedService } from "./pod-groups.ts";
import { checkInitContainer, checkSidecar, findPodHead } from "./pod-keys.ts";

type Member = RelatedService & { readonly compiled: CompiledService };

/**
 * Merges the containers of a pod into one service. Those whose completion others wait for become
 * init containers. The first of the rest is the main container, whose network all share.
 */
export function compilePod(
  group: PodGroup,
  members: readonly Member[],
  diagnostics: Diagnostics,
): CompiledService {
  const byName = new Map(members.map((each) => [each.name, each]));
  const initContainers = findInitContainers(members);
  const ordered = sortContainers(members, initContainers, diagnostics);
  const runsFirst = ordered.filter(({ name }) => initContainers.has(name));
  const [main, ...sidecars] = ordered.filter(({ name }) => !initContainers.has(name));
  const [any] = members;
  if (main === undefined || any === undefined) return fallback(members);
  for (const each of runsFirst) checkInitContainer(each, byName, initContainers);
  for (const each of sidecars) checkSidecar(each, main.name);
  const head = findPodHead(members) ?? main;
  const { spec } = head.compiled;
  if (head !== main && isSwitchedOff(spec)) {
    const message = `\`${head.name}\` has no replicas, which disables the whole pod \`${group.name}\``;
    diagnostics.notice(head.position, message, "to disable one container, give it `profiles`");
  }
  const isJob = isJobMode(spec.mode);
  const own = main.compiled.spec.template;
  const others: PodContainer[] = [
    ...runsFirst.map((each) => toPodContainer(each, { role: "init", byName, isJob })),
    ...sidecars.map((each) => toPodContainer(each, { role: "companion", byName, isJob })),
  ];
  if (others.length > maxPodContainers) {
    const message = `the pod \`${group.name}\` has ${others.length + 1} containers; at most ${maxPodContainers + 1} are allowed`;
    diagnostics.problem(main.position, message, "move some services out of the pod");
  }
  const longRunning = [main, ...sidecars].map(({ compiled }) => compiled);
  const template: TaskTemplate = {
    ...own,
    // The containers share a network namespace, so the ports belong to the pod.
    exposedPorts: sortedNumbers(longRunning.flatMap((each) => each.spec.template.exposedPorts)),
    hostPorts: longRunning.flatMap((each) => each.spec.template.hostPorts),
    restart: spec.template.restart,
    ...mountSources(main),
    ...(others.length > 0 && { pod: { main: main.name, others } }),
  };
  const replacement = compileReplacement(
    head.compiled.section,
    head.compiled.section.child("deploy"),
    {
      kind: spec.mode.kind,
      template,
      position: head.position,
      diagnostics: head.diagnostics,
    },
  );
  const extensions = collectExtensions(main, [...runsFirst, ...sidecars]);
  const {
    extensions: _own,
    rollback: _rollback,
    failover: _failover,
    ...rest
  } = withoutDatabaseRollback(spec);
  return {
    ...main.compiled,
    ports: longRunning.flatMap(({ ports }) => ports),
    rules: longRunning.flatMap(({ rules }) => rules),
    spec: {
      ...rest,
      name: group.name,
      template,
      ports: longRunning.flatMap((each) => each.spec.ports),
      ingress: longRunning.flatMap((each) => each.spec.ingress),
      ...replacement,
      ...compileAutoscale(head.compiled.section, { mode: spec.mode, template }),
      ...mergeStorage(members.map(({ compiled }) => compiled.spec)),
      ...extensions,
    },
  };
}

/** Returns a placeholder for an invalid pod, whose error has already been reported. */
function fallback([first]: readonly Member[]): CompiledService {
  if (first === undefined) throw new Error("A pod has at least one container.");
  return first.compiled;
}

/** Returns the containers whose completion another container of the pod waits for. */
function findInitContainers(members: readonly Member[]): ReadonlySet<string> {
  const names = new Set(members.map(({ name }) => name));
  return new Set(
    members.flatMap(({ relations }) =>
      relations.dependsOn
        .filter(({ name, condition }) => condition === "completed" && names.has(name))
        .map(({ name }) => name),
    ),
  );
}

function sortContainers(
  members: readonly Member[],
  initContainers: ReadonlySet<string>,
  diagnostics: Diagnostics,
): readonly Member[] {
  const byName = new Map(members.map((each) => [each.name, each]));
  const before = (name: string): readonly string[] => {
    const { dependsOn = [], networkOwner, volumesFrom = [] } = byName.get(name)?.relations ?? {};
    return [
      ...(networkOwner === undefined ? [] : [networkOwner.text]),
      ...dependsOn.map((each) => each.name),
      ...volumesFrom.map((each) => each.name),
    ];
  };
  // File order determines the order of init containers and the main container. Sidecars are sorted
  // by name, so that reordering them does not change the spec.
  const isFirst = new Set<string>(initContainers);
  const written = members.map(({ name }) => name);
  const order = sortByDependencies(written, before);
  if (order.kind === "cycle") {
    reportCycle(order.items, members, diagnostics);
    return members;
  }
  const main = order.items.find((name) => !initContainers.has(name));
  if (main !== undefined) isFirst.add(main);
  const sidecars = written.filter((name) => !isFirst.has(name)).sort();
  const all = sortByDependencies(
    [...order.items.filter((name) => isFirst.has(name)), ...sidecars],
    before,
  );
  return all.items.flatMap((name) => byName.get(name) ?? []);
}

/** Reports a dependency cycle, in which each item depends on the next. */
export function reportCycle(
  cycle: readonly string[],
  members: readonly RelatedService[],
  diagnostics: Diagnostics,
): void {
  const [first = "", second = first] = cycle;
  const one = members.find(({ name }) => name === first);
  const position =
    one?.relations.dependsOn.find(({ name }) => name === second)?.position ??
    one?.relations.networkOwner?.position ??
    one?.position;
  if (position === undefined) return;
  const names = [...cycle, first].map((name) => `\`${name}\``).join(" -> ");
  diagnostics.problem(position, `dependency cycle: ${names}`, "remove one of the dependencies");
}

function toPodContainer(
  member: Member,
  options: {
    readonly role: PodContainer["role"];
    readonly byName: ReadonlyMap<string, Member>;
    readonly isJob: boolean;
  },
): PodContainer {
  const { name, compiled, relations } = member;
  const { pod: _pod, networkMode: _mode, ...template } = compiled.spec.template;
  const healthy = relations.dependsOn
    .filter((each) => each.condition === "healthy" && options.byName.has(each.name))
    .map((each) => each.name);
  return {
    ...template,
    name,
    role: options.role,
    // Ports belong to the main container.
    exposedPorts: [],
    hostPorts: [],
    restart: compileContainerRestart(member, options),
    ...mountSources(member),
    ...(healthy.length > 0 && { startsAfterHealthy: [...new Set(healthy)].sort() }),
  };
}

/** A pod restarts as a whole, so the policy only decides whether a container may exit cleanly. */
function compileContainerRestart(
  { compiled }: Member,
  { role, isJob }: { readonly role: PodContainer["role"]; readonly isJob: boolean },
): TaskTemplate["restart"] {
  const { condition } = compiled.spec.template.restart;
  const isExplicit = compiled.section.has("restart");
  const mayExit = role === "init" || (isExplicit ? condition !== "any" : isJob);
  return { condition: mayExit ? "on-failure" : "any", delayMs: 0, windowMs: 0 };
}

function mountSources({ relations }: Member): Pick<TaskTemplate, "volumesFrom"> {
  // A later entry for the same container replaces an earlier one.
  const unique = new Map(relations.volumesFrom.map(({ name, readOnly }) => [name, readOnly]));
  const volumesFrom = [...unique].map(([container, readOnly]) => ({ container, readOnly }));
  return volumesFrom.length > 0 ? { volumesFrom } : {};
}

function collectExtensions(main: Member, others: readonly Member[]) {
  const { extensions } = main.compiled.spec;
  const theirs = others.flatMap(({ name, compiled }) =>
    compiled.spec.extensions === undefined ? [] : [[name, compiled.spec.extensions] as const],
  );
  return {
    ...(extensions !== undefined && { extensions }),
    ...(theirs.length > 0 && { containerExtensions: Object.fromEntries(theirs) }),
  };
}

/** Returns the dependencies on services outside the pod. */
export function externalDependencies(
  group: PodGroup,
  members: readonly RelatedService[],
): readonly Dependency[] {
  const own = new Set(group.members);
  return members.flatMap(({ relations }) =>
    relations.dependsOn.filter(({ name }) => !own.has(name)),
  );
}
