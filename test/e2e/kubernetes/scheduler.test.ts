import t from "tap";
import { job, template, workload } from "../../features/kubernetes/workloads/manifests.ts";
import { KubeCluster, kubeClusterUnavailable } from "./cluster.ts";

const timeout = 600_000;
t.setTimeout(timeout);

const wait = "--timeout=90s";

function shell(app: string, script: string, spec: object = {}) {
  const container = {
    image: "skein-test/web:1",
    command: ["sh", "-c", script],
    resources: { requests: { cpu: "10m" }, limits: { cpu: "100m" } },
  };
  return {
    ...template(container, { terminationGracePeriodSeconds: 1, ...spec }),
    metadata: { labels: { app } },
  };
}

t.test(
  "kubectl drives rollouts, jobs, drains and autoscaling",
  { skip: kubeClusterUnavailable() ?? false, timeout },
  async (t) => {
    const cluster = await KubeCluster.start(t, 2);
    const selector = { matchLabels: { app: "db" } };
    const apart = [{ labelSelector: selector, topologyKey: "kubernetes.io/hostname" }];
    const affinity = { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: apart } };
    const pods = (field: string) =>
      cluster.kubectl(`get pods -l app=db -o jsonpath={.items[*].${field}}`);
    await cluster.apply(
      workload(
        "StatefulSet",
        { replicas: 2, selector, template: shell("db", "sleep 999", { affinity }) },
        { name: "db" },
      ),
      {
        ...job({
          backoffLimit: 1,
          template: shell("job", "exit 3", { restartPolicy: "OnFailure" }),
        }),
        metadata: { name: "failing" },
      },
      {
        ...job({
          completions: 2,
          completionMode: "Indexed",
          template: shell("job", "echo $JOB_COMPLETION_INDEX", { restartPolicy: "Never" }),
        }),
        metadata: { name: "indexed" },
      },
    );
    await cluster.kubectl("rollout status statefulset/db", wait);
    t.strictSame((await pods("spec.nodeName")).split(" ").sort(), ["m1", "m2"]);
    await cluster.kubectl("wait job/failing --for=condition=Failed", wait);
    await cluster.kubectl("wait job/indexed --for=condition=Complete", wait);
    t.strictSame(await cluster.sortedLogs("job-name=indexed"), ["0", "1"]);

    await cluster.kubectl("rollout restart statefulset/db");
    await cluster.kubectl("rollout status statefulset/db", wait);
    const [first = "", second = ""] = (await pods("metadata.creationTimestamp")).split(" ");
    t.ok(second < first, "db-1 was updated before db-0");

    await cluster.kubectl("create pdb db --selector app=db --min-available 1");
    t.match(await cluster.kubectl("drain m2", wait), /node\/m2 drained/);
    t.match(await cluster.kubectl("describe node m2"), /Unschedulable: +true/);
    t.match(await cluster.skein("why", "default/db"), /the node is cordoned/);
    await cluster.skein("node", "cordon", "m1");
    const refused = await cluster.tryKubectl(["drain", "m1", "--timeout=4s"]);
    t.match(refused.stderr, /will retry.*disruption budget db/);
    await cluster.skein("node", "uncordon", "m1");
    await cluster.kubectl("uncordon m2");
    await cluster.kubectl("wait pdb/db --for=condition=DisruptionAllowed", wait);

    await cluster.apply(workload("Deployment", { template: shell("web", "while :; do :; done") }));
    await cluster.kubectl("autoscale deployment web --max 2 --cpu 50%");
    await cluster.kubectl("wait deployment/web --for=jsonpath={.status.readyReplicas}=2", wait);
    t.match(await cluster.kubectl("describe hpa web"), /2 current \/ 2 desired/);
  },
);

t.test(
  "an autoscaler follows memory while its CPU metric is low",
  { skip: kubeClusterUnavailable() ?? false, timeout },
  async (t) => {
    const cluster = await KubeCluster.start(t, 1);
    const metric = (name: string, target: object) => ({
      type: "Resource",
      resource: { name, target },
    });
    await cluster.apply(workload("Deployment", { template: shell("web", "sleep 999") }), {
      apiVersion: "autoscaling/v2",
      kind: "HorizontalPodAutoscaler",
      metadata: { name: "web" },
      spec: {
        scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "web" },
        maxReplicas: 2,
        metrics: [
          metric("cpu", { type: "Utilization", averageUtilization: 900 }),
          metric("memory", { type: "AverageValue", averageValue: "16Ki" }),
        ],
      },
    });
    await cluster.kubectl("wait deployment/web --for=jsonpath={.status.readyReplicas}=2", wait);
    await cluster.kubectl(
      "wait hpa/web --for=jsonpath={.status.currentMetrics[1].resource.name}=memory",
      wait,
    );
    t.match(await cluster.kubectl("get hpa web"), /cpu: \d+%\/900%, memory: \d+\w*\/16Ki/);
    t.match(await cluster.kubectl("describe hpa web"), /of memory \(16 KiB per replica\)/);
  },
);

t.test(
  "a drain waits for a disruption budget until it is overridden",
  { skip: kubeClusterUnavailable() ?? false, timeout },
  async (t) => {
    const cluster = await KubeCluster.start(t, 2);
    const selector = { matchLabels: { app: "db" } };
    const spec = { selector, template: shell("db", "sleep 999") };
    await cluster.apply(workload("StatefulSet", spec, { name: "db" }));
    await cluster.kubectl("rollout status statefulset/db", wait);
    await cluster.kubectl("create pdb db --selector app=db --min-available 1");
    const nodeOfPod = () => cluster.kubectl("get pod db-0 -o jsonpath={.spec.nodeName}");
    const node = await nodeOfPod();

    await t.rejects(cluster.skein("node", "drain", node, "--wait", "5s"), /--ignore-budgets/);
    t.equal(await nodeOfPod(), node);
    await cluster.skein("node", "drain", node, "--ignore-budgets");
    await cluster.kubectl("rollout status statefulset/db", wait);
    t.not(await nodeOfPod(), node);
  },
);
