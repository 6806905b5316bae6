import { maxPodContainers } from "../../../model/spec/limits.ts";
import { isJobMode, isSwitchedOff } from "../../../model/spec/service-queries.ts";
import type { PodContainer, TaskTemplate } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Dependency } from "../compile-relations.ts";
import type { CompiledService } from "../compile-service.ts";
import { compileAutoscale } from "../deploy/autoscale.ts";
import { compileRolling } from "../deploy/compile-rolling.ts";
import { startOrder } from "../start-order.ts";
import { storageOf } from "../storage/compile-volumes.ts";
import type { PodGroup, Related } from "./pod-groups.ts";
import { checkGuest, checkSetup, chooseHead } from "./pod-keys.ts";

type Member = Related & { readonly compiled: CompiledService };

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
  const setups = setupsOf(members);
  const ordered = inStartOrder(members, setups, diagnostics);
  const runsFirst = ordered.filter(({ name }) => setups.has(name));
  const [main, ...companions] = ordered.filter(({ name }) => !setups.has(name));
  const [any] = members;
  if (main === undefined || any === undefined) return fallback(members);
  for (const each of runsFirst) checkSetup(each, byName, setups);
  for (const each of companions) checkGuest(each, main.name);
  const head = chooseHead(members) ?? main;
  const { spec } = head.compiled;
  if (head !== main && isSwitchedOff(spec)) {
    const what = `\`${head.name}\` has no replicas, which disables the whole pod \`${group.name}\``;
    diagnostics.notice(head.position, what, "to disable one container, give it `profiles`");
  }
  const isJob = isJobMode(spec.mode);
  const own = main.compiled.spec.template;
  const others: PodContainer[] = [
    ...runsFirst.map((each) => containerOf(each, { role: "init", byName, isJob })),
    ...companions.map((each) => containerOf(each, { role: "companion", byName, isJob })),
  ];
  if (others.length > maxPodContainers) {
    const what = `the pod \`${group.name}\` has ${others.length + 1} containers; at most ${maxPodContainers + 1} are allowed`;
    diagnostics.problem(main.position, what);
  }
  const together = [main, ...companions].map(({ compiled }) => compiled);
  const template: TaskTemplate = {
    ...own,
    // The containers share a network namespace, so the ports belong to the pod.
    exposedPorts: numbers(together.flatMap((each) => each.spec.template.exposedPorts)),
    hostPorts: together.flatMap((each) => each.spec.template.hostPorts),
    restart: spec.template.restart,
    ...mountSources(main),
    ...(others.length > 0 && { pod: { main: main.name, others } }),
  };
  const rolling = compileRolling(head.compiled.section, head.compiled.section.child("deploy"), {
    kind: spec.mode.kind,
    template,
    position: head.position,
    diagnostics: head.diagnostics,
  });
  const extensions = extensionsOf(main, [...runsFirst, ...companions]);
  const { extensions: _own, rollback: _rollback, failover: _failover, ...rest } = spec;
  return {
    ...main.compiled,
    ports: together.flatMap(({ ports }) => ports),
    rules: together.flatMap(({ rules }) => rules),
    spec: {
      ...rest,
      name: group.name,
      template,
      ports: together.flatMap((each) => each.spec.ports),
      ingress: together.flatMap((each) => each.spec.ingress),
      ...rolling,
      ...compileAutoscale(head.compiled.section, { mode: spec.mode, template }),
      ...storageOf(members.map(({ compiled }) => compiled.spec)),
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
function setupsOf(members: readonly Member[]): ReadonlySet<string> {
  const names = new Set(members.map(({ name }) => name));
  return new Set(
    members.flatMap(({ relations }) =>
      relations.dependsOn
        .filter(({ name, condition }) => condition === "completed" && names.has(name))
        .map(({ name }) => name),
    ),
  );
}

function inStartOrder(
  members: readonly Member[],
  setups: ReadonlySet<string>,
  diagnostics: Diagnostics,
): readonly Member[] {
  const byName = new Map(members.map((each) => [each.name, each]));
  const before = (name: string): readonly string[] => {
    const { dependsOn = [], networkOf, volumesFrom = [] } = byName.get(name)?.relations ?? {};
    return [
      ...(networkOf === undefined ? [] : [networkOf.text]),
      ...dependsOn.map((each) => each.name),
      ...volumesFrom.map((each) => each.name),
    ];
  };
  // File order determines the order of init containers and the main container. Sidecars are sorted
  // by name, so that reordering them does not change the spec.
  const isFirst = new Set<string>(setups);
  const written = members.map(({ name }) => name);
  const order = startOrder(written, before);
  if (order.kind === "cycle") {
    reportCircle(order.items, members, diagnostics);
    return members;
  }
  const main = order.items.find((name) => !setups.has(name));
  if (main !== undefined) isFirst.add(main);
  const companions = written.filter((name) => !isFirst.has(name)).sort();
  const all = startOrder(
    [...order.items.filter((name) => isFirst.has(name)), ...companions],
    before,
  );
  return all.items.flatMap((name) => byName.get(name) ?? []);
}

/** Reports a dependency cycle, in which each item depends on the next. */
export function reportCircle(
  circle: readonly string[],
  members: readonly Related[],
  diagnostics: Diagnostics,
): void {
  const [first = "", second = first] = circle;
  const one = members.find(({ name }) => name === first);
  const place =
    one?.relations.dependsOn.find(({ name }) => name === second)?.position ??
    one?.relations.networkOf?.position ??
    one?.position;
  if (place === undefined) return;
  const names = [...circle, first].map((name) => `\`${name}\``).join(" -> ");
  diagnostics.problem(place, `dependency cycle: ${names}`, "remove one of the dependencies");
}

function containerOf(
  member: Member,
  of: {
    readonly role: PodContainer["role"];
    readonly byName: ReadonlyMap<string, Member>;
    readonly isJob: boolean;
  },
): PodContainer {
  const { name, compiled, relations } = member;
  const { pod: _pod, networkMode: _mode, ...template } = compiled.spec.template;
  const healthy = relations.dependsOn
    .filter((each) => each.condition === "healthy" && of.byName.has(each.name))
    .map((each) => each.name);
  return {
    ...template,
    name,
    role: of.role,
    // Ports belong to the main container.
    exposedPorts: [],
    hostPorts: [],
    restart: restartOf(member, of),
    ...mountSources(member),
    ...(healthy.length > 0 && { startsAfterHealthy: [...new Set(healthy)].sort() }),
  };
}

/** A pod restarts as a whole, so the policy only decides whether a container may exit cleanly. */
function restartOf(
  { compiled }: Member,
  { role, isJob }: { readonly role: PodContainer["role"]; readonly isJob: boolean },
): TaskTemplate["restart"] {
  const { condition } = compiled.spec.template.restart;
  const isSaid = compiled.section.has("restart");
  const mayEnd = role === "init" || (isSaid ? condition !== "any" : isJob);
  return { condition: mayEnd ? "on-failure" : "any", delayMs: 0, windowMs: 0 };
}

function mountSources({ relations }: Member): Pick<TaskTemplate, "volumesFrom"> {
  // A later entry for the same container replaces an earlier one.
  const unique = new Map(relations.volumesFrom.map(({ name, readOnly }) => [name, readOnly]));
  const volumesFrom = [...unique].map(([container, readOnly]) => ({ container, readOnly }));
  return volumesFrom.length > 0 ? { volumesFrom } : {};
}

function extensionsOf(main: Member, others: readonly Member[]) {
  const { extensions } = main.compiled.spec;
  const theirs = others.flatMap(({ name, compiled }) =>
    compiled.spec.extensions === undefined ? [] : [[name, compiled.spec.extensions] as const],
  );
  return {
    ...(extensions !== undefined && { extensions }),
    ...(theirs.length > 0 && { containerExtensions: Object.fromEntries(theirs) }),
  };
}

function numbers(all: readonly number[]): number[] {
  return [...new Set(all)].sort((left, right) => left - right);
}

/** Returns the dependencies on services outside the pod. */
export function outerDependencies(
  group: PodGroup,
  members: readonly Related[],
): readonly Dependency[] {
  const own = new Set(group.members);
  return members.flatMap(({ relations }) =>
    relations.dependsOn.filter(({ name }) => !own.has(name)),
  );
}
