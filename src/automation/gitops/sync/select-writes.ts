// Decides which objects of a commit are written, and reports what is wrong with any of them.

import { DeployError } from "../../../api/client/deploy-context.ts";
import { grantOfSource, namespaceOfSource } from "../../../model/state/automation/source-grant.ts";
import { formatResource, toObjectName } from "../../../model/state/automation/source-inventory.ts";
import type { Source } from "../../../model/state/automation/source-phase.ts";
import { explainCustomResource } from "../directives/custom-resources.ts";
import { reviewPlaceholders } from "../directives/placeholders.ts";
import type { RenderedObjects } from "../render/rendered.ts";
import {
  type DesiredObject,
  listDesiredObjects,
  runOnceKinds,
  workloadKinds,
} from "./desired-objects.ts";
import type { SyncProgress } from "./sync-progress.ts";

/** Both lists are in the order of applying. */
export function selectWrites(progress: SyncProgress, rendered: RenderedObjects) {
  const { source } = progress;
  const listed = listDesiredObjects(rendered, namespaceOfSource(source));
  progress.declare(listed);
  const isEmpty = listed.every(
    ({ kind, directives }) => kind === "Namespace" || directives.isIgnored,
  );
  if (isEmpty && progress.listRemovable().length > 0)
    throw new DeployError(
      "usage",
      `The ${rendered.format} output has nothing to deploy, so nothing is changed or pruned. Check the path and its files.`,
    );
  const desired: DesiredObject[] = [];
  const writes: DesiredObject[] = [];
  for (const target of listed) {
    const subject = `${target.place}: ${formatResource(target)}`;
    const { warnings, refusals } = review(target, source, rendered.format);
    // What an earlier release has applied is refused only when it changes.
    for (const text of [...refusals, ...warnings]) progress.warn(`${subject}: ${text}`);
    if (target.directives.isIgnored) {
      progress.forget(target);
      continue;
    }
    const problem = explainCustomResource(target.object) ?? checkGrant(target, source);
    if (problem) throw new DeployError("usage", `${subject} ${problem}`);
    if (refusals.length > 0 && progress.isChanged(target))
      throw new DeployError("usage", `${subject}: ${refusals[0]}.`);
    desired.push(target);
    if (isToBeWritten(progress, target)) writes.push(target);
    else progress.skip(target);
  }
  return { desired, writes };
}

function isToBeWritten(progress: SyncProgress, target: DesiredObject): boolean {
  if (!target.directives.isCreateOnly) return progress.needsWrite(target);
  if (progress.findLive(target)) return false;
  const hasRun = runOnceKinds.includes(target.kind) && progress.entryOf(target).applied?.digest;
  if (hasRun) return false;
  progress.forget(target);
  return true;
}

function review(
  { kind, object, directives }: DesiredObject,
  { spec }: Source,
  format: RenderedObjects["format"],
) {
  const warnings = [...directives.warnings];
  const refusals = [...directives.refusals];
  if (!directives.isLiteral && !directives.isIgnored) {
    const found = reviewPlaceholders(object, Object.keys(spec.variables ?? {}));
    refusals.push(...found.refusals);
    // Flux substitutes nothing in the templates of a chart, and their user cannot annotate them.
    if (format !== "helm") warnings.push(...found.warnings);
  }
  if (format === "helm" && workloadKinds.includes(kind) && (directives.phase || directives.wave))
    warnings.push(
      "in a chart, Argo CD's hooks and waves set the order, but nothing waits for them. Use `helm.sh/hook`",
    );
  return { warnings, refusals };
}

function checkGrant(target: DesiredObject, source: Source): string | undefined {
  if (target.kind === "Node")
    return "is a member of the cluster, which no source manages. Remove it.";
  const { name } = source;
  const { namespaces } = grantOfSource(source);
  const namespace =
    target.kind === "Namespace"
      ? target.name
      : toObjectName(target, namespaceOfSource(source)).namespace;
  if (namespaces === undefined || namespaces.includes(namespace)) return undefined;
  const limit = `but this source deploys only to ${namespaces.join(", ")}`;
  if (namespace === "")
    return `is cluster-scoped, ${limit}. An admin can grant it the cluster: skein source set ${name} --allow-cluster`;
  const flags = (source.spec.allowedNamespaces ?? []).map((other) => ` --allow-namespace ${other}`);
  const advice = `An admin can grant it more: skein source set ${name} --allow-namespace ${namespace}`;
  return `is for the namespace ${namespace}, ${limit}. ${advice}${flags.join("")}`;
}
