// Checks which keys the containers of a pod may set.

import { type Tree, treeToJson } from "../../schema/tree.ts";
import { networkNamespaceKeys } from "../compile-relations.ts";
import type { CompiledService } from "../compile-service.ts";
import type { RelatedService } from "./pod-groups.ts";

type Member = RelatedService & { readonly compiled: CompiledService };

/** Service keys that apply to the whole pod. */
const podKeys = [
  "scale",
  "x-autoscale",
  "x-schedule",
  "x-job",
  "triggers",
  "x-placement",
  "x-machines",
  "platform",
  "x-update",
  "x-balance",
  "x-failover",
];
/** The `deploy` keys that apply to a single container. */
const containerKeysOfDeploy = ["resources"];

/** Returns the one container that sets the pod-level keys, if any. */
export function findPodHead(members: readonly Member[]): Member | undefined {
  const [head, ...others] = members.filter(({ compiled }) => listPodKeys(compiled).length > 0);
  const declared = new Map(
    head && listPodKeys(head.compiled).map(({ key, value }) => [key, serialize(value)]),
  );
  for (const { compiled, diagnostics } of others) {
    for (const { key, position, value } of listPodKeys(compiled)) {
      // Allow equal values, such as those from a shared YAML anchor.
      if (declared.get(key) === serialize(value)) continue;
      const message = `\`${key}\` applies to the whole pod, whose other pod-level keys are set on \`${head?.name}\``;
      diagnostics.problem(position, message, `move it there`);
    }
  }
  return head;
}

function serialize(tree: Tree | undefined): string {
  return JSON.stringify(tree && treeToJson(tree));
}

function listPodKeys({ section }: CompiledService) {
  const plain = podKeys
    .filter((key) => section.has(key))
    .map((key) => ({ key, position: section.positionOf(key), value: section.tree(key) }));
  const deploy = section.tree("deploy");
  const inDeploy =
    deploy?.kind !== "map"
      ? []
      : [...deploy.entries]
          .filter(([key]) => !key.startsWith("x-") && !containerKeysOfDeploy.includes(key))
          .map(([key, { keyPosition, value }]) => ({
            key: `deploy.${key}`,
            position: keyPosition,
            value,
          }));
  return [...plain, ...inDeploy];
}

/** Rejects keys that a sidecar cannot set. */
export function checkSidecar({ compiled, diagnostics }: Member, main: string): void {
  const { section } = compiled;
  for (const key of networkNamespaceKeys) {
    if (!section.has(key)) continue;
    const message = `\`${key}\` cannot be set here, because the container uses the network of \`${main}\``;
    diagnostics.problem(section.positionOf(key), message, "set it there");
  }
  for (const key of ["pid", "ipc"] as const) {
    const mode = compiled.spec.template.engine?.[key];
    if (!mode?.startsWith("service:") || mode === `service:${main}`) continue;
    section.reject(key, `\`service:${main}\`, the main container of its pod`);
  }
  if (!/^on-failure:/.test(section.text("restart") ?? "")) return;
  const message = `the pod of \`${main}\` restarts as a whole, so a container cannot have its own attempt limit`;
  diagnostics.problem(section.positionOf("restart"), message, "write `on-failure`");
}

/** Rejects keys that an init container cannot set. */
export function checkInitContainer(
  { name, compiled, relations, diagnostics }: Member,
  byName: ReadonlyMap<string, Member>,
  initContainers: ReadonlySet<string>,
): void {
  const { section } = compiled;
  const why = `\`${name}\` is an init container`;
  if (relations.networkOwner !== undefined) {
    const message = `${why}, so it cannot use the network of another container in its pod`;
    diagnostics.problem(
      relations.networkOwner.position,
      message,
      "set `x-pod: NAME` on all of them",
    );
  }
  const others = [...relations.dependsOn, ...relations.volumesFrom];
  for (const other of others) {
    if (!byName.has(other.name) || initContainers.has(other.name)) continue;
    diagnostics.problem(
      other.position,
      `${why}, so it cannot wait for \`${other.name}\``,
      "remove the dependency",
    );
  }
  for (const key of ["ports", "expose", "x-ports", "x-ingress", "healthcheck", "x-healthcheck"]) {
    if (!section.has(key)) continue;
    diagnostics.problem(
      section.positionOf(key),
      `${why}, so \`${key}\` does not apply`,
      "remove it",
    );
  }
  if (/^(?:always|unless-stopped)$/.test(section.text("restart") ?? "")) {
    const message = `${why}, so it cannot restart after it succeeds`;
    diagnostics.problem(section.positionOf("restart"), message, "write `on-failure`");
  }
}
