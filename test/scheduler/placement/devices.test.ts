import t from "tap";
import {
  buildDeviceRequests,
  parseEngineDevices,
} from "../../../src/agent/runtime/io/docker/containers/docker-devices.ts";
import { findProblems, web, webFile } from "../../compose/parse.ts";
import { planOnce } from "../plan-fixture.ts";

/** Plans a manifest, given the engine info of n2. n1 has no devices. */
function planFor(lines: string, info: object, replicas = 1) {
  const devices = parseEngineDevices(info, () => false);
  return planOnce(
    { replicas, template: web(lines).template },
    {},
    { n2: { report: devices ? { equipment: devices } : {} } },
  );
}

const reserving = (text: string) => `deploy: {resources: {reservations: {${text}}}}`;
const counting = (kind: string, value: number) =>
  reserving(`generic_resources: [{discrete_resource_spec: {kind: ${kind}, value: ${value}}}]`);
const byName = (id: string) =>
  reserving(`devices: [{driver: cdi, device_ids: [nvidia.com/gpu=${id}], capabilities: [gpu]}]`);

// Written from the engine's API reference, not recorded from a real engine.
const old = { ServerVersion: "20.10.24", Runtimes: { nvidia: {}, runc: {} } };
const bare = { ServerVersion: "29.0.1", CDISpecDirs: ["/etc/cdi"] };
const listing = {
  ...bare,
  DiscoveredDevices: ["0", "GPU-1a", "all"].map((id) => ({
    Source: "cdi",
    ID: `nvidia.com/gpu=${id}`,
  })),
};

t.test("tasks are placed on a node that has their devices, and share them", async (t) => {
  for (const [lines, info] of [
    ["gpus: all", listing],
    ["gpus: [{count: 4}]", old],
    [byName("all"), listing],
    [byName("0"), { ...bare, ServerVersion: "27.5.1" }],
  ] as const) {
    t.strictSame(
      planFor(lines, info, 2).steps,
      ["start web.1 r1 on n2", "start web.2 r1 on n2"],
      lines,
    );
  }
});

t.test("the pending reason names the missing device", async (t) => {
  for (const [lines, info, expected] of [
    ["gpus: all", bare, "its engine reports no GPU driver"],
    ["gpus: [{count: 2}]", listing, "2 GPUs needed, it has 1"],
    ["gpus: [{device_ids: [1]}]", listing, "its engine reports no GPU 1"],
    [byName("0"), bare, "its engine reports no device nvidia.com/gpu=0"],
    ["devices: [/dev/null, a.test/b=1]", listing, "its engine reports no device a.test/b=1"],
    [byName("0"), old, "its engine does not support CDI, which needs Docker 25"],
    [counting("ssd", 1), old, "its engine has no ssd"],
  ] as const) {
    t.match(planFor(lines, info).pending[0], `n2: ${expected}`);
  }
});

t.test("generic resources are allocated exclusively", async (t) => {
  const GenericResources = [
    { DiscreteResourceSpec: { Kind: "ssd", Value: 5 } },
    { NamedResourceSpec: { Kind: "gpu", Value: "a" } },
    { NamedResourceSpec: { Kind: "gpu", Value: "b" } },
  ];
  t.match(
    planFor(counting("ssd", 2), { GenericResources }, 3).pending[0],
    /web\.3 .*2 ssd needed, 1 of 5 free/,
  );
  t.match(
    planFor(counting("gpu", 1), { GenericResources }, 3).pending[0],
    /web\.3 .*1 gpu needed, 0 of 2 free/,
  );
  t.equal(web(counting("gpu", 1)).update.order, "stop-first");
});

t.test("a device request takes all devices unless the manifest selects some", async (t) => {
  t.strictSame(
    buildDeviceRequests(
      web("gpus: [{}, {count: 0}, {driver: nvidia, device_ids: [3], capabilities: [video]}]")
        .template,
    ).DeviceRequests,
    [
      { Driver: "", Count: -1, Capabilities: [["gpu"]], Options: {} },
      { Driver: "nvidia", DeviceIDs: ["3"], Capabilities: [["gpu", "video"]], Options: {} },
    ],
  );
});

t.test("an invalid device request is rejected in the manifest", async (t) => {
  for (const [lines, expected] of [
    ["gpus: some", "`some` is not a valid entry of `gpus`"],
    ["gpus: [{count: 1, device_ids: [a]}]", "cannot both be set"],
    ["gpus: [{count: many}]", "`gpus.count` must be `all`"],
    [reserving("devices: [{count: 1}]"), "capabilities` must be a list"],
    [reserving("generic_resources: [{}]"), "needs a `kind` and a `value`"],
  ] as const) {
    t.match(findProblems(webFile(lines)).join(), expected);
  }
});
