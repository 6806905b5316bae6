// Decides which containers may complete, and whether a service gives up after its last attempt.

import { containersOf, isJobMode, type ServiceSpec } from "../../../model/spec/index.ts";
import { mayBeOneShot, withoutRestartRules } from "../../../model/spec/restart-rules.ts";
import type { Section } from "../../load/section.ts";

/** Sets `mayComplete` and `givesUp` from the compiled policies and the keys as written. */
export function withRestartRules(
  compiled: ServiceSpec,
  sectionOf: (container: string) => Section | undefined,
): ServiceSpec {
  const spec = withoutRestartRules(compiled);
  const { mode, template, ingress, autoscale } = spec;
  if (isJobMode(mode)) return spec;
  const givesUp = template.restart.maxAttempts !== undefined;
  const longRunning = containersOf(template).filter(({ role }) => role !== "init");
  const oneShot = longRunning.filter((each) => {
    const section = sectionOf(each.name);
    return section && !asksToKeepRunning(section) && mayBeOneShot(each.template);
  });
  // The main container ends its whole pod.
  const mayEnd = oneShot.length === longRunning.length && ingress.length === 0 && !autoscale;
  const mayComplete = oneShot
    .filter(({ role }) => mayEnd || role !== "main")
    .map(({ name }) => name);
  return { ...spec, ...(givesUp && { givesUp }), ...(mayComplete.length > 0 && { mayComplete }) };
}

/** The keys of `deploy` that only a server has. Limits and placement suit a seed as well. */
export const serverDeployKeys = ["restart_policy", "replicas", "mode"] as const;

function asksToKeepRunning(service: Section): boolean {
  const deploy = service.child("deploy");
  return service.has("restart") || serverDeployKeys.some((key) => deploy?.has(key));
}
