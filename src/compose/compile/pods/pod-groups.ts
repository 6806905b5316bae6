// Groups Compose services into pods.

import { didYouMean } from "../../../lib/did-you-mean.ts";
import { serviceNameRule, servicePattern } from "../../../model/spec/service-name.ts";
import type { Manifest, Position } from "../../../model/spec/service-spec.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Section } from "../../load/section.ts";
import { excerpt } from "../../schema/tree.ts";
import type { Relations } from "../compile-relations.ts";

/** A Compose service with its references to other services. */
export type RelatedService = {
  readonly name: string;
  readonly position: Position;
  readonly relations: Relations;
  readonly diagnostics: Diagnostics;
};

/** The Compose services that form one cluster service: a pod, or a single container. */
export type PodGroup = {
  /** The name of the cluster service. */
  readonly name: string;
  /** Compose service names, in file order. */
  readonly members: readonly string[];
};

const podName = new RegExp(servicePattern);

/**
 * Services form a pod if they have the same `x-pod`, or if one uses another's network or mounts.
 * The pod is named by `x-pod`, or else after the service that owns the network.
 */
export function groupPods(services: readonly RelatedService[]): readonly PodGroup[] {
  const known = new Map(services.map((each) => [each.name, each]));
  const groups = new Map<string, readonly string[]>(services.map(({ name }) => [name, [name]]));
  const join = (left: string, right: string): void => {
    const [a, b] = [groups.get(left) ?? [], groups.get(right) ?? []];
    if (a === b) return;
    const joined = [...a, ...b];
    for (const name of joined) groups.set(name, joined);
  };
  const firstOfPod = new Map<string, string>();
  for (const { name, relations, diagnostics } of services) {
    const { pod, networkOwner } = relations;
    if (pod !== undefined) {
      if (!podName.test(pod.text)) {
        const message = `\`${excerpt(pod.text)}\` is not a valid pod name`;
        diagnostics.problem(pod.position, message, `${serviceNameRule}: rename the pod`);
      }
      join(firstOfPod.get(pod.text) ?? name, name);
      firstOfPod.set(pod.text, firstOfPod.get(pod.text) ?? name);
    }
    if (networkOwner === undefined) continue;
    if (known.has(networkOwner.text)) join(networkOwner.text, name);
    else reportUnknownService(networkOwner, known.keys(), diagnostics);
  }
  for (const { name, relations, diagnostics } of services) {
    for (const { name: source, makesPod, position } of relations.volumesFrom) {
      if (!makesPod || !known.has(source) || groups.get(source) === groups.get(name)) continue;
      const message = `\`${name}\` forms a pod with \`${source}\` to share its mounts: they start together, and cannot listen on the same port`;
      diagnostics.remark(
        position,
        message,
        "to keep them apart, replace `volumes_from` with a named volume",
      );
      join(source, name);
    }
  }
  const order = new Map(services.map(({ name }, i) => [name, i]));
  return [...new Set(groups.values())].map((names) => {
    const members = names.toSorted((a, b) => (order.get(a) ?? 0) - (order.get(b) ?? 0));
    return { name: choosePodName(members, known), members };
  });
}

function choosePodName(
  members: readonly string[],
  known: ReadonlyMap<string, RelatedService>,
): string {
  const declared = members.flatMap((name) => known.get(name)?.relations.pod ?? []);
  const [first] = declared;
  const other = declared.find(({ text }) => text !== first?.text);
  if (first !== undefined && other !== undefined) {
    const message = `\`${excerpt(other.text)}\` and \`${excerpt(first.text)}\` name the same pod`;
    const hint = "use one name, or stop sharing the network between them";
    known.get(members[0] ?? "")?.diagnostics.problem(other.position, message, hint);
  }
  const owner = members.find((name) => known.get(name)?.relations.networkOwner === undefined);
  return first?.text ?? owner ?? members[0] ?? "";
}

export function containerNamesInPods(
  groups: readonly PodGroup[],
  sections: ReadonlyMap<string, Section>,
): Pick<Manifest, "containerNames"> {
  const names = groups
    .flatMap(({ members }) => (members.length > 1 ? members : []))
    .flatMap((member) => {
      const name = sections.get(member)?.text("container_name");
      return name === undefined ? [] : [[member, name] as const];
    });
  return names.length === 0 ? {} : { containerNames: new Map(names) };
}

/** Reports a reference to a service that the manifest does not define. */
export function reportUnknownService(
  { text, position }: { readonly text: string; readonly position: Position },
  known: Iterable<string>,
  diagnostics: Diagnostics,
): void {
  const message = `there is no service \`${excerpt(text)}\``;
  diagnostics.problem(
    position,
    message,
    () => didYouMean(text, known) ?? "name a service of this file",
  );
}
