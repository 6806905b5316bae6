// Renders the jobs of `pre_start` and `x-pre_deploy` as those keys of their service.

import { durationLiteral } from "../../lib/units.ts";
import { omitDefault, omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import { findHookContainer, isHookOf } from "../../model/spec/one-off.ts";
import { awaitedJobsOf } from "../../model/spec/service-queries.ts";
import type { Json, ServiceSpec, TaskTemplate } from "../../model/spec/service-spec.ts";
import { defaultPreDeployTimeoutMs, preDeployVariable } from "../compile/compile-hook-jobs.ts";

type Keys = Readonly<Record<string, Json>>;

/** Returns the services that are no hooks, and the keys to add, by the name of the Compose service. */
export function renderHookJobs(all: readonly ServiceSpec[]): {
  readonly services: readonly ServiceSpec[];
  readonly hooks: ReadonlyMap<string, Keys>;
} {
  const jobs = all.filter((job) => job.hook && all.some((spec) => isHookOf(job, spec)));
  const services = all.filter((spec) => !jobs.includes(spec));
  const hooks = new Map<string, Keys>();
  for (const spec of services) {
    // The dependencies list the steps in order.
    const own = awaitedJobsOf(spec).flatMap((name) =>
      jobs.filter((job) => job.name === name && isHookOf(job, spec)),
    );
    const byContainer = Map.groupBy(own, (job) => findHookContainer(job, spec)?.name || spec.name);
    for (const [name, steps] of byContainer) {
      const render = (key: string) =>
        steps.filter(({ hook }) => hook?.key === key).map((job) => renderStep(job, spec));
      const [preDeploy] = render("x-pre_deploy");
      hooks.set(name, omitEmpty({ "x-pre_deploy": preDeploy, pre_start: render("pre_start") }));
    }
  }
  return { services, hooks };
}

/** Renders the settings of a job that it does not inherit from its service. */
function renderStep(job: ServiceSpec, service: ServiceSpec): Keys {
  const { template, hook } = job;
  const inherited = findHookContainer(job, service)?.template ?? service.template;
  const isPreDeploy = hook?.key === "x-pre_deploy";
  const variables = Object.entries(template.environment)
    .filter(([name, value]) => inherited.environment[name] !== value)
    .filter(([name]) => !(isPreDeploy && name === preDeployVariable));
  const shared = {
    command: template.command,
    environment: Object.fromEntries(variables),
    user: omitInherited(template.user, hook?.hasOwnImage ? undefined : inherited.user),
    privileged: omitDefault(isPrivileged(template), isPreDeploy && isPrivileged(inherited)),
  };
  if (isPreDeploy) {
    const { timeoutMs = defaultPreDeployTimeoutMs } = hook;
    const timeout = omitDefault(timeoutMs, defaultPreDeployTimeoutMs, durationLiteral);
    return omitEmpty({ ...shared, timeout });
  }
  return omitEmpty({
    image: hook?.hasOwnImage ? template.image : undefined,
    ...shared,
    working_dir: omitInherited(template.workingDirectory, inherited.workingDirectory),
  });
}

function omitInherited(own: string | undefined, inherited: string | undefined): string | undefined {
  return own === inherited ? undefined : own;
}

function isPrivileged({ engine }: TaskTemplate): boolean {
  return engine?.privileged === true;
}
