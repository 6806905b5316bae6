import { pluralize } from "../../lib/index.ts";
import {
  containersOf,
  countResources,
  type DeviceRequest,
  type GenericResource,
  type NodeDevices,
  requiredGenericResources,
  type TaskTemplate,
} from "../../model/spec/index.ts";

export type DeviceRequirements = {
  readonly devices: readonly DeviceRequest[];
  readonly resources: readonly GenericResource[];
};

const noDevices: NodeDevices = { drivers: [], resources: [] };
const gpuDrivers = ["nvidia", "amd"];

export function deviceRequirements(template: TaskTemplate): DeviceRequirements {
  return {
    devices: containersOf(template).flatMap((each) => each.template.deviceRequests ?? []),
    resources: requiredGenericResources(template),
  };
}

/**
 * Describes the GPU, CDI device or generic resource that a node lacks for a task, if any. Devices
 * are shared, as in Compose. Generic resources are exclusive, as in Swarm.
 */
export function checkDevices(
  needs: DeviceRequirements,
  available: NodeDevices = noDevices,
  taken: readonly GenericResource[] = [],
): string | undefined {
  for (const request of needs.devices) {
    const missing =
      request.driver === "cdi"
        ? checkCdiDevices(request, available)
        : checkGpus(request, available);
    if (missing !== undefined) return missing;
  }
  for (const { kind, count } of needs.resources) {
    const all = countResources(available.resources, kind);
    if (all === 0) return `its engine has no ${kind} among its node-generic-resources`;
    const free = Math.max(0, all - countResources(taken, kind));
    if (count > free) return `${count} ${kind} needed, ${free} of ${all} free`;
  }
  return undefined;
}

function checkCdiDevices(
  { ids = [] }: DeviceRequest,
  { drivers, devices }: NodeDevices,
): string | undefined {
  if (!drivers.includes("cdi"))
    return "its engine does not support CDI, which needs Docker 25 or newer with the cdi feature enabled";
  const absent = ids.find((id) => devices?.includes(id) === false);
  return absent === undefined ? undefined : `its engine reports no device ${absent}`;
}

function checkGpus(
  { driver, count = 1, ids = [] }: DeviceRequest,
  { drivers, devices = [] }: NodeDevices,
): string | undefined {
  const chosen = (driver === undefined ? gpuDrivers : [driver]).find((each) =>
    drivers.includes(each),
  );
  if (chosen === undefined)
    return `its engine reports no ${driver === undefined ? "GPU driver" : `device driver ${driver}`}`;
  // Each GPU is listed by index, and again under other names.
  const prefix = `${chosen}.com/gpu=`;
  const isNumber = (id: string) => /^\d+$/.test(id);
  const numbers = devices
    .filter((id) => id.startsWith(prefix))
    .map((id) => id.slice(prefix.length))
    .filter(isNumber);
  if (numbers.length === 0) return undefined; // Unknown until the container starts.
  const absent = ids.find((id) => isNumber(id) && !numbers.includes(id));
  if (absent !== undefined) return `its engine reports no GPU ${absent}`;
  return count > numbers.length
    ? `${pluralize(count, "GPU")} needed, it has ${numbers.length}`
    : undefined;
}
