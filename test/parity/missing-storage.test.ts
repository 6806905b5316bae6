// Storage that a workload names, but that it must not create.

import t from "tap";
import { AlertHarness } from "../features/alerts/alert-harness.ts";
import { KubeHarness } from "../features/kubernetes/harness.ts";
import { testParity } from "./table.ts";
import { type Settings, Workload } from "./workload.ts";

const external = { volume: "data", file: { volumes: { data: { external: true, name: "old" } } } };
const persistentVolume = {
  apiVersion: "v1",
  kind: "PersistentVolume",
  metadata: { name: "old" },
  spec: {
    capacity: { storage: "1Gi" },
    accessModes: ["ReadWriteOnce"],
    claimRef: { namespace: "default", name: "data" },
    csi: { driver: "skein", volumeHandle: "old" },
  },
};

async function deployExternal(web: Workload, settings: Settings = {}): Promise<void> {
  if (web.kind !== "Compose") await web.api.apply(persistentVolume);
  await web.deploy({ ...external, ...settings });
}

const nodesOf = (web: Workload) => web.cluster.running(web.key).map(({ nodeId }) => nodeId);

function alertText(web: Workload): string {
  const alerts = new AlertHarness(web.cluster);
  alerts.run(30_000);
  return JSON.stringify(alerts.alerts());
}

testParity([
  {
    situation: "a task waits for an external volume, and starts once it exists",
    run: async (web) => {
      await deployExternal(web);
      const before = nodesOf(web);
      const hasRemedy = /no node has the external volume old.*docker volume create old/.test(
        alertText(web),
      );
      web.cluster.disks.set("n3:old", { isEmpty: true });
      web.run();
      return { before, hasRemedy, after: nodesOf(web) };
    },
    expected: { before: [], hasRemedy: true, after: ["n3"] },
  },
  ...[{}, { isEmpty: true as const }].map((probe) => ({
    situation: `a task waits for a choice between two ${probe.isEmpty ? "empty" : "filled"} external volumes`,
    run: async (web: Workload) => {
      for (const node of ["n1", "n2"]) web.cluster.disks.set(`${node}:old`, probe);
      await deployExternal(web);
      const before = nodesOf(web);
      const hasRemedy = alertText(web).includes("skein volume adopt old --node n2");
      const [, second] = web.cluster.state.nodes.keys();
      if (second) web.cluster.submit({ kind: "adopt_storage", name: "old", nodeId: second });
      web.run();
      return { before, hasRemedy, after: nodesOf(web) };
    },
    expected: { before: [], hasRemedy: true, after: ["n2"] },
  })),
  {
    situation: "an update to a missing external volume leaves the old task running",
    run: async (web) => {
      await web.deploy();
      await deployExternal(web);
      return web.serving().map(({ revision }) => revision);
    },
    expected: [1],
  },
]);

t.test("no form of service starts where its external volume is missing", async (t) => {
  const named = (more: object) => ({ file: { volumes: { data: { external: true, ...more } } } });
  const global = { deploy: { mode: "global", replicas: undefined } };
  const cases: Record<string, readonly [Settings, string, readonly string[]]> = {
    "a global service": [global, "old", ["n2"]],
    "a volume for each slot": [
      { ...named({ name: "old{{.Task.Slot}}" }), replicas: 2 },
      "old1",
      ["n2"],
    ],
    "a shared volume": [named({ name: "old", "x-shared": true }), "other", []],
    "a node that is excluded": [{ service: { "x-machines": ["n1"] } }, "old", []],
  };
  for (const [name, [settings, volume, expected]] of Object.entries(cases)) {
    await using api = await KubeHarness.start();
    const web = new Workload("Compose", api);
    web.cluster.disks.set(`n2:${volume}`, {});
    await deployExternal(web, settings);
    t.strictSame(nodesOf(web), expected, name);
  }
});

t.test("an external volume is not created after a reset", async (t) => {
  await using api = await KubeHarness.start();
  const web = new Workload("Compose", api);
  web.cluster.disks.set("n2:old", {});
  await deployExternal(web);
  web.cluster.submit({ kind: "reset_storage", name: "old", nodes: nodesOf(web) });
  web.run();
  t.strictSame(nodesOf(web), []);
  web.cluster.disks.set("n3:old", { isEmpty: true });
  web.run();
  t.strictSame(nodesOf(web), ["n3"]);
});
