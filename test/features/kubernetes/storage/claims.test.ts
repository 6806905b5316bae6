import t from "tap";
import { nodeId, serviceKey } from "../../../../src/lib/index.ts";
import { storageOfTask } from "../../../../src/model/state/index.ts";
import { KubeHarness } from "../harness.ts";
import {
  claim,
  deployment,
  localVolume,
  statefulSet,
  storageClass,
  volume,
  workload,
} from "./manifests.ts";

const pvc = "PersistentVolumeClaim";
const manual = { storageClassName: "manual" };
const nfs = { provisioner: "skein/nfs", parameters: { server: "files.test", share: "/export" } };
const keyOf = (name: string) => serviceKey("default", name);

const nodesOf = ({ cluster }: KubeHarness, name: string) =>
  cluster.serving(keyOf(name)).map((task) => task.nodeId);
const dataOf = ({ cluster }: KubeHarness, name: string) =>
  cluster
    .serving(keyOf(name))
    .flatMap((task) => storageOfTask(cluster.state, task).map((each) => each.name));
const pendingOf = ({ cluster }: KubeHarness, name: string) =>
  cluster.lastPlan.explanations.get(keyOf(name))?.[0];
const claimNames = async (api: KubeHarness) =>
  (await api.list(pvc)).map(({ metadata }) => metadata.name);

function patchVolume(api: KubeHarness, name: string, spec: object) {
  return api.request("PATCH", `/api/v1/persistentvolumes/${name}`, {
    body: { spec },
    contentType: "application/merge-patch+json",
  });
}

t.test("a claim is bound at once, and all its users run with its one location", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(deployment("web", "data", { spec: { replicas: 3 } }));
  api.run();
  t.match(pendingOf(api, "web"), { reason: "awaiting_claim", message: /data does not exist/ });
  const bound = await api.apply(claim("data"));
  t.match(bound, {
    spec: { storageClassName: "skein-local" },
    status: { phase: "Bound", capacity: { storage: "1Gi" } },
  });
  t.match(await api.get("PersistentVolume", bound.spec.volumeName), {
    spec: { claimRef: { uid: bound.metadata.uid } },
    status: { phase: "Bound" },
  });
  await api.apply({ ...deployment("agent", "data"), kind: "DaemonSet" });
  api.run();
  const nodes = [...nodesOf(api, "web"), ...nodesOf(api, "agent")];
  t.same([nodes.length, new Set(nodes).size], [4, 1]);
  t.equal(
    (await api.apply(claim("data"))).metadata.resourceVersion,
    bound.metadata.resourceVersion,
  );
});

t.test("claims that a third pod mounts together are placed on one node", async (t) => {
  await using api = await KubeHarness.start();
  const volumes = ["a", "b"].map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
  const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
  await api.apply(claim("a"), claim("b"), deployment("a", "a"), deployment("b", "b"));
  await api.apply(workload("Deployment", "c", { pod: { volumes }, container: { volumeMounts } }));
  api.run();
  t.equal(nodesOf(api, "c").length, 1);
});

t.test("the order of a pod, its claim, and the volume or class does not matter", async (t) => {
  const backings = [
    [localVolume("disk", "n3"), { kind: "bind", source: "/mnt/disk" }],
    [storageClass("manual", nfs), { driver: { options: { device: /^:\/export\/default_data-/ } } }],
  ] as const;
  for (const [backing, mount] of backings) {
    for (const order of ["012", "021", "102", "120", "201", "210"]) {
      await using api = await KubeHarness.start();
      const objects = [deployment("web", "data"), claim("data", manual), backing];
      for (const i of order) {
        await api.apply(objects[Number(i)] ?? {});
        api.run(5_000);
      }
      const [task] = api.cluster.serving(keyOf("web"));
      t.match(
        task && storageOfTask(api.cluster.state, task)[0]?.spec,
        mount,
        `${backing.kind} ${order}`,
      );
      t.equal((await api.list("PersistentVolume")).length, 1);
    }
  }
});

t.test(
  "a claim of a well-known local class gets a local volume, and keeps it once it has data",
  async (t) => {
    await using api = await KubeHarness.start();
    const { warnings } = await api.tryApply(claim("data", { storageClassName: "local-path" }));
    t.match(warnings, /there is no class local-path/);
    await api.apply(deployment("web", "data"));
    api.run();
    const [data] = dataOf(api, "web");
    t.match(await api.tryApply(storageClass("local-path", nfs)), {
      warnings: `already has data in the local volume ${data}`,
    });
    t.same(dataOf(api, "web"), [data]);
  },
);

const longhorn = { storageClassName: "longhorn" };

