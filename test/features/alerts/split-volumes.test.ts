import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import { type Settings, Workload } from "../../parity/workload.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { AlertHarness } from "./alert-harness.ts";

const onePerNode = { placement: { max_replicas_per_node: 1 } };

function findAlert({ cluster }: Workload) {
  const alerts = new AlertHarness(cluster);
  alerts.run(5_000);
  return alerts.alerts().find(({ reason }) => reason === "volume_split");
}

/** Three replicas with a copy each, whose file no longer asks for that. */
async function deploySplit(api: KubeHarness, settings: Settings = {}): Promise<Workload> {
  const web = new Workload("Compose", api);
  await web.deploy({ volume: "data", replicas: 3, deploy: onePerNode, ...settings });
  await web.deploy({ deploy: {} });
  return web;
}

t.test("a split volume raises an alert, whose commands join the replicas", async (t) => {
  await using api = await KubeHarness.start();
  const web = await deploySplit(api);
  t.strictSame(web.cluster.perNode(web.key), { n1: 1, n2: 1, n3: 1 });
  const alert = findAlert(web);
  t.match(alert?.cause, /n1, n2 and n3 have separate copies of default_data/);
  for (const action of alert?.actions ?? []) {
    const command = action.kind === "command" ? action.command : "";
    const [, name = "", to = "", from = ""] =
      /^skein volume adopt (\S+) --node (\S+) --from (\S+)$/.exec(command) ?? [];
    web.cluster.submit({ kind: "adopt_storage", name, nodeId: nodeId(to), from: nodeId(from) });
    web.run();
  }
  t.strictSame(web.cluster.perNode(web.key), { n1: 3 });
  t.equal(findAlert(web), undefined);
});

t.test("the setting that the alert names ends it, and replaces no task", async (t) => {
  await using api = await KubeHarness.start();
  const web = await deploySplit(api);
  const before = web.serving();
  t.match(findAlert(web)?.remedy, /max_replicas_per_node: 1/);
  await web.deploy({ deploy: onePerNode });
  t.equal(findAlert(web), undefined);
  t.strictSame(web.serving(), before);
});

t.test("the alert offers no move to replicas that other data keeps apart", async (t) => {
  await using api = await KubeHarness.start();
  const web = await deploySplit(api, {
    service: { volumes: ["data:/data", "own:/own"] },
    file: { volumes: { data: {}, own: { name: "own{{.Task.Slot}}" } } },
  });
  t.match(findAlert(web)?.remedy, /file server/);
  t.strictSame(findAlert(web)?.actions, []);
});

t.test("copies that the file asks for raise no alert", async (t) => {
  const cases: Record<string, Settings> = {
    global: { deploy: { mode: "global", replicas: undefined } },
    templated: { file: { volumes: { data: { name: "data{{.Task.Slot}}" } } } },
    "read-only": { service: { volumes: ["data:/data:ro"] } },
  };
  for (const [name, settings] of Object.entries(cases)) {
    await using api = await KubeHarness.start();
    const web = new Workload("Compose", api);
    await web.deploy({ volume: "data", replicas: 3, ...settings });
    t.strictSame(web.cluster.perNode(web.key), { n1: 1, n2: 1, n3: 1 }, name);
    t.equal(findAlert(web), undefined, name);
  }
});

t.test("replicas that share a volume never get a second copy", async (t) => {
  const scale = (web: Workload, replicas: number) => {
    const { cluster, key: service } = web;
    cluster.submit({ kind: "scale_service", service, replicas, nowMs: cluster.now });
    web.run();
  };
  const events: Record<string, (web: Workload) => unknown> = {
    "scaling to zero": (web) => scale(web, 0),
    "a drain": ({ cluster }) => cluster.drain("n1"),
    "a failed node": ({ cluster }) => cluster.setMember("n1", "failed"),
    "a removed node": ({ cluster }) =>
      cluster.submit({ kind: "remove_node", nodeId: nodeId("n1") }),
    "a full node": ({ cluster }) =>
      cluster.setCapacity("n1", { cpuMillis: 1_000, memoryBytes: 2 ** 33 }),
    "a restore": ({ cluster }) => {
      const records = [...(cluster.state.storage ?? [])].map(([name, each]) => ({ name, ...each }));
      cluster.submit({ kind: "reset_storage", name: "default_data", nodes: [nodeId("n1")] });
      cluster.submit({ kind: "restore_storage", records });
    },
  };
  for (const [name, happen] of Object.entries(events)) {
    await using api = await KubeHarness.start();
    const web = new Workload("Compose", api);
    await web.deploy({ volume: "data", replicas: 2, cpus: 0.5 });
    t.strictSame(web.cluster.perNode(web.key), { n1: 2 });
    happen(web);
    web.run();
    scale(web, 4);
    const elsewhere = web.cluster.tasks(web.key).filter((task) => task.nodeId !== "n1");
    t.strictSame(elsewhere, [], name);
  }
});
