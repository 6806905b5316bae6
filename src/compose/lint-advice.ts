import type { ServiceSpec } from "../model/spec/service-spec.ts";
import type { CompiledService } from "./compile/compile-service.ts";

export type Warn = (key: string, message: string, hint: string) => void;

/** Optional lint checks that suggest how to make a service more robust. */
export function checkBestPractices(service: CompiledService, warn: Warn): void {
  for (const check of [checkImage, checkHealth, checkLimits, checkReplicas, checkRollout])
    check(service, warn);
}

function checkImage({ spec, section }: CompiledService, warn: Warn): void {
  const { image } = spec.template;
  if (image.startsWith("/") || image.includes("@") || section.has("build")) return;
  const name = image.slice(image.lastIndexOf("/") + 1);
  if (name.includes(":") && !name.endsWith(":latest")) return;
  const message = `the image \`${image}\` is not pinned to a version`;
  warn("image", message, "add a version tag, so that you control when it changes");
}

function checkHealth({ spec }: CompiledService, warn: Warn): void {
  const { healthCheck } = spec.template;
  if (healthCheck === undefined && isServing(spec)) {
    const message = `the service \`${spec.name}\` receives requests as soon as it starts, unless its image has a health check`;
    warn(
      "healthcheck",
      message,
      "add `healthcheck`, or `x-healthcheck` if the image has no tools to run one",
    );
  }
  if (healthCheck === undefined) return;
  const key = healthCheck.test.kind === "command" ? "healthcheck" : "x-healthcheck";
  if (healthCheck.timeoutMs > healthCheck.intervalMs) {
    const message = "the health check's timeout is longer than its interval";
    warn(key, message, "make `timeout` at most as long as `interval`");
  }
}

function isServing({ ports, ingress, template }: ServiceSpec): boolean {
  return ports.length > 0 || ingress.length > 0 || template.hostPorts.length > 0;
}

function checkLimits({ spec }: CompiledService, warn: Warn): void {
  const { limits, reservations } = spec.template;
  if (limits.memoryBytes === undefined) {
    const message = `the service \`${spec.name}\` has no memory limit`;
    warn("deploy", message, "set `deploy.resources.limits.memory`");
  }
  if (reservations.memoryBytes === undefined && reservations.cpuMillis === undefined) {
    const message = `the service \`${spec.name}\` reserves no resources, so its nodes may be overcommitted`;
    warn("deploy", message, "set `deploy.resources.reservations`");
  }
}

function checkReplicas({ spec }: CompiledService, warn: Warn): void {
  if (spec.mode.kind !== "replicated" || spec.mode.replicas !== 1 || !isServing(spec)) return;
  if (spec.autoscale !== undefined) return;
  if (spec.template.mounts.some(({ kind, source }) => kind === "volume" && source)) return;
  const message = `the service \`${spec.name}\` has one replica, so a node failure causes downtime`;
  warn("deploy", message, "set `deploy.replicas` to 2 or more");
}

function checkRollout({ spec }: CompiledService, warn: Warn): void {
  const { update, template } = spec;
  if (
    update.order === "stop-first" &&
    spec.mode.kind === "replicated" &&
    (spec.autoscale === undefined ? spec.mode.replicas === 1 : spec.autoscale.min <= 1)
  ) {
    if (isServing(spec) && template.healthCheck !== undefined) {
      const message = `each update of the service \`${spec.name}\` stops its only task before the new one starts`;
      warn("deploy", message, "write `order: start-first` if two tasks can run at once");
    }
  }
  if (update.failureAction === "continue") {
    const message = `an update of the service \`${spec.name}\` continues even if its tasks fail`;
    warn("deploy", message, "write `failure_action: rollback`");
  }
}