t.test("a claim of any other missing class waits for that class", async (t) => {
  await using api = await KubeHarness.start();
  const remedy = /StorageClass longhorn does not exist\. Create it/;
  t.match((await api.tryApply(claim("data", longhorn))).warnings, remedy);
  await api.apply(deployment("web", "data"), statefulSet("db", {}, longhorn));
  api.run();
  for (const name of ["web", "db"])
    t.match(pendingOf(api, name), { reason: "awaiting_claim", message: remedy });
  t.match(await api.get(pvc, "data"), { status: { phase: "Pending" } });
  await api.apply(storageClass("longhorn", { provisioner: "skein/local" }));
  api.run();
  for (const name of ["web", "db"]) t.equal(nodesOf(api, name).length, 1);
});

t.test("a claim that was bound without its class stays bound, also unused", async (t) => {
  await using api = await KubeHarness.start();
  api.cluster.state = { ...api.cluster.state, rules: 9 };
  api.sync();
  const { volumeName } = (await api.apply(claim("data", longhorn))).spec;
  api.cluster.upgrade();
  await api.apply(claim("other"), deployment("web", "data"));
  api.run();
  t.match(await api.get(pvc, "data"), { spec: { volumeName }, status: { phase: "Bound" } });
  t.equal(nodesOf(api, "web").length, 1);
});

t.test("local volumes with the same path on different nodes stay apart", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(
    localVolume("a", "n3"),
    localVolume("b", "n2"),
    statefulSet("db", { spec: { replicas: 3 } }, manual),
  );
  api.run();
  t.same(nodesOf(api, "db"), ["n3", "n2"]);
  t.match(pendingOf(api, "db"), { reason: "awaiting_claim", message: /data-db-2 is not bound/ });
  await api.apply(deployment("reader", "data-db-1"));
  api.run();
  t.same(nodesOf(api, "reader"), ["n2"]);
});

t.test("a Deployment rolls without two writers, unless its claim is ReadWriteMany", async (t) => {
  for (const [mode, expected] of [
    ["ReadWriteOnce", 1],
    ["ReadWriteOncePod", 1],
    ["ReadWriteMany", 2],
  ] as const) {
    await using api = await KubeHarness.start({ startMs: { min: 0, max: 0 } });
    await api.apply(claim("data", { accessModes: [mode] }), deployment("web", "data"));
    api.run();
    const before = nodesOf(api, "web");
    await api.apply(deployment("web", "data", { container: { image: "app:2" } }));
    const counts: number[] = [];
    api.cluster.run(20_000, () => counts.push(nodesOf(api, "web").length));
    t.equal(Math.max(...counts), expected, mode);
    t.same(
      api.cluster.serving(keyOf("web")).map((task) => [task.nodeId, task.revision]),
      [[...before, 2]],
    );
  }
});

t.test("ReadWriteOncePod admits one pod, also while its node is unreachable", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(
    storageClass("manual", nfs),
    claim("data", { ...manual, accessModes: ["ReadWriteOncePod"] }),
  );
  await api.apply(deployment("a", "data", { spec: { replicas: 2 } }), deployment("b", "data"));
  api.run();
  const [node = "", ...others] = [...nodesOf(api, "a"), ...nodesOf(api, "b")];
  t.same(others, []);
  t.match(pendingOf(api, "b"), { message: /ReadWriteOncePod/ });
  api.cluster.drain(node);
  api.run();
  const [next = node, ...more] = [...nodesOf(api, "a"), ...nodesOf(api, "b")];
  t.same([next === node, more], [false, []], "a drain moves it");
  api.cluster.setMember(next, "failed");
  api.run(45_000);
  t.same([...nodesOf(api, "a"), ...nodesOf(api, "b")], []);
  api.run();
  t.equal([...nodesOf(api, "a"), ...nodesOf(api, "b")].length, 1, "after its lease");
});

/** Deploys a writer of an NFS claim, and cuts its node off. */
async function partitionWriter(api: KubeHarness, accessModes = ["ReadWriteOnce"]) {
  await api.apply(
    storageClass("manual", nfs),
    claim("data", { ...manual, accessModes }),
    deployment("web", "data"),
  );
  api.run();
  const [writer] = api.cluster.serving(keyOf("web"));
  if (writer === undefined) throw new Error("The pod does not run.");
  api.cluster.setMember(writer.nodeId, "failed");
  return writer;
}

t.test("the successor of a partitioned writer on shared storage waits for its lease", async (t) => {
  const changes: Record<string, (api: KubeHarness) => Promise<unknown>> = {
    unchanged: async () => {},
    updated: (api) => api.apply(deployment("web", "data", { container: { image: "app:2" } })),
    recreated: (api) =>
      api.delete("Deployment", "web").then(() => api.apply(deployment("web", "data"))),
  };
  for (const [name, change] of Object.entries(changes)) {
    await using api = await KubeHarness.start();
    t.equal((await partitionWriter(api)).claimLeaseMs, 45_000);
    await change(api);
    api.run(44_000);
    t.same(nodesOf(api, "web"), [], name);
    api.run(15_000);
    t.equal(nodesOf(api, "web").length, 1, name);
  }
});

