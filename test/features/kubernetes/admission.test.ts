import t from "tap";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { serviceSpec, template as taskTemplate } from "../../builders.ts";
import { type Document, KubeHarness } from "./harness.ts";
import { withoutTemplateField } from "./older-templates.ts";
import { pod, template, workload } from "./workloads/manifests.ts";

const core = (kind: string, spec: object, name = "a") => ({
  apiVersion: "v1",
  kind,
  metadata: { name },
  spec,
});
const deployment = (container: object, replicas = 1) =>
  workload("Deployment", { replicas, template: template(container) });
const claim = (storage: string, name?: string) =>
  core(
    "PersistentVolumeClaim",
    { accessModes: ["ReadWriteOnce"], resources: { requests: { storage } } },
    name,
  );
const level = (mode: string, value: string) => ({
  ...core("Namespace", {}),
  metadata: { name: "default", labels: { [`pod-security.kubernetes.io/${mode}`]: value } },
});

/** The last segments of the refused paths. */
async function refusedFields(api: KubeHarness, object: Document): Promise<string> {
  const { body } = await api.tryApply(object, { query: "dryRun=All" });
  return (
    body.details?.causes.map(({ field }: Document) => field.split(".").at(-1)).join(" ") ??
    body.kind
  );
}

t.test("the level baseline refuses each way to the host", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(level("enforce", "baseline"));
  for (const [expected, container, spec] of [
    ["Pod", { securityContext: { capabilities: { add: ["CHOWN"] } } }],
    ["add", { securityContext: { capabilities: { add: ["NET_ADMIN"] } } }],
    ["hostPort", { ports: [{ containerPort: 81, hostPort: 81 }] }],
    ["host", { livenessProbe: { tcpSocket: { host: "a.test", port: 1 } } }],
    ["user type", { securityContext: { seLinuxOptions: { user: "u", type: "spc_t" } } }],
    ["hostNetwork hostPID hostIPC", {}, { hostNetwork: true, hostPID: true, hostIPC: true }],
    ["hostPath", {}, { volumes: [{ name: "a", hostPath: { path: "/a" } }] }],
    ["type", {}, { securityContext: { seccompProfile: { type: "Unconfined" } } }],
    ["sysctls", {}, { securityContext: { sysctls: [{ name: "net.core.somaxconn", value: "1" }] } }],
    [
      "privileged",
      {},
      { initContainers: [{ name: "a", image: "a", securityContext: { privileged: true } }] },
    ],
  ] as const)
    t.equal(await refusedFields(api, pod(container, spec)), expected);
});

t.test("the level restricted applies to new templates, and warns of existing ones", async (t) => {
  await using api = await KubeHarness.start();
  await t.rejects(api.apply(level("enforce", "strict")), /422/);
  await t.rejects(api.apply(level("enforced", "baseline")), /422/);
  await api.apply(level("warn", "restricted"));
  t.match(await api.tryApply(deployment({})), { status: 201, warnings: /runAsNonRoot/ });
  t.match((await api.tryApply(level("enforce", "restricted"))).warnings, /Deployment web/);
  await t.resolves(api.apply(deployment({}, 2)));
  t.equal(
    await refusedFields(api, deployment({ securityContext: { runAsUser: 0 } })),
    "allowPrivilegeEscalation runAsNonRoot runAsUser type drop",
  );
  const own = { allowPrivilegeEscalation: false, capabilities: { drop: ["ALL"] } };
  const shared = { runAsNonRoot: true, seccompProfile: { type: "RuntimeDefault" } };
  await t.resolves(api.apply(pod({ securityContext: own }, { securityContext: shared })));
});

for (const build of [pod, deployment])
  t.test(
    `a LimitRange gives defaults to a new ${build.name}, and changing it rolls nothing`,
    async (t) => {
      await using api = await KubeHarness.start();
      const range = (cpu: string) =>
        core("LimitRange", {
          limits: [
            { type: "Container", max: { cpu }, defaultRequest: { cpu: "100m", memory: "8Mi" } },
          ],
        });
      const object = build({ resources: { limits: { memory: "64Mi" } } });
      await api.apply(range("2"), object, range("1"), {
        ...object,
        metadata: { name: "web", labels: { a: "b" } },
      });
      api.run();
      t.strictSame((await api.list("Pod"))[0].spec.containers[0].resources, {
        limits: { cpu: "2", memory: "64Mi" },
        requests: { cpu: "100m", memory: "64Mi" },
      });
      const [service] = api.cluster.state.services.values();
      t.has(service, { revision: 1, spec: { template: { limits: { cpuMillis: 2_000 } } } });
    },
  );

t.test("a LimitRange bounds containers, pods and claims", async (t) => {
  await using api = await KubeHarness.start();
  const cpu = (request: number, limit?: number) => ({
    resources: { requests: { cpu: request }, ...(limit && { limits: { cpu: limit } }) },
  });
  const pair = pod(cpu(2, 2));
  pair.spec.containers.push({ ...pair.spec.containers[0], name: "second" });
  for (const [item, object, message] of [
    [{ min: { cpu: 2 } }, pod(cpu(1)), /request of at least 2/],
    [{ max: { cpu: 2 } }, pod(cpu(1, 3)), /limit of at most 2/],
    [{ default: { cpu: 2 } }, deployment(cpu(3)), /default limit of 2/],
    [{ maxLimitRequestRatio: { cpu: 2 } }, pod(cpu(1, 3)), /ratio of at most 2/],
    [{ type: "Pod", max: { cpu: 3 } }, pair, /3 per Pod/],
    [{ type: "PersistentVolumeClaim", max: { storage: "1Gi" } }, claim("2Gi"), /at most 1Gi/],
    [{ min: { cpu: 2 }, max: { cpu: 1 } }, pod(), /min <= defaultRequest/],
  ])
    await t.rejects(
      api.apply(core("LimitRange", { limits: [{ type: "Container", ...item }] }), object),
      message,
    );
});

