import t from "tap";
import { nodeId } from "../../../../src/lib/index.ts";
import { explainService } from "../../../../src/scheduler/index.ts";
import type { KubeHarness } from "../harness.ts";
import { pod, template, workload } from "../workloads/manifests.ts";
import { images, pendingText, settle, startWith, web, withImage } from "./pods.ts";

const hostname = "kubernetes.io/hostname";
const zone = "topology.kubernetes.io/zone";
const required = "requiredDuringSchedulingIgnoredDuringExecution";
const preferred = "preferredDuringSchedulingIgnoredDuringExecution";

const term = (app: string, topologyKey = hostname) => ({
  labelSelector: { matchLabels: { app } },
  topologyKey,
});
const match = (key: string, operator: string, ...values: string[]) => ({
  matchExpressions: [{ key, operator, values }],
});
const onNodes = (...nodeSelectorTerms: object[]) => ({
  affinity: { nodeAffinity: { [required]: { nodeSelectorTerms } } },
});
const near = (each: object) => ({ affinity: { podAffinity: { [required]: [each] } } });
const apart = (each: object) => ({ affinity: { podAntiAffinity: { [required]: [each] } } });
const spread = (more: object) => ({
  topologySpreadConstraints: [
    { ...term("web", zone), maxSkew: 1, whenUnsatisfiable: "DoNotSchedule", ...more },
  ],
});
const cache = (spec: object, container = {}) => ({
  ...pod(container, spec),
  metadata: { name: "cache", labels: { app: "cache" } },
});
const nodesOf = ({ cluster }: KubeHarness) =>
  cluster
    .running(web)
    .map((task) => task.nodeId.slice(1))
    .sort()
    .join("");

function label({ cluster }: KubeHarness, name: string, labels: Record<string, string>) {
  cluster.submit({ kind: "label_node", nodeId: nodeId(name), labels });
}

t.test("each placement rule chooses its nodes, or says why a pod is pending", async (t) => {
  await using api = await startWith(cache({ nodeName: "n3" }));
  label(api, "n1", { zone: "a", size: "1" });
  label(api, "n2", { zone: "a", size: "10" });
  label(api, "n3", { zone: "b" });
  const cases: [spec: object, nodes: string, why?: RegExp][] = [
    [{ nodeName: "n2" }, "2222"],
    [{ nodeSelector: { [zone]: "a", "kubernetes.io/os": "linux" } }, "1122"],
    [
      { nodeSelector: { "kubernetes.io/arch": "arm64" } },
      "",
      /arch In arm64 is not met \(it is amd64\)/,
    ],
    [onNodes(match("size", "Gt", "2")), "2222"],
    [onNodes(match("size", "Lt", "2"), match("size", "DoesNotExist")), "1133"],
    [onNodes(match("size", "NotIn", "1")), "2233"],
    [
      {
        affinity: {
          nodeAffinity: { [preferred]: [{ weight: 1, preference: match(zone, "In", "b") }] },
        },
      },
      "3333",
    ],
    [near(term("cache")), "3333"],
    [near(term("web", zone)), "1122"],
    [
      near({ ...term("cache"), namespaces: ["other"] }),
      "",
      /pod affinity: .* has no pod with app In cache/,
    ],
    [apart(term("web", zone)), "13", /pod anti-affinity/],
    [
      {
        affinity: {
          podAntiAffinity: { [preferred]: [{ weight: 1, podAffinityTerm: term("cache") }] },
        },
      },
      "1122",
    ],
    [spread({}), "1233"],
    [spread({ whenUnsatisfiable: "ScheduleAnyway" }), "1233"],
    [spread({ minDomains: 3 }), "13", /maxSkew is 1/],
    [spread({ topologyKey: "rack" }), "", /lacks the label rack/],
    [{ priorityClassName: "gold" }, "", /priority class gold does not exist/],
    [{ priorityClassName: "system-node-critical", tolerations: [{ operator: "Exists" }] }, "1123"],
  ];
  for (const [spec, nodes, why = /^$/] of cases) {
    await api.apply(withImage("Deployment", "a", { replicas: 4 }, spec));
    api.run(500);
    t.equal(nodesOf(api), nodes, JSON.stringify(spec));
    t.match(pendingText(api), why);
    await api.delete("Deployment", "web");
    api.run(3_000);
  }
});

t.test("a pod's required anti-affinity also keeps later pods away", async (t) => {
  await using api = await startWith(cache(apart(term("web"))));
  await settle(api, workload("DaemonSet"));
  t.equal(nodesOf(api), "23");
  t.match(pendingText(api), /the anti-affinity of cache/);
});

t.test("a rollout with a pod on every node proceeds within maxUnavailable", async (t) => {
  const spec = { replicas: 3, strategy: { rollingUpdate: { maxUnavailable: 1 } } };
  await using api = await startWith();
  for (const image of "ab")
    await settle(api, withImage("Deployment", image, spec, apart(term("web"))));
  t.strictSame([images(api).join(""), nodesOf(api)], ["bbb", "123"]);
});

t.test("a label change removes a DaemonSet's pod, but no other", async (t) => {
  for (const [kind, nodes] of [
    ["Deployment", "1"],
    ["DaemonSet", "23"],
  ] as const) {
    await using api = await startWith(
      withImage(kind, "a", {}, onNodes(match("old", "DoesNotExist"))),
    );
    label(api, "n1", { old: "yes" });
    api.run();
    t.equal(nodesOf(api), nodes);
  }
});

t.test("a node with the process runtime gets no pod", async (t) => {
  await using api = await startWith(workload("Deployment"));
  const { state, observations, now } = api.cluster;
  const reports = new Map(
    [...observations.reports].map(([id, each]) => [id, { ...each, runtime: "process" }]),
  );
  const why = explainService({ state, now, observations: { ...observations, reports } }, web);
  t.match(why?.nodes[0], { fits: false, message: /node.runtime != process/ });
});

t.test("a class that is created later lets its pods preempt, if its policy allows", async (t) => {
  const large = { resources: { requests: { cpu: 3 } } };
  const place = { nodeSelector: { [hostname]: "n1" } };
  for (const [preemptionPolicy, nodes] of [
    ["Never", "1"],
    ["PreemptLowerPriority", ""],
  ]) {
    await using api = await startWith(
      workload("Deployment", { template: template(large, place) }),
      cache({ ...place, priorityClassName: "gold" }, large),
    );
    await settle(api, {
      apiVersion: "scheduling.k8s.io/v1",
      kind: "PriorityClass",
      metadata: { name: "gold" },
      value: 1e6,
      preemptionPolicy,
    });
    t.equal(nodesOf(api), nodes);
  }
});

t.test("a deploy token cannot preempt or repel the pods of others", async (t) => {
  await using api = await startWith();
  const token = api.createToken({ role: "deploy", namespaces: ["default"] });
  for (const [spec, status] of [
    [{ priorityClassName: "system-node-critical" }, 403],
    [{ priorityClassName: "not-yet" }, 403],
    [apart({ ...term("web"), namespaceSelector: {} }), 403],
    [apart({ ...term("web"), namespaces: ["default"] }), 201],
  ] as const)
    t.equal((await api.tryApply(pod({}, spec), { token })).status, status);
});
