import t from "tap";
import { AlertHarness } from "../features/alerts/alert-harness.ts";
import { ingress, listenOn, service } from "../features/alerts/routes.ts";
import { KubeHarness } from "../features/kubernetes/harness.ts";
import { causesOf, inspectObjects } from "../features/kubernetes/inspect.ts";
import { type Row, testParity } from "./table.ts";
import { type Settings, Workload } from "./workload.ts";

async function deployWithRoute(web: Workload, settings: Settings = {}): Promise<void> {
  await web.submit({ ...settings, service: { "x-ingress": [{ host: "web.test", port: 80 }] } });
  if (web.kind !== "Compose") await web.api.apply(service(), ingress());
}

function heldUpdate(situation: string, changes: Settings, reason: string): Row {
  return {
    situation: `${situation} raises an alert until it is rolled back`,
    alsoFor: ["Recreate"],
    run: async (web) => {
      const alerts = new AlertHarness(web.cluster);
      await web.deploy({ volume: "data" });
      await web.submit(changes);
      const raised = alerts.record(40).at(-1);
      alerts.restartDaemons();
      for (const node of web.cluster.state.nodes.keys())
        alerts.reportOverrides.set(node, { images: [] });
      const afterRestart = alerts.record(70);
      web.cluster.submit({ kind: "roll_back_service", service: web.key, nowMs: web.cluster.now });
      return { raised, afterRestart, afterRollback: alerts.record(5) };
    },
    expected: { raised: reason, afterRestart: [reason], afterRollback: [""] },
  };
}

testParity([
  {
    situation: "a setting that will not work raises an alert until it is removed",
    run: async (web) => {
      const countAlerts = async (settings: Settings) => {
        await web.deploy(settings);
        await inspectObjects(web.api);
        return Object.keys(causesOf(web.api, "setting_ignored")).length;
      };
      const whileSet = await countAlerts({
        service: { network_mode: "host", "x-network": { allow: [] } },
        container: { livenessProbe: { tcpSocket: { port: "admin" } } },
      });
      const afterwards = await countAlerts({ service: {}, container: {} });
      return { whileSet, afterwards };
    },
    expected: { whileSet: 1, afterwards: 0 },
  },
  heldUpdate("an update to a missing image", { image: "missing:1" }, "image_unavailable"),
  heldUpdate("an update that fits no node", { cpus: 500 }, "no_place"),
  {
    situation: "the alert of a held update lasts while the old replica waits for its node",
    run: async (web) => {
      const { cluster, key: service } = web;
      const alerts = new AlertHarness(cluster);
      await web.deploy({ volume: "data" });
      await web.submit({ cpus: 500 });
      alerts.record(40);
      const [held] = alerts.query();
      for (const { id: taskId, nodeId } of web.serving()) {
        cluster.submit({ kind: "cordon_node", nodeId, isCordoned: true });
        cluster.submit({ kind: "stop_task", service, taskId, nowMs: cluster.now });
      }
      alerts.record(5);
      return alerts.query().some(({ id }) => id === held?.id);
    },
    expected: true,
  },
  {
    situation: "an update whose replicas never become ready raises an alert",
    run: async (web) => {
      await web.deploy({ replicas: 2 });
      await web.deploy({ image: "hangs:1" });
      for (const { id, revision } of web.cluster.running(web.key)) {
        if (revision === 2)
          web.cluster.setStatus(id, { health: "unhealthy", isInStartGrace: true });
      }
      const alerts = new AlertHarness(web.cluster);
      const raised = alerts.record(2);
      web.cluster.submit({ kind: "roll_back_service", service: web.key, nowMs: web.cluster.now });
      return { raised, afterRollback: alerts.record(20).at(-1) };
    },
    expected: { raised: ["unhealthy"], afterRollback: "" },
  },
  {
    situation: "a route to a closed port raises an alert until the port opens",
    run: async (web) => {
      const alerts = new AlertHarness(web.cluster);
      await deployWithRoute(web);
      const raised = alerts.record(40, () => listenOn(web.cluster, 8080));
      alerts.restartDaemons();
      const afterRestart = alerts.record(5);
      return { raised, afterRestart, fixed: alerts.record(1, () => listenOn(web.cluster, 80)) };
    },
    expected: { raised: ["", "no_backend"], afterRestart: ["no_backend"], fixed: [""] },
  },
  {
    situation: "a route does not repeat the alert of its workload",
    run: async (web) => {
      await deployWithRoute(web, { cpus: 500 });
      return new AlertHarness(web.cluster).record(70);
    },
    expected: ["no_place"],
  },
  {
    situation: "a drain is not reported as blocked by an update that fits nowhere",
    run: async (web) => {
      const alerts = new AlertHarness(web.cluster);
      await web.deploy();
      await web.deploy({ cpus: 500 });
      for (const { nodeId } of web.serving()) web.cluster.drain(nodeId);
      web.cluster.run(1, undefined, 1);
      return alerts.alerts().filter(({ reason }) => reason === "drain_blocked");
    },
    expected: [],
  },
  {
    situation: "a slow crash loop lasts through a daemon restart and a drain",
    run: async (web) => {
      const { cluster } = web;
      const alerts = new AlertHarness(cluster);
      await web.deploy();
      const crashAfter50s = () => {
        for (const { tasks } of cluster.observations.reports.values()) {
          for (const { taskId, sinceMs, restarts } of tasks) {
            if (cluster.now - sinceMs < 50_000) continue;
            const message = "The container exited (exit code 1).";
            cluster.setStatus(taskId, { restarts: restarts + 1, sinceMs: cluster.now, message });
          }
        }
      };
      alerts.record(110, crashAfter50s);
      alerts.restartDaemons();
      const afterRestart = alerts.record(120, crashAfter50s);
      for (const { nodeId } of web.serving()) cluster.drain(nodeId);
      const afterDrain = alerts.record(120, crashAfter50s);
      return { afterRestart, afterDrain, stable: alerts.record(110).at(-1) };
    },
    expected: { afterRestart: ["crash_loop"], afterDrain: ["crash_loop"], stable: "" },
  },
]);

// A Compose deploy is refused without its secrets, and creates its volumes.
const missingInputs = {
  Secret: { container: { envFrom: [{ secretRef: { name: "missing" } }] } },
  claim: { pod: { volumes: [{ name: "data", persistentVolumeClaim: { claimName: "missing" } }] } },
};

for (const [input, changes] of Object.entries(missingInputs)) {
  const { situation, run, expected } = heldUpdate(`a missing ${input}`, changes, "dependency");
  t.test(situation, async (t) => {
    for (const kind of ["Deployment", "StatefulSet", "Recreate"] as const) {
      await using api = await KubeHarness.start();
      t.strictSame(await run(new Workload(kind, api)), expected, kind);
    }
  });
}
