import { integer, pairs, type SectionRules, section, supported, text, texts } from "./key-rule.ts";

export const serviceEquipmentKeys: SectionRules = {
  gpus: supported(
    { kind: "items", section: "device_request", shape: "all" },
    "all",
    "The same as `deploy.resources.reservations.devices` with the capability `gpu`.",
  ),
};

export const reservedEquipmentKeys: SectionRules = {
  devices: supported(
    { kind: "items", section: "device_request", shape: "{capabilities: […]}" },
    "[{capabilities: [gpu]}]",
    "Devices such as GPUs. The task is placed where the engine has them; the tasks of a machine share them.",
  ),
  generic_resources: supported(
    { kind: "items", section: "generic_resource", shape: "{discrete_resource_spec: …}" },
    "[{discrete_resource_spec: {kind: gpu, value: 1}}]",
    "Of what an engine counts (`node-generic-resources`), so many for each task alone. Updates then stop first by default.",
  ),
};

export const deviceRequestKeys: SectionRules = {
  capabilities: supported(
    texts,
    "[gpu, video]",
    "What the device must be able to do. Required, but not in `gpus` nor with `cdi`.",
  ),
  driver: supported(text, "nvidia", "`nvidia`, `amd` or `cdi`. Default: the engine chooses."),
  count: supported(text, "2", "How many, or `all` (the default)."),
  device_ids: supported(texts, '["0", "3"]', "Which ones, in place of `count`."),
  options: supported(pairs, "{virtualization: off}", "Handed to the driver."),
};

export const genericResourceKeys: SectionRules = {
  discrete_resource_spec: supported(
    section("discrete_resource"),
    "{kind: fpga, value: 2}",
    "Required.",
  ),
};

export const discreteResourceKeys: SectionRules = {
  kind: supported(text, "fpga", "As the engine names it. Required."),
  value: supported(integer(0, 2 ** 31), "2", "How many. Required."),
};
