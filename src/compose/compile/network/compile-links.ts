// Compiles `links` and `external_links` into DNS aliases and start dependencies.

import { didYouMean } from "../../../lib/did-you-mean.ts";
import type { DependencySpec } from "../../../model/spec/service-spec.ts";
import type { Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";
import type { CompiledService } from "../compile-service.ts";

export type ServiceLink = {
  readonly target: string;
  readonly alias: string | undefined;
  /** Whether the target is a service in this manifest, which then starts first. */
  readonly isLocal: boolean;
};

export type LinkTargets = {
  /** Maps each service name in the manifest to its cluster service. */
  readonly known: ReadonlyMap<string, string>;
  /** The cluster services that hide their names on a network. */
  readonly hidden: ReadonlySet<string>;
};

export function compileLinks(section: Section, { known, hidden }: LinkTargets): ServiceLink[] {
  const { diagnostics } = section;
  return ["links", "external_links"].flatMap((key) => {
    const tree = section.tree(key);
    if (tree?.kind === "scalar" && tree.type === "null") return [];
    return section.texts(key).flatMap(({ text, position }) => {
      const [, name, alias] = /^([^\s:]+)(?::([^\s:]+))?$/.exec(text) ?? [];
      if (name === undefined) {
        const hint = "write `SERVICE` or `SERVICE:NAME`";
        diagnostics.problem(position, `\`${excerpt(text)}\` is not a valid link`, hint);
        return [];
      }
      const service = key === "links" ? known.get(name) : undefined;
      if (key === "links" && service === undefined) {
        const message = `there is no service \`${excerpt(name)}\` in this file to link to`;
        diagnostics.notice(
          position,
          message,
          () => didYouMean(name, known.keys()) ?? "remove the link, or use `external_links`",
        );
      }
      const target = service ?? name;
      const isLocal = service !== undefined;
      // The link gives such a service a name, even if that is its own.
      if (hidden.has(target)) return { target, alias: alias ?? name, isLocal };
      return { target, alias: alias === name || alias === service ? undefined : alias, isLocal };
    });
  });
}

/**
 * Makes services depend on their link targets, as Compose does. Swarm does not, so its files may
 * have link cycles. The link that would close a cycle adds no dependency.
 */
export function addLinkDependencies(
  services: readonly (CompiledService & { readonly links: readonly ServiceLink[] })[],
): readonly CompiledService[] {
  const dependencies = new Map(
    services.map(({ spec }) => [spec.name, [...(spec.dependsOn ?? [])]]),
  );
  return services.map(({ links, ...service }) => {
    const { spec } = service;
    const targets = new Set(links.flatMap(({ target, isLocal }) => (isLocal ? target : [])));
    if (targets.size === 0) return service;
    const dependsOn = dependencies.get(spec.name) ?? [];
    const dependents = findDependents(spec.name, dependencies);
    for (const each of dependsOn) targets.delete(each.service);
    for (const target of targets) {
      if (dependents.has(target) || !dependencies.has(target)) continue;
      dependsOn.push({ service: target, condition: "started", isRequired: true, restart: false });
    }
    dependsOn.sort((a, b) => (a.service < b.service ? -1 : 1));
    return dependsOn.length === 0 ? service : { ...service, spec: { ...spec, dependsOn } };
  });
}

/** Returns the service and its transitive dependents. */
function findDependents(
  name: string,
  dependencies: ReadonlyMap<string, readonly DependencySpec[]>,
): ReadonlySet<string> {
  const direct = new Map<string, string[]>(dependencies.keys().map((each) => [each, []]));
  for (const [dependent, all] of dependencies)
    for (const { service } of all) direct.get(service)?.push(dependent);
  const found = new Set([name]);
  for (const each of found) for (const dependent of direct.get(each) ?? []) found.add(dependent);
  return found;
}