t.test(
  "a partitioned writer without a lease is replaced only on the operator's word",
  async (t) => {
    await using api = await KubeHarness.start();
    api.cluster.submit({ kind: "set_max_voters", maxVoters: 1 });
    const { id: taskId, service } = await partitionWriter(api);
    api.run(300_000);
    t.same(nodesOf(api, "web"), []);
    t.match(pendingOf(api, "web"), { message: "delete the pod by force" });
    api.cluster.submit({ kind: "stop_task", service, taskId, isForced: true, nowMs: 0 });
    api.run();
    t.equal(nodesOf(api, "web").length, 1);
  },
);

t.test("a partitioned writer of a ReadWriteMany claim is replaced at once", async (t) => {
  await using api = await KubeHarness.start();
  t.equal((await partitionWriter(api, ["ReadWriteMany"])).claimLeaseMs, undefined);
  api.run(15_000);
  t.equal(nodesOf(api, "web").length, 1);
});

t.test(
  "a claim in use is held, a new one starts empty, and the old volume can be named",
  async (t) => {
    await using api = await KubeHarness.start();
    const { volumeName } = (await api.apply(deployment("web", "data"), claim("data"))).spec;
    api.run();
    const original = dataOf(api, "web");
    await api.delete(pvc, "data");
    api.run();
    t.same(dataOf(api, "web"), original);
    await api.delete("Deployment", "web");
    t.same(await claimNames(api), ["data"], "while its pod terminates");
    api.run();
    t.equal((await api.get("PersistentVolume", volumeName)).status.phase, "Released");
    await api.apply(
      claim("data"),
      deployment("web", "data"),
      claim("old", { volumeName }),
      deployment("rescue", "old"),
    );
    api.run();
    t.same(dataOf(api, "rescue"), original);
    t.equal(new Set([...original, ...dataOf(api, "web")]).size, 2);
  },
);

t.test("a released static volume is bound again only after its claimRef is removed", async (t) => {
  await using api = await KubeHarness.start();
  const share = volume("share", { nfs: { server: "files.test", path: "/a" } });
  await api.apply(share, claim("data", manual));
  t.equal((await patchVolume(api, "share", { claimRef: { name: "other" } })).status, 409);
  await api.delete(pvc, "data");
  t.equal((await api.apply(share, claim("data", manual))).status.phase, "Pending");
  await patchVolume(api, "share", { claimRef: null });
  t.equal((await api.get(pvc, "data")).spec.volumeName, "share");
});

t.test("a pod waits for a drained node, and for the operator once its data is lost", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(claim("data"), deployment("web", "data"));
  api.run();
  const [[node = ""], [name = ""]] = [nodesOf(api, "web"), dataOf(api, "web")];
  api.cluster.drain(node);
  api.run();
  t.same(nodesOf(api, "web"), [node]);
  api.cluster.submit({ kind: "remove_node", nodeId: nodeId(node) });
  api.run();
  t.match(pendingOf(api, "web"), { message: `skein volume reset ${name}` });
  t.equal((await api.get(pvc, "data")).status.phase, "Lost");
  api.cluster.submit({ kind: "reset_storage", name, nodes: [nodeId(node)] });
  api.run();
  t.same(dataOf(api, "web"), [name]);
});

t.test("a StatefulSet's claims follow native scaling and its retention policy", async (t) => {
  const all = ["data-db-0", "data-db-1", "data-db-2"];
  const cases = [
    [{}, all, all],
    [{ whenScaled: "Delete" }, all.slice(0, 1), all.slice(0, 1)],
    [{ whenDeleted: "Delete" }, all, all.slice(1)],
  ] as const;
  for (const [persistentVolumeClaimRetentionPolicy, afterScaling, afterDeletion] of cases) {
    await using api = await KubeHarness.start();
    const scale = (replicas: number) => {
      api.cluster.submit({
        kind: "scale_service",
        service: keyOf("db"),
        replicas,
        nowMs: api.cluster.now,
      });
      api.run();
    };
    await api.apply(statefulSet("db", { spec: { persistentVolumeClaimRetentionPolicy } }));
    scale(3);
    t.equal(new Set(dataOf(api, "db")).size, 3);
    t.match(await api.get(pvc, "data-db-2"), {
      metadata: { labels: { app: "db" } },
      status: { phase: "Bound" },
    });
    const first = dataOf(api, "db").slice(0, 1);
    scale(1);
    t.same([await claimNames(api), dataOf(api, "db")], [afterScaling, first]);
    await api.delete("StatefulSet", "db");
    api.run();
    t.same(await claimNames(api), afterDeletion);
  }
});

