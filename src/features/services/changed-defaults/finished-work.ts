// The changed defaults for finished work.

import { containersOf, isJobMode, type ServiceSpec } from "../../../model/spec/index.ts";
import { mayBeOneShot } from "../../../model/spec/restart-rules.ts";
import type { ChangedDefault } from "./changed-default.ts";

export const finishedWorkDefaults: readonly ChangedDefault[] = [
  {
    when: "deploy",
    change:
      "A service without a restart policy, `replicas`, `mode`, ports or routes is complete once it exits with 0, also if it has a health check or other keys under `deploy`.",
    remedy: "write `restart: always`",
    listCaveat:
      "A listed service whose file has a restart policy, `replicas` or `mode` does not change.",
    hasOldDefault: repeatsAfterSuccess,
    hasNewDefault: (spec) => spec.mayComplete !== undefined,
  },
  {
    when: "deploy",
    change: "A task stays down after its last attempt, with an alert.",
    remedy: "remove the number from `restart: on-failure:N`, or remove `max_attempts`",
    hasOldDefault: (spec) =>
      isComposeService(spec) && spec.template.restart.maxAttempts !== undefined && !spec.givesUp,
    hasNewDefault: (spec) => spec.givesUp === true,
  },
];

function isComposeService({ mode, template }: ServiceSpec): boolean {
  return template.sandbox === undefined && !isJobMode(mode);
}

/** A stored spec does not show whether its file has `restart: always`. */
function repeatsAfterSuccess(spec: ServiceSpec): boolean {
  if (!isComposeService(spec) || spec.mayComplete !== undefined) return false;
  return containersOf(spec.template).some(({ template }) => mayBeOneShot(template));
}
