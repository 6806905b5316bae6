// The directives of Flux and Argo CD that cannot work in a release, because Helm does not read them.

import { type KubeObject, nameOf, withMetadata } from "../../../features/kubernetes/object.ts";
import { readDirectives } from "../directives/read-directives.ts";
import { type ChartOutput, renderFailure } from "../render/rendered.ts";
import { runOnceKinds } from "../sync/desired-objects.ts";
import { hookEventsOf } from "./release.ts";

/** The source would skip such a Job, but Helm would store it as an ordinary part of the revision. */
export function refuseSkippedJobs({ objects }: ChartOutput): void {
  for (const { object, place } of objects) {
    if (!runOnceKinds.includes(object.kind) || !readDirectives(object).isIgnored) continue;
    throw renderFailure(
      `${place}: ${object.kind}/${nameOf(object)} is held back only by a directive of Flux or Argo CD, so \`helm rollback\` would run it. Remove it, or give it a \`helm.sh/hook\` such as post-delete.`,
    );
  }
}

/** Returns a warning for each hook that a source runs in spite of a directive. */
export function reviewHooks({ hooks }: ChartOutput): readonly string[] {
  return hooks
    .filter(({ object }) =>
      hookEventsOf(object).some((event) => /-(?:install|upgrade)$/.test(event)),
    )
    .filter(({ object }) => hasForeignDirective(object))
    .map(
      ({ object, place }) =>
        `${place}: ${object.kind}/${nameOf(object)}: its directives of Flux or Argo CD have no effect. Helm runs and replaces a hook by its \`helm.sh/\` annotations alone`,
    );
}

function hasForeignDirective(hook: KubeObject): boolean {
  const foreign = Object.entries(hook.metadata?.annotations ?? {}).filter(
    ([key]) => !key.startsWith("helm.sh/"),
  );
  const { isIgnored, isKept, isCreateOnly, wave, warnings, refusals } = readDirectives(
    withMetadata(hook, { annotations: Object.fromEntries(foreign) }),
  );
  const isGuarded = isIgnored || isKept || isCreateOnly;
  return isGuarded || wave !== 0 || warnings.length > 0 || refusals.length > 0;
}
