import t from "tap";
import { resolveUser } from "../../../src/agent/runtime/container-user.ts";
import { buildDnsSettings } from "../../../src/agent/runtime/io/docker/container-dns.ts";
import { maskSpecValues } from "../../../src/api/server/rbac/mask-spec.ts";
import { serviceKey, taskId } from "../../../src/lib/index.ts";
import { containersOf, formatSpecDiff } from "../../../src/model/spec/index.ts";
import { KubeHarness } from "./harness.ts";
import { withoutTemplateField } from "./older-templates.ts";

function pod(spec: object, container: object = {}) {
  const containers = [{ name: "web", image: "web:1", ...container }];
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "web" },
    spec: { containers, ...spec },
  };
}

async function compile(spec: object, container?: object) {
  await using kube = await KubeHarness.start();
  await kube.apply(pod(spec, container));
  const service = kube.cluster.state.services.get(serviceKey("default", "web"));
  if (service === undefined) throw new Error("The pod has no service.");
  return service.spec;
}

t.test(
  "probes resolve named ports, sidecars keep their place, and viewers see no values",
  async (t) => {
    const httpHeaders = [{ name: "Authorization", value: "hunter2" }];
    const spec = await compile(
      {
        initContainers: [
          { name: "side", image: "a", restartPolicy: "Always" },
          { name: "init", image: "a" },
        ],
      },
      {
        ports: [{ name: "https", containerPort: 8443 }],
        readinessProbe: {
          httpGet: { port: "https", scheme: "HTTPS", path: "is up?hunter2", httpHeaders },
        },
        lifecycle: { preStop: { exec: { command: ["quit", "hunter2"] } } },
      },
    );
    t.same(
      containersOf(spec.template).map(({ name, role }) => `${name} ${role}`),
      ["side companion", "init init", "web main"],
    );
    t.has(spec.template.lifecycle?.readiness, {
      action: { port: 8443, isTls: true, path: "/is%20up?hunter2" },
      intervalMs: 10_000,
    });
    t.notMatch(JSON.stringify(maskSpecValues(spec)), "hunter2");
  },
);

t.test("after an upgrade, probes follow redirects only from the next rollout", async (t) => {
  await using kube = await KubeHarness.start();
  const { cluster } = kube;
  const deploy = async (image: string, replicas: number) => {
    const labels = { app: "web" };
    const { spec } = pod({}, { image, livenessProbe: { httpGet: { port: 80 } } });
    await kube.apply({
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name: "web" },
      spec: {
        replicas,
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec },
      },
    });
    const service = cluster.state.services.get(serviceKey("default", "web"));
    return service?.spec.template.lifecycle?.followsRedirects;
  };
  await deploy("web:1", 1);
  cluster.state = withoutTemplateField(cluster.state, "followsRedirects");
  t.equal(await deploy("web:1", 2), undefined);
  t.equal(await deploy("web:2", 2), true);
});

t.test("a deploy token gets nothing that reaches the host", async (t) => {
  await using kube = await KubeHarness.start();
  const token = kube.createToken({ role: "deploy" });
  const elsewhere = { host: "192.0.2.1", port: 80 };
  for (const manifest of [
    ...["hostNetwork", "hostPID", "hostIPC"].map((field) => pod({ [field]: true })),
    pod({}, { livenessProbe: { tcpSocket: elsewhere } }),
    pod({}, { lifecycle: { preStop: { httpGet: elsewhere } } }),
    ...[
      { privileged: true },
      { capabilities: { add: ["cap_sys_admin"] } },
      { seccompProfile: { type: "Unconfined" } },
      { appArmorProfile: { type: "Unconfined" } },
      { seLinuxOptions: { type: "spc_t" } },
    ].map((securityContext) => pod({}, { securityContext })),
  ]) {
    const name = JSON.stringify(manifest.spec);
    t.equal((await kube.tryApply(manifest, { token })).status, 403, name);
    t.equal((await kube.tryApply(manifest, { query: "dryRun=All" })).status, 201, name);
  }
  const securityContext = {
    allowPrivilegeEscalation: false,
    seLinuxOptions: {},
    seccompProfile: { type: "RuntimeDefault" },
  };
  t.has(await kube.tryApply(pod({ shareProcessNamespace: true }, { securityContext }), { token }), {
    status: 201,
    warnings: "",
  });
});

t.test("runAsNonRoot and runAsGroup apply to the image's user", async (t) => {
  const { template } = await compile(
    { securityContext: { runAsNonRoot: true, runAsGroup: 1, fsGroup: 9 } },
    { securityContext: { runAsGroup: 2 } },
  );
  t.same(template.engine?.groups, ["9"]);
  t.equal((await resolveUser(template, async () => "70:70")).user, "70:2");
  for (const user of ["", "0", "00:5", "nginx", "4294967296"])
    await t.rejects(
      resolveUser(template, async () => user),
      /runAsNonRoot/,
      user,
    );
});

t.test("the DNS policy selects the name servers and search domains", async (t) => {
  const discovery = { resolver: "198.18.0.1", clientDomain: "task" };
  const request = {
    taskId: taskId("t"),
    name: "",
    labels: {},
    discovery,
    pod: { namespace: "shop", hostname: "web" },
  };
  const cluster = "shop.svc.cluster.local svc.cluster.local cluster.local";
  for (const [spec, expected] of [
    [{ dnsConfig: { options: [{ name: "ndots", value: "2" }] } }, `198.18.0.1 ${cluster} ndots:2`],
    [{ hostNetwork: true }, ""],
    [
      { hostNetwork: true, dnsPolicy: "ClusterFirstWithHostNet" },
      `198.18.0.1 task ${cluster} ndots:5`,
    ],
    [{ dnsPolicy: "None", dnsConfig: { nameservers: ["192.0.2.1"] } }, "192.0.2.1 . attempts:2"],
  ] as const) {
    const { template } = await compile(spec);
    const settings = buildDnsSettings({ ...request, template }, template.networkMode ?? "bridge");
    t.equal(
      Object.values(settings ?? {})
        .flat()
        .join(" "),
      expected,
    );
  }
});

t.test("a pod is refused only if no node has a container engine", async (t) => {
  await using kube = await KubeHarness.start();
  const facts = kube.deps.facts;
  for (const [count, status] of [
    [3, 422],
    [2, 201],
  ] as const) {
    const reports = new Map(
      [...facts().observations.reports].map(([id, report], i) => [
        id,
        i < count ? { ...report, runtime: "process" } : report,
      ]),
    );
    kube.url = await kube.startOtherNode({
      facts: () => ({ ...facts(), observations: { ...facts().observations, reports } }),
    });
    t.equal((await kube.tryApply(pod({}))).status, status);
  }
});

t.test(
  "a probe's command keeps its references for the node, and diffs show no values",
  async (t) => {
    const withPassword = (value: string) =>
      compile(
        {},
        { env: [{ name: "KEY", value }], livenessProbe: { exec: { command: ["$(KEY)", value] } } },
      );
    const spec = await withPassword("hunter2");
    t.same(spec.template.lifecycle?.liveness?.action, {
      kind: "command",
      argv: ["$(KEY)", "hunter2"],
    });
    const diff = formatSpecDiff(spec, await withPassword("hunter3")).join();
    t.match(diff, "liveness");
    t.notMatch(diff, "hunter");
  },
);
