import t, { type Test } from "tap";
import { PolicyGate } from "../../../src/node/consensus/policy-gate.ts";
import { KubeHarness } from "../kubernetes/harness.ts";
import { createNode, digest, setPolicy } from "./fixture.ts";

async function start(t: Test) {
  const kube = await KubeHarness.start();
  t.teardown(() => kube[Symbol.asyncDispose]());
  const policyGate = new PolicyGate({ ...kube.deps, ...kube.deps.raft });
  policyGate.attach(createNode().reviewer);
  kube.url = await kube.startOtherNode({
    policyGate,
    pinImage: async (image) => `${image}${digest}`,
    submit: (command, options) =>
      policyGate.admit(command, () => kube.deps.submit(command, options), options),
  });
  return kube;
}

function workload(kind: string, pod: object = {}, annotations = {}) {
  const labels = { app: "web" };
  const template = {
    metadata: { labels, annotations },
    spec: { containers: [{ name: "web", image: "web:1" }], ...pod },
  };
  return {
    apiVersion: "apps/v1",
    kind,
    metadata: { name: kind.toLowerCase() },
    spec: { selector: { matchLabels: labels }, template },
  };
}

t.test("a workload is refused or warned of by its pinned image, also in a dry run", async (t) => {
  const kube = await start(t);
  for (const mode of ["enforce", "warn"] as const) {
    kube.cluster.submit(setPolicy({ mode, requiresNonRoot: true }));
    for (const query of ["dryRun=All", ""]) {
      const { status, body, warnings } = await kube.tryApply(workload("Deployment"), { query });
      t.equal(status, mode === "warn" ? 201 : 403);
      t.match(body.message ?? warnings, /container web runs as root.*runAsUser/);
    }
  }
});

t.test("a workload that predates a policy can be restarted, but gets no new image", async (t) => {
  const kube = await start(t);
  const kinds = ["Deployment", "StatefulSet", "DaemonSet"];
  const pod = { hostPID: true };
  await kube.apply(...kinds.map((kind) => workload(kind, pod)));
  kube.cluster.submit(setPolicy({ deniesPrivileged: true }));
  for (const kind of kinds) {
    t.equal(
      (await kube.tryApply(workload(kind, pod, { "kubectl.kubernetes.io/restartedAt": "now" })))
        .status,
      200,
    );
    const updated = await kube.tryApply(
      workload(kind, { ...pod, containers: [{ name: "web", image: "web:2" }] }),
    );
    t.match(updated.body.message, /hostPID/);
  }
});

t.test("a host path behind a claim is refused, whichever object comes last", async (t) => {
  const common = { accessModes: ["ReadWriteOnce"], storageClassName: "" };
  const size = { storage: "1Gi" };
  const named = { apiVersion: "v1", metadata: { name: "data" } };
  const objects = [
    {
      ...named,
      kind: "PersistentVolume",
      spec: { ...common, capacity: size, hostPath: { path: "/srv" } },
    },
    { ...named, kind: "PersistentVolumeClaim", spec: { ...common, resources: { requests: size } } },
    workload("Deployment", {
      containers: [
        { name: "web", image: "web:1", volumeMounts: [{ name: "data", mountPath: "/data" }] },
      ],
      volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }],
    }),
  ];
  for (const last of objects) {
    const kube = await start(t);
    await kube.apply(...objects.filter((each) => each !== last));
    kube.cluster.submit(setPolicy({ deniesHostMounts: true }));
    t.match((await kube.tryApply(last)).body.message, /refuses .* the host path \/srv/, last.kind);
  }
});