t.test("autoscaling makes a StatefulSet's claims, up to the limit", async (t) => {
  await using api = await KubeHarness.start();
  const scaleTargetRef = { apiVersion: "apps/v1", kind: "StatefulSet", name: "db" };
  await api.apply(statefulSet("db", {}), {
    apiVersion: "autoscaling/v2",
    kind: "HorizontalPodAutoscaler",
    metadata: { name: "db" },
    spec: { scaleTargetRef, minReplicas: 2_000, maxReplicas: 2_000 },
  });
  t.equal((await claimNames(api)).length, 1_000);
});

t.test("deleting a StatefulSet's claim and pod gives the slot a new volume", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(statefulSet("db", {}));
  api.run();
  const before = dataOf(api, "db");
  await api.delete(pvc, "data-db-0");
  await api.delete("Pod", "db-0");
  api.run();
  t.equal(new Set([...before, ...dataOf(api, "db")]).size, 2);
});

t.test("a deploy token gets only new volumes, and those reserved for it", async (t) => {
  await using api = await KubeHarness.start();
  const token = api.createToken({ role: "deploy", namespaces: ["shop"] });
  await api.apply(
    { apiVersion: "v1", kind: "Namespace", metadata: { name: "shop" } },
    volume("host", { hostPath: { path: "/srv" } }),
  );
  const { volumeName } = (await api.apply(deployment("web", "data"), claim("data"))).spec;
  api.run();
  await api.delete("Deployment", "web");
  await api.delete(pvc, "data");
  api.run();
  const phaseOf = async (name: string, spec: object) =>
    (await api.tryApply(claim(name, spec, "shop"), { token })).body.status.phase;
  t.equal(await phaseOf("new", {}), "Bound");
  t.equal(await phaseOf("by-class", manual), "Pending");
  t.equal(await phaseOf("by-name", { volumeName: "host" }), "Pending");
  t.equal(await phaseOf("foreign", { volumeName }), "Pending");
  const inShop = (object: object) =>
    api.tryApply({ ...object, metadata: { name: "db", namespace: "shop" } }, { token });
  await inShop(statefulSet("db", {}, manual));
  t.equal((await api.get(pvc, "data-db-0", "shop")).status.phase, "Pending");
  for (const source of [
    { hostPath: { path: "/srv" } },
    { nfs: { server: "files.test", path: "/" } },
  ])
    t.equal(
      (
        await inShop(
          workload("Deployment", "db", { pod: { volumes: [{ name: "data", ...source }] } }),
        )
      ).status,
      403,
    );
  await patchVolume(api, "host", { claimRef: { namespace: "shop", name: "by-name" } });
  t.equal(await phaseOf("by-name", { volumeName: "host" }), "Bound");
});

t.test("storage that cannot work is refused with its path", async (t) => {
  await using api = await KubeHarness.start();
  await api.apply(claim("data"));
  const withVolume = (source: object) =>
    workload("Deployment", "web", { pod: { volumes: [{ name: "data", ...source }] } });
  const refusals = {
    spec: claim("data", { accessModes: ["ReadWriteMany"] }),
    "spec.resources.requests.storage": claim("data", {
      resources: { requests: { storage: "1Mi" } },
    }),
    "spec.replicas": statefulSet("db", { spec: { replicas: 1_001 } }),
    "spec.volumeMode": claim("raw", { volumeMode: "Block" }),
    "spec.dataSource": claim("clone", { dataSource: { kind: pvc, name: "data" } }),
    "spec.csi.driver": volume("a", { csi: { driver: "ebs.csi.aws.com", volumeHandle: "vol-1" } }),
    "spec.nodeAffinity": volume("a", { local: { path: "/a" } }),
    "spec.nfs.server": volume("a", { nfs: { server: "a,bind", path: "/" } }),
    provisioner: storageClass("a", { provisioner: "ebs.csi.aws.com" }),
    "parameters.onDelete": storageClass("a", {
      ...nfs,
      parameters: { ...nfs.parameters, onDelete: "retain" },
    }),
    "spec.template.spec.volumes[0].csi": withVolume({ csi: { driver: "a" } }),
    "spec.template.spec.volumes[0].gcePersistentDisk": withVolume({
      gcePersistentDisk: { pdName: "a" },
    }),
  };
  for (const [field, object] of Object.entries(refusals))
    t.equal((await api.tryApply(object)).body.details?.causes[0].field, field);
});
