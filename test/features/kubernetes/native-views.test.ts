// Kubernetes workloads in native views and commands.

import t from "tap";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { historyView } from "../../../src/api/views/history-view.ts";
import { rolloutVerdict } from "../../../src/api/views/rollout/verdict.ts";
import { serviceViews, taskViews } from "../../../src/api/views/service-views.ts";
import { findTask } from "../../../src/cli/session/find-task.ts";
import { matchesObjectName } from "../../../src/features/events/selection.ts";
import { computeMetrics, metricRowBuilders } from "../../../src/features/metrics/io/metric-rows.ts";
import { assert, serviceKey } from "../../../src/lib/index.ts";
import { frontendKey } from "../../../src/model/state/frontends/frontend.ts";
import { quietSession } from "../../cli/views.ts";
import { KubeHarness } from "./harness.ts";
import { behaviourOf, job, pod, rows, template, workload } from "./workloads/manifests.ts";

const target = { service: serviceKey("default", "web"), nowMs: 0 };
const deployment = (container: object, spec: object = {}) =>
  workload("Deployment", { template: template(container, spec) });

function viewOf({ deps }: KubeHarness) {
  const [view] = serviceViews(deps.facts());
  assert(view !== undefined, "the workload has a service");
  return view;
}

t.test("a workload has the ports and requests of its Service", async (t) => {
  await using kube = await KubeHarness.start();
  await kube.apply(deployment({ ports: [{ name: "http", containerPort: 8000 }] }), {
    apiVersion: "v1",
    kind: "Service",
    metadata: { name: "front" },
    spec: {
      type: "NodePort",
      selector: { app: "web" },
      ports: [{ port: 80, targetPort: "http", nodePort: 30_080 }],
    },
  });
  t.strictSame(viewOf(kube).endpoints, [":30080->8000/tcp"]);
  const facts = kube.deps.facts();
  const routes = [
    { service: frontendKey("default", "front"), name: ":30080", row: Array(8).fill(1) },
  ];
  const samples = new Map([[facts.self, { node: [], tasks: new Map(), routes }]]);
  const inputs = { ...facts, nodes: [facts.self], samples, isSelected: () => true };
  t.ok(metricRowBuilders["services"]?.(inputs)[0]?.requestsPerSecond);
  t.strictSame(metricRowBuilders["routes"]?.(inputs)[0]?.services, ["web"]);
});

t.test("history names the changed variable, and no view shows a password", async (t) => {
  await using kube = await KubeHarness.start();
  for (const value of ["hunter1", "hunter2"])
    await kube.apply(deployment({ env: [{ name: "PASSWORD", value }] }));
  const [history] = [...kube.cluster.state.services.values()].map((each) =>
    historyView(kube.cluster.state, each),
  );
  t.strictSame(history?.[0]?.fields, [{ field: "environment PASSWORD", kind: "changed" }]);
  t.notMatch(JSON.stringify([history, viewOf(kube)]), "hunter");
});

t.test(
  "a pod's name selects its task during a rollout, and a container's name nothing",
  async (t) => {
    await using kube = await KubeHarness.start({ behaviourOf });
    for (const image of ["web:1", "hangs:1"]) {
      await kube.apply(deployment({ image }));
      kube.run();
    }
    const call = async (route: string, { query }: { query: { namespace?: string } }) =>
      route === "listTasks"
        ? taskViews(kube.deps.facts(), query)
        : serviceViews(kube.deps.facts(), query.namespace);
    const session = quietSession({ call } as unknown as ApiClient);
    const pods = await kube.list("Pod");
    t.equal(pods.length, 2);
    for (const { metadata, spec } of pods)
      for (const prefix of ["", "pod/", "default/"])
        t.equal((await findTask(session, prefix + metadata.name)).image, spec.containers[0].image);
    await t.rejects(findTask(session, "app"), /no service "app"/);
  },
);

