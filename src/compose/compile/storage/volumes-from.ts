import { isSwitchedOff } from "../../../model/spec/service-queries.ts";
import type { MountSpec, VolumeSource } from "../../../model/spec/service-spec.ts";
import type { ProjectBudget } from "../../load/project-budget.ts";
import type { Dependency, MountSource } from "../compile-relations.ts";
import type { CompiledService } from "../compile-service.ts";
import { compileReplacement } from "../deploy/compile-replacement.ts";
import type { PodGroup, RelatedService } from "../pods/pod-groups.ts";
import { sortByDependencies } from "../start-order.ts";
import { mergeStorage } from "./compile-volumes.ts";

type Member = RelatedService & { readonly compiled: CompiledService };

/**
 * Compiles `volumes_from` between pods and services. Named volumes and paths are copied into the
 * spec, so that placement, locks and admission see them. Anonymous volumes and the image's are known
 * only to the node, which takes them from the source's container. The source never changes.
 */
export function resolveVolumesFrom<Service extends Member>(
  groups: readonly PodGroup[],
  members: readonly Service[],
  budget: ProjectBudget,
): readonly Service[] {
  const byName = new Map(members.map((each) => [each.name, each]));
  const groupByMember = new Map(
    groups.flatMap((group) => group.members.map((name) => [name, group])),
  );
  const sourcesOf = (name: string) => byName.get(name)?.relations.volumesFrom ?? [];
  const resolved = new Map<string, Member>();
  const visible = new Map<string, readonly MountSpec[]>();
  // A cycle or an unknown source is reported later, as a dependency.
  const order = sortByDependencies([...byName.keys()], (name) =>
    sourcesOf(name).map((each) => each.name),
  );
  for (const name of order.kind === "ordered" ? order.items : byName.keys()) {
    const member = byName.get(name);
    if (member === undefined) continue;
    for (const source of sourcesOf(name))
      budget.spendJson(visible.get(source.name), source.position);
    const mounts = overlay(member, visible);
    visible.set(name, mounts);
    const outer = sourcesOf(name)
      .map((each) => ({
        ...each,
        group: groupByMember.get(each.name),
        spec: resolved.get(each.name)?.compiled.spec,
      }))
      .filter(({ group }) => group !== groupByMember.get(name));
    resolved.set(name, outer.length === 0 ? member : withSources(member, outer, mounts));
  }
  return members.map((each) => ({ ...each, ...resolved.get(each.name) }));
}

/** For each target, a later source overrides an earlier one, and the container's own mount wins. */
function overlay(
  { relations, compiled }: Member,
  visible: ReadonlyMap<string, readonly MountSpec[]>,
): readonly MountSpec[] {
  const { mounts, values = [] } = compiled.spec.template;
  const inherited = relations.volumesFrom
    .flatMap(({ name, readOnly }) =>
      (visible.get(name) ?? []).map((mount) => ({
        ...mount,
        readOnly: readOnly || mount.readOnly,
      })),
    )
    .filter(({ kind, target }) => kind !== "tmpfs" && !values.some((use) => use.target === target));
  const byTarget = new Map([...inherited, ...mounts].map((mount) => [mount.target, mount]));
  return [...byTarget.values()].sort((left, right) => (left.target < right.target ? -1 : 1));
}

type OuterSource = MountSource & {
  readonly group: PodGroup | undefined;
  readonly spec: CompiledService["spec"] | undefined;
};

function withSources(
  member: Member,
  outer: readonly OuterSource[],
  visible: readonly MountSpec[],
): Member {
  const { compiled, relations, position, diagnostics } = member;
  const { spec, section } = compiled;
  // A template in a name would be expanded for the wrong task.
  const mounts = visible.filter(
    (mount) => spec.template.mounts.includes(mount) || mount.source?.includes("{{") === false,
  );
  const volumeSources = outer.flatMap((each) => compileSource(each, member) ?? []);
  const template = { ...spec.template, mounts, ...(volumeSources.length > 0 && { volumeSources }) };
  const isMounted = (name: string) => mounts.some(({ source }) => source === name);
  const storage = outer.map((each) => ({
    volumes: Object.fromEntries(
      Object.entries(each.spec?.volumes ?? {}).filter(([name]) => isMounted(name)),
    ),
    requiredPaths: each.spec?.requiredPaths?.filter(isMounted),
  }));
  const replacement = compileReplacement(section, section.child("deploy"), {
    kind: spec.mode.kind,
    template,
    position,
    diagnostics,
  });
  // An updated source may have different volumes, or run on another node.
  const dependencies = outer.map(
    (each): Dependency => ({
      name: each.name,
      position: each.position,
      condition: "started",
      isRequired: true,
      restart: true,
    }),
  );
  return {
    ...member,
    relations: {
      ...relations,
      dependsOn: [...relations.dependsOn, ...dependencies],
      volumesFrom: relations.volumesFrom.filter(
        ({ name }) => !outer.some((each) => each.name === name),
      ),
    },
    compiled: {
      ...compiled,
      spec: { ...spec, template, ...replacement, ...mergeStorage([spec, ...storage]) },
    },
  };
}

function compileSource(
  { name, readOnly, position, group, spec }: OuterSource,
  user: Member,
): VolumeSource | undefined {
  if (group === undefined || spec === undefined) return undefined;
  if (isSwitchedOff(spec)) {
    user.diagnostics.notice(
      position,
      `\`${name}\` has no replicas, so \`${user.name}\` gets only its named volumes and paths, not its anonymous volumes or those of its image`,
      "mount a named volume at each of those paths",
    );
    return undefined;
  }
  return { service: group.name, container: group.members.length > 1 ? name : "", readOnly };
}
