import type { ServiceSpec } from "../model/spec/service-spec.ts";
import type { CompiledService } from "./compile/compile-service.ts";

export type Warn = (key: string, message: string, hint: string) => void;

/** What would make a service sturdier, and what good files often do without. */
export function advise(service: CompiledService, warn: Warn): void {
  for (const check of [checkImage, checkHealth, checkLimits, checkReplicas, checkRollout])
    check(service, warn);
}

function checkImage({ spec, section }: CompiledService, warn: Warn): void {
  const { image } = spec.template;
  if (image.startsWith("/") || image.includes("@") || section.has("build")) return;
  const name = image.slice(image.lastIndexOf("/") + 1);
  if (name.includes(":") && !name.endsWith(":latest")) return;
  const what = `the image \`${image}\` is whatever was pushed last`;
  warn("image", what, "name a version, so that you choose when it changes");
}

function checkHealth({ spec }: CompiledService, warn: Warn): void {
  const { healthCheck } = spec.template;
  if (healthCheck === undefined && isServing(spec)) {
    const what = `the service \`${spec.name}\` takes requests as soon as it runs, unless its image has a health check`;
    warn("healthcheck", what, "add `healthcheck`, or `x-healthcheck` where the image has no tools");
  }
  if (healthCheck === undefined) return;
  const key = healthCheck.test.kind === "command" ? "healthcheck" : "x-healthcheck";
  if (healthCheck.timeoutMs > healthCheck.intervalMs) {
    const what = "one health check may take longer than the time between two";
    warn(key, what, "make `timeout` at most as long as `interval`");
  }
}

function isServing({ ports, ingress, template }: ServiceSpec): boolean {
  return ports.length > 0 || ingress.length > 0 || template.hostPorts.length > 0;
}

function checkLimits({ spec }: CompiledService, warn: Warn): void {
  const { limits, reservations } = spec.template;
  if (limits.memoryBytes === undefined) {
    const what = `the service \`${spec.name}\` may use all memory of its node`;
    warn("deploy", what, "set `deploy.resources.limits.memory`");
  }
  if (reservations.memoryBytes === undefined && reservations.cpuMillis === undefined) {
    const what = `nothing is kept free for the service \`${spec.name}\`, so its nodes may be overbooked`;
    warn("deploy", what, "set `deploy.resources.reservations`");
  }
}

function checkReplicas({ spec }: CompiledService, warn: Warn): void {
  if (spec.mode.kind !== "replicated" || spec.mode.replicas !== 1 || !isServing(spec)) return;
  if (spec.autoscale !== undefined) return;
  if (spec.template.mounts.some(({ kind, source }) => kind === "volume" && source)) return;
  const what = `the service \`${spec.name}\` has one replica, so it is away while its node is replaced`;
  warn("deploy", what, "set `deploy.replicas` to 2 or more");
}

function checkRollout({ spec }: CompiledService, warn: Warn): void {
  const { update, template } = spec;
  if (
    update.order === "stop-first" &&
    spec.mode.kind === "replicated" &&
    (spec.autoscale === undefined ? spec.mode.replicas === 1 : spec.autoscale.min <= 1)
  ) {
    if (isServing(spec) && template.healthCheck !== undefined) {
      const what = `each update of the service \`${spec.name}\` stops its only task before the new one starts`;
      warn("deploy", what, "write `order: start-first`, where two tasks can run at once");
    }
  }
  if (update.failureAction === "continue") {
    const what = `an update of the service \`${spec.name}\` goes on although its tasks fail`;
    warn("deploy", what, "write `failure_action: rollback`");
  }
}