const balancer = (name: string) =>
  core("Service", { type: "LoadBalancer", ports: [{ port: 81 }] }, name);
const limited = { resources: { limits: { cpu: "500m" } } };
const set = (replicas: number) =>
  workload("StatefulSet", {
    replicas,
    volumeClaimTemplates: [claim("1Gi")],
    template: template({ volumeMounts: [{ name: "a", mountPath: "/a" }] }),
  });

const declaring = (name: string, amount: string, replicas: number) =>
  deployment({ resources: { limits: { [name]: amount } } }, replicas);
const classKey = (name: string, key: string) => `${name}.storageclass.storage.k8s.io/${key}`;
const configMap = (name: string) => ({ apiVersion: "v1", kind: "ConfigMap", metadata: { name } });
const scratch = {
  resources: { requests: { "ephemeral-storage": "1Gi" }, limits: { "ephemeral-storage": "3Gi" } },
};

for (const [hard, fitting, exceeding] of [
  [{ services: "1" }, balancer("a"), balancer("b")],
  [{ "services.nodeports": "1" }, balancer("a"), balancer("b")],
  [{ "services.loadbalancers": "1" }, balancer("a"), balancer("b")],
  [{ "count/deployments.apps": "0" }, pod(), deployment({})],
  [{ "requests.storage": "2Gi" }, set(2), set(3)],
  [{ "limits.cpu": "1" }, deployment(limited, 2), deployment(limited, 3)],
  [{ "limits.memory": "0" }, claim("1"), pod()],
  [{ "limits.cpu": "0" }, deployment({}, 0), deployment({}, 1)],
  [{ configmaps: "2" }, configMap("a"), configMap("b")],
  [{ "ephemeral-storage": "2Gi" }, deployment(scratch, 2), deployment(scratch, 3)],
  [{ "limits.ephemeral-storage": "6Gi" }, deployment(scratch, 2), deployment(scratch, 3)],
  [
    { "requests.example.com/key": "4" },
    declaring("example.com/key", "2", 2),
    declaring("example.com/key", "5", 1),
  ],
  [
    { "requests.nvidia.com/gpu": "1" },
    declaring("nvidia.com/gpu", "1", 1),
    declaring("nvidia.com/gpu", "1", 2),
  ],
  [
    {
      [classKey("skein-local", "requests.storage")]: "2Gi",
      [classKey("gold", "requests.storage")]: "0",
    },
    set(2),
    set(3),
  ],
  [{ [classKey("skein-local", "persistentvolumeclaims")]: "1" }, claim("5", "a"), claim("5", "b")],
])
  t.test(`a quota of ${Object.keys(hard)} shows its usage, and refuses more`, async (t) => {
    await using api = await KubeHarness.start();
    await api.apply(core("ResourceQuota", { hard }), fitting);
    await t.rejects(api.apply(exceeding), /403.*ResourceQuota default\/a/);
    t.strictSame((await api.get("ResourceQuota", "a")).status.used, hard);
  });

t.test("a workload needs requests under a quota only once it may have pods", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(core("ResourceQuota", { hard: { cpu: "1" } }), deployment({}, 0));
  await t.rejects(api.apply(deployment({}, 1)), /403.*resources.requests.cpu/);
});

t.test("a quota on a named resource names the workloads that predate its counting", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(deployment(scratch));
  api.cluster.state = withoutTemplateField(api.cluster.state, "countedResources");
  const quota = core("ResourceQuota", { hard: { "requests.ephemeral-storage": "9Gi" } });
  t.match((await api.tryApply(quota)).warnings, "the ephemeral-storage of web is not counted");
});

t.test("a GPU quota counts Compose services, which cannot ask for all GPUs", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(core("ResourceQuota", { hard: { "requests.nvidia.com/gpu": "1" } }));
  const deploy = (count?: number) => {
    const spec = serviceSpec({
      namespace: "default",
      mode: { kind: "replicated", replicas: 1 },
      template: taskTemplate({ deviceRequests: [{ capabilities: ["gpu"], count }] }),
    });
    const { state } = api.cluster;
    return apply(state, state.index + 1, { kind: "put_services", specs: [spec], nowMs: 0 }).outcome;
  };
  t.not(deploy(1).kind, "rejected");
  t.match(deploy(2), { kind: "rejected", message: /Quota exceeded/ });
  t.match(deploy(), { kind: "rejected", message: /Set a count/ });
});

t.test("usage above a new quota may shrink", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(
    deployment(limited, 5),
    core("ResourceQuota", { hard: { "limits.cpu": 1, "limits.memory": 1 } }),
  );
  await t.resolves(api.apply(deployment(limited, 4)));
});

t.test("an AppArmor profile in an annotation is refused, since it would not apply", async (t) => {
  await using api = await KubeHarness.start();
  const annotations = { "container.apparmor.security.beta.kubernetes.io/app": "localhost/strict" };
  await t.rejects(
    api.apply({ ...pod(), metadata: { name: "web", annotations } }),
    /422.*appArmorProfile/,
  );
});

t.test("an exported ReplicaSet warns that no Deployment adopts it", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(deployment({}));
  const [exported] = await api.list("ReplicaSet");
  await api.delete("Deployment", "web");
  t.match((await api.tryApply(exported)).warnings, /runs by itself/);
});
