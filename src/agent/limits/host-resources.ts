// Fits container requests to the host: caps CPU limits and assigns generic resources such as GPUs.

import { CodedError } from "../../lib/index.ts";
import { Semaphore } from "../../lib/semaphore.ts";
import { clampCpuLimit, type NodeDevices } from "../../model/spec/index.ts";
import {
  type Container,
  type ContainerRequest,
  type ContainerRuntime,
  containerLabels,
} from "../runtime/index.ts";

type Run = ContainerRuntime["run"];

/** Every host has at least one CPU, so smaller limits need no engine request. */
const oneCpu = 1_000;

/** Wraps `run` to cap the CPU limit at the host's capacity and to claim generic resources. */
export function withHostResources(runtime: Pick<ContainerRuntime, "info" | "list">, run: Run): Run {
  // Claims are stored in container labels, so claiming and creating must be serialized.
  const claimLock = new Semaphore(1);
  const claimAndRun: Run = async (request, options) => {
    using _permit = await claimLock.acquire(options);
    const { equipment: devices } = await runtime.info(options);
    return await run(withResources(request, devices, await runtime.list(options)), options);
  };
  return async (request, options) => {
    const { template } = request;
    const next = template.genericResources === undefined ? run : claimAndRun;
    const requested = template.limits.cpuMillis;
    if (requested === undefined) return await next(request, options);
    const capacity = requested > oneCpu ? (await runtime.info(options)).cpuMillis : oneCpu;
    const limits = { ...template.limits, cpuMillis: clampCpuLimit(capacity, requested) };
    return await next({ ...request, template: { ...template, limits } }, options);
  };
}

/**
 * Assigns resources and exposes them in Swarm's environment variables, which NVIDIA's runtime also
 * reads.
 */
function withResources(
  { reuseId, ...request }: ContainerRequest,
  devices: NodeDevices | undefined,
  containers: readonly Container[],
): ContainerRequest {
  const others = containers.filter(({ id }) => id !== reuseId);
  const taken = new Set(others.filter(({ state }) => state.kind === "running").flatMap(claimsOf));
  // Assign the resources of stopped containers last, since they need them again if they restart.
  const claimed = new Set(others.flatMap(claimsOf));
  const environment = { ...request.template.environment };
  const claims: string[] = [];
  for (const { kind, count } of request.template.genericResources ?? []) {
    const claim = (name: string) => `${kind}=${name}`;
    const names = devices?.resources
      .find((each) => each.kind === kind)
      ?.names?.filter((name) => !taken.has(claim(name)))
      .sort((a, b) => Number(claimed.has(claim(a))) - Number(claimed.has(claim(b))))
      .slice(0, count);
    if (names !== undefined && names.length < count) {
      throw new CodedError(
        "resources_taken",
        `The task needs ${count} ${kind}, but other containers on this node leave only ${names.length} free. Stop one of them, or reserve fewer.`,
        { details: { isNodeSpecific: true } },
      );
    }
    claims.push(...(names ?? []).map(claim));
    environment[`DOCKER_RESOURCE_${kind.toUpperCase()}`] = names?.join(",") ?? String(count);
  }
  const previousClaims = containers.filter(({ id }) => id === reuseId).flatMap(claimsOf);
  return {
    ...request,
    ...(reuseId !== undefined && !previousClaims.some((each) => taken.has(each)) && { reuseId }),
    template: { ...request.template, environment },
    labels: {
      ...request.labels,
      ...(claims.length > 0 && { [containerLabels.resources]: claims.join(",") }),
    },
  };
}

function claimsOf({ labels }: Container): readonly string[] {
  return labels[containerLabels.resources]?.split(",") ?? [];
}
