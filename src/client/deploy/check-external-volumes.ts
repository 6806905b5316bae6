// The deploy step that reports a mistyped external volume, for which a task would wait.

import { type DeployContext, DeployError } from "../../api/client/deploy-context.ts";
import { findClosestMatch } from "../../lib/did-you-mean.ts";
import { codeOf } from "../../lib/index.ts";
import { mountsOf, type ServiceSpec } from "../../model/spec/index.ts";

/**
 * Checks that each external volume exists on some node, as Compose does on its one host. While a
 * node does not respond, this only warns: the scheduler then waits for that node.
 * @throws DeployError if no node has one of them.
 */
export async function checkExternalVolumes(
  context: DeployContext,
  specs: readonly ServiceSpec[],
  { onlyWarns = false }: { readonly onlyWarns?: boolean } = {},
): Promise<void> {
  const { client, signal, note } = context;
  const external = new Set(specs.flatMap(listExternalVolumes));
  if (external.size === 0) return;

  // A volume that a service already mounts, or is about to create, is no typo.
  const deployed = await client.call("listServices", { query: {}, signal });
  const mounted = deployed.flatMap(({ spec }) => listVolumes(spec));
  const created = specs.flatMap((spec) =>
    listVolumes(spec).filter((name) => !spec.volumes?.[name]?.isExternal),
  );
  const unused = external.difference(new Set([...mounted, ...created]));
  if (unused.size === 0) return;

  const list = await client.call("listVolumes", { signal });
  const views = [...list.volumes, ...(list.lost ?? []), ...(list.unreachable ?? [])];
  const existing = views.map(({ name }) => name);
  const problems: string[] = [];
  for (const name of unused.difference(new Set(existing))) {
    if (await isMissing(context, name)) problems.push(describeMissingVolume(name, existing));
  }
  if (problems.length === 0) return;
  const silent = list.unanswered.map(({ node }) => node).join(", ");
  if (silent === "" && !onlyWarns)
    throw new DeployError("conflict", `${problems.join("\n")}\nNothing was submitted.`);
  const doubt = silent === "" ? "" : ` (no response from ${silent})`;
  for (const problem of problems) note(`warning: ${problem}${doubt}\n`);
}

function listVolumes({ template }: ServiceSpec): readonly string[] {
  return mountsOf(template).flatMap(({ kind, source }) => (kind === "volume" && source) || []);
}

/** Leaves out names with a Swarm template, which differ by task or node. Their tasks wait instead. */
function listExternalVolumes(spec: ServiceSpec): readonly string[] {
  return listVolumes(spec).filter(
    (name) => spec.volumes?.[name]?.isExternal && !name.includes("{{"),
  );
}

/** A limited token does not see the volumes of others. The cluster refuses those with its reason. */
async function isMissing({ client, signal }: DeployContext, volume: string): Promise<boolean> {
  try {
    await client.call("getVolume", { params: { volume }, signal });
    return false;
  } catch (error) {
    if (codeOf(error) === "not_found") return true;
    if (codeOf(error) === "forbidden") return false;
    throw error;
  }
}

function describeMissingVolume(name: string, existing: readonly string[]): string {
  const suggestion = findClosestMatch(name, existing);
  const guess = suggestion === undefined ? "" : ` Did you mean "${suggestion}"?`;
  return `The external volume "${name}" was not found on any node.${guess} Correct its name, or create it with Docker on the node that should hold it.`;
}