t.test("the wait ends for a pod that cannot start, is never ready or lacks a claim", async (t) => {
  await using kube = await KubeHarness.start({ behaviourOf });
  await kube.apply(deployment({ image: "hangs:1" }));
  kube.run();
  const after = (stalledMs: number, fields: object) => {
    const tasks = taskViews(kube.deps.facts(), {}).map((task) => ({ ...task, ...fields }));
    return rolloutVerdict(viewOf(kube), { stall: { tasks, stalledMs, inStageMs: stalledMs } })
      .reason;
  };
  t.equal(after(30_000, { status: "preparing" }), "InProgress");
  t.equal(
    after(30_000, { status: "preparing", failure: { reason: "config_unavailable" } }),
    "TasksFailing",
  );
  t.equal(
    after(600_000, { status: "running", health: "unhealthy", isInStartGrace: true }),
    "ProgressDeadlineExceeded",
  );
  const waitingFor = (reason: "dependency" | "awaiting_claim") =>
    rolloutVerdict(viewOf(kube), {
      pending: [{ cause: "waiting_for_dependency", reason, message: "" }],
    }).reason;
  t.equal(waitingFor("awaiting_claim"), "WaitingForDependency");
  t.equal(waitingFor("dependency"), "InProgress");
});

t.test("kubectl and native commands share a Deployment's pause", async (t) => {
  await using kube = await KubeHarness.start();
  const paused = async () => [
    Boolean((await kube.get("Deployment", "web")).spec.paused),
    viewOf(kube).rollout,
  ];
  await kube.apply(workload("Deployment", { paused: true }));
  t.throws(
    () => kube.cluster.submit({ kind: "steer_service", action: "restart", ...target }),
    /Resume it first/,
  );
  kube.cluster.submit({ kind: "steer_rollout", action: "resume", ...target });
  t.strictSame(await paused(), [false, "normal"]);
  await kube.apply(workload("Deployment"));
  kube.cluster.submit({ kind: "steer_rollout", action: "pause", ...target });
  t.strictSame(await paused(), [true, "paused"]);
});

t.test("a native command that cannot work for a kind is refused with a remedy", async (t) => {
  const cases = [
    [pod(), { kind: "scale_service", replicas: 2 }, /Use a Deployment/],
    [job(), { kind: "scale_service", replicas: 2 }, /parallelism/],
    [job(), { kind: "steer_service", action: "restart" }, /apply its manifest/],
    [workload("ReplicaSet"), { kind: "steer_service", action: "restart" }, /Delete its pods/],
    [workload("DaemonSet"), { kind: "steer_rollout", action: "pause" }, /only a Deployment/],
    [
      { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } },
      { kind: "remove_namespace", namespace: "shop" },
      /kubectl delete namespace/,
    ],
  ] as const;
  for (const [object, command, message] of cases) {
    await using kube = await KubeHarness.start();
    await kube.apply(object);
    t.throws(() => kube.cluster.submit({ ...command, ...target }), message);
  }
});

t.test("an autoscaler shows the mean CPU usage of its pods", async (t) => {
  const usage = [20, 40].map((cpuMillis) => ({
    ...computeMetrics(undefined, undefined),
    object: "",
    namespace: "default",
    services: ["web"],
    cpuMillis,
  }));
  const listMetrics = async () => ({
    time: new Date(0).toISOString(),
    rows: usage,
    unreachable: [],
  });
  await using kube = await KubeHarness.start({ deps: { listMetrics } });
  const kind = "HorizontalPodAutoscaler";
  await kube.apply(deployment({ resources: { requests: { cpu: "200m" } } }), {
    apiVersion: "autoscaling/v2",
    kind,
    metadata: { name: "web" },
    spec: {
      maxReplicas: 3,
      scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "web" },
    },
  });
  t.strictSame(await rows(kube, kind, 2, 2), ["cpu: 15%/80%"]);
});

t.test("an audit record is selected by kind and name", async (t) => {
  const secret = { kind: "Secret", namespace: "shop", name: "db" };
  const texts = ["secret/db", "secret/shop/db", "secret/blog/db", "configmap/db"];
  t.strictSame(
    texts.filter((text) => matchesObjectName(secret, text)),
    texts.slice(0, 2),
  );
});

t.test("the audit trail of a Secret includes the lists that could have returned it", async (t) => {
  const matches = (namespace?: string) =>
    matchesObjectName({ kind: "Secret", name: "*", namespace }, "secret/shop/db");
  t.strictSame([matches("shop"), matches(), matches("blog")], [true, true, false]);
});
