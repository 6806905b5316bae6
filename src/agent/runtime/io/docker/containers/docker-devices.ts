// Discovers an engine's GPUs, CDI devices and generic resources, and builds device requests.

import { z } from "zod";
import { isAtLeast } from "../../../../../lib/supported-versions.ts";
import {
  type NodeDevices,
  sumResources,
  type TaskTemplate,
} from "../../../../../model/spec/index.ts";
import { isOnPath } from "../engine-socket.ts";

const infoSchema = z.object({
  ServerVersion: z.string().default(""),
  Runtimes: z.record(z.string(), z.unknown()).nullish(),
  CDISpecDirs: z.array(z.string()).nullish(),
  DiscoveredDevices: z.array(z.object({ ID: z.string() })).nullish(),
  GenericResources: z
    .array(
      z.object({
        DiscreteResourceSpec: z.object({ Kind: z.string(), Value: z.int().default(0) }).optional(),
        NamedResourceSpec: z.object({ Kind: z.string(), Value: z.string() }).optional(),
      }),
    )
    .nullish(),
});

/** The engine enables a driver when it finds this program, but does not report it. */
const driverPrograms = { nvidia: "nvidia-container-runtime-hook", amd: "amd-container-runtime" };
/** The first engine version in which an empty device list means that there are none. */
const deviceListMinVersion = "28.2";

/**
 * Parses the engine's info response. Returns undefined if it has no device drivers or resources.
 */
export function parseEngineDevices(
  response: unknown,
  hasProgram = isOnPath,
): NodeDevices | undefined {
  const info = infoSchema.safeParse(response).data;
  if (info === undefined) return undefined;
  const devices = (info.DiscoveredDevices ?? []).map(({ ID }) => ID);
  const drivers = Object.entries(driverPrograms)
    .filter(
      ([name, program]) =>
        info.Runtimes?.[name] !== undefined ||
        devices.some((id) => id.startsWith(`${name}.com/gpu=`)) ||
        hasProgram(program),
    )
    .map(([name]) => name);
  if (info.CDISpecDirs?.length) drivers.push("cdi");
  const resources = parseGenericResources(info);
  if (drivers.length === 0 && resources.length === 0) return undefined;
  const isListed = devices.length > 0 || isAtLeast(info.ServerVersion, deviceListMinVersion);
  return { drivers, ...(isListed && { devices }), resources };
}

function parseGenericResources({
  GenericResources,
}: z.infer<typeof infoSchema>): NodeDevices["resources"] {
  const all = GenericResources ?? [];
  const discrete = all.flatMap((each) => each.DiscreteResourceSpec ?? []);
  const named = all.flatMap((each) => each.NamedResourceSpec ?? []);
  return [
    ...sumResources(discrete.map(({ Kind, Value }) => ({ kind: Kind, count: Value }))),
    ...Map.groupBy(named, ({ Kind }) => Kind)
      .entries()
      .map(([kind, each]) => ({ kind, count: each.length, names: each.map(({ Value }) => Value) })),
  ];
}

/** Converts a template's device requests to the engine's format. */
export function buildDeviceRequests({ deviceRequests }: TaskTemplate) {
  if (deviceRequests === undefined) return {};
  return {
    DeviceRequests: deviceRequests.map(
      ({ driver = "", count = -1, ids, capabilities, options = {} }) => ({
        Driver: driver,
        ...(ids === undefined ? { Count: count } : { DeviceIDs: ids }),
        Capabilities: capabilities.length === 0 ? [] : [capabilities],
        Options: options,
      }),
    ),
  };
}
