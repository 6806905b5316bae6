// Key schema of GPU, device and generic resource requests.

import {
  integer,
  pairs,
  type SectionSchema,
  section,
  supported,
  text,
  texts,
} from "./key-schema.ts";

export const serviceGpuKeys: SectionSchema = {
  gpus: supported(
    { kind: "items", section: "device_request", shape: "all" },
    "all",
    "The same as `deploy.resources.reservations.devices` with the capability `gpu`.",
  ),
};

export const reservedDeviceKeys: SectionSchema = {
  devices: supported(
    { kind: "items", section: "device_request", shape: "{capabilities: […]}" },
    "[{capabilities: [gpu]}]",
    "Devices such as GPUs. The task is placed on a node whose engine has them, and shares them with the other tasks there.",
  ),
  generic_resources: supported(
    { kind: "items", section: "generic_resource", shape: "{discrete_resource_spec: …}" },
    "[{discrete_resource_spec: {kind: gpu, value: 1}}]",
    "Units of a resource that the engine advertises (`node-generic-resources`), reserved exclusively for each task. Updates then stop first by default.",
  ),
};

export const deviceRequestKeys: SectionSchema = {
  capabilities: supported(
    texts,
    "[gpu, video]",
    "The capabilities that the device needs. Required, except in `gpus` or with `cdi`.",
  ),
  driver: supported(text, "nvidia", "`nvidia`, `amd` or `cdi`. Default: the engine chooses."),
  count: supported(text, "2", "The number of devices, or `all` (the default)."),
  device_ids: supported(texts, '["0", "3"]', "Specific devices, instead of `count`."),
  options: supported(pairs, "{virtualization: off}", "Options for the driver."),
};

export const genericResourceKeys: SectionSchema = {
  discrete_resource_spec: supported(
    section("discrete_resource"),
    "{kind: fpga, value: 2}",
    "Required.",
  ),
};

export const discreteResourceKeys: SectionSchema = {
  kind: supported(text, "fpga", "The resource's name in the engine. Required."),
  value: supported(integer(0, 2 ** 31), "2", "The number of units. Required."),
};
