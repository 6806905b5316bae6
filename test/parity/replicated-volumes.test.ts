import t from "tap";
import { groupsOf } from "../../src/model/state/replication/groups.ts";
import { KubeHarness } from "../features/kubernetes/harness.ts";
import { storageClass } from "../features/kubernetes/storage/manifests.ts";
import { firstServing, runWithGroups, unstartable } from "./operations.ts";
import { type Difference, type Row, testParity } from "./table.ts";
import { Workload } from "./workload.ts";

const replicatedByDefault = {
  ...storageClass("safe", { parameters: { copies: "2" } }),
  metadata: {
    name: "safe",
    annotations: { "storageclass.kubernetes.io/is-default-class": "true" },
  },
};

const mistypedPlacement = {
  deploy: { placement: { constraints: ["node.labels.disk == typo"] } },
  pod: { nodeSelector: { disk: "typo" } },
};
const faults = { ...unstartable, "a mistyped node label": mistypedPlacement };

function staysBehind(operation: string): Difference {
  return {
    expected: operation === "move" ? [{ revision: 1, hasMoved: false }] : [],
    reason: "placement is no part of a revision, so it binds the working one too",
    doc: "docs/how-to/update-a-service.md#roll-back",
  };
}

testParity(
  Object.entries(faults).flatMap(([fault, change]) =>
    ["move", "failover"].map(
      (operation): Row => ({
        situation: `a replica keeps its revision in a ${operation} while ${fault} holds its update`,
        options: { hasPools: true },
        alsoFor: ["Recreate"],
        run: async (web) => {
          await web.api.apply(replicatedByDefault);
          await web.submit({ volume: "data", file: { volumes: { data: { "x-copies": 2 } } } });
          runWithGroups(web);
          await web.deploy(change);
          const { nodeId } = firstServing(web);
          if (operation === "move") web.cluster.drain(nodeId);
          else web.cluster.setMember(nodeId, "failed");
          runWithGroups(web);
          return web
            .serving()
            .map((task) => ({ revision: task.revision, hasMoved: task.nodeId !== nodeId }));
        },
        expected: [{ revision: 1, hasMoved: true }],
        differences: change === mistypedPlacement ? { Compose: staysBehind(operation) } : {},
      }),
    ),
  ),
);

t.test("a drain moves the replicated claims of a StatefulSet within its budget", async (t) => {
  await using api = await KubeHarness.start({ nodes: ["n1"], hasPools: true });
  const web = new Workload("StatefulSet", api);
  const budget = { maxUnavailable: 1, selector: { matchLabels: { app: "web" } } };
  const claim = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  await api.apply(replicatedByDefault, {
    apiVersion: "policy/v1",
    kind: "PodDisruptionBudget",
    metadata: { name: "web" },
    spec: budget,
  });
  await web.submit({
    replicas: 2,
    container: { volumeMounts: [{ name: "data", mountPath: "/data" }] },
    spec: { volumeClaimTemplates: [{ metadata: { name: "data" }, spec: claim }] },
  });
  runWithGroups(web);
  web.cluster.join("n2");
  runWithGroups(web);
  web.cluster.drain("n1");
  t.equal(runWithGroups(web), 1);
  t.strictSame(web.cluster.perNode(web.key), { n2: 2 });
});

testParity([
  {
    situation: "a volume fails over and gets a new standby after its workload was removed",
    options: { hasPools: true },
    run: async (web) => {
      await web.api.apply(replicatedByDefault);
      await web.submit({ volume: "data", file: { volumes: { data: { "x-copies": 2 } } } });
      runWithGroups(web);
      const { nodeId } = firstServing(web);
      web.cluster.submit({ kind: "remove_services", services: [web.key] });
      runWithGroups(web);
      web.cluster.setMember(nodeId, "failed");
      runWithGroups(web);
      const [group] = groupsOf(web.cluster.state).values();
      return { hasMoved: group?.primary !== nodeId, standbysInSync: group?.inSync.length };
    },
    expected: { hasMoved: true, standbysInSync: 1 },
  },
]);

t.test("unmounted volumes enter one pool, move in a drain, and can be mounted again", async (t) => {
  await using api = await KubeHarness.start({ hasPools: true });
  const web = new Workload("Compose", api);
  const copies = { "x-copies": 2 };
  await web.deploy({
    service: { volumes: ["data:/data", "wal:/wal"] },
    file: { volumes: { data: copies, wal: copies } },
  });
  const { nodeId } = firstServing(web);
  web.cluster.submit({ kind: "remove_services", services: [web.key] });
  t.equal(groupsOf(web.cluster.state).size, 0);
  runWithGroups(web);
  web.cluster.drain(nodeId);
  runWithGroups(web);
  const [group] = groupsOf(web.cluster.state).values();
  t.same(group?.volumes, ["default_data", "default_wal"]);
  t.equal(group?.inSync.length, 1);
  t.not(group?.primary, nodeId);
  await web.deploy();
  t.equal(firstServing(web).nodeId, group?.primary);
});

t.test("unmounted volumes that are restored one by one return to one pool", async (t) => {
  await using api = await KubeHarness.start({ hasPools: true });
  const web = new Workload("Compose", api);
  const { cluster } = web;
  const copies = { "x-copies": 1 };
  await web.submit({
    service: { volumes: ["data:/data", "wal:/wal"] },
    file: { volumes: { data: copies, wal: copies } },
  });
  runWithGroups(web);
  const { nodeId } = firstServing(web);
  cluster.submit({ kind: "remove_services", services: [web.key] });
  cluster.submit({ kind: "remove_node", nodeId });
  const [home = nodeId] = cluster.state.nodes.keys();
  for (const id of ["default_data", "default_wal"]) {
    const lock = { id, holder: home, volumes: [id], nodes: [home], purpose: "restored" };
    cluster.submit({ kind: "lock_volumes", lock });
    cluster.submit({ kind: "unlock_volumes", id, home });
    runWithGroups(web);
  }
  t.same(
    [...groupsOf(cluster.state).values()].map(({ volumes }) => volumes),
    [["default_data", "default_wal"]],
  );
  await web.deploy();
  t.equal(firstServing(web).nodeId, home);
});

async function deployReplicated(web: Workload) {
  await web.api.apply(replicatedByDefault);
  await web.submit({ volume: "data", file: { volumes: { data: { "x-copies": 2 } } } });
  runWithGroups(web);
  return firstServing(web).nodeId;
}

testParity([
  {
    situation: "an evicted pod of a cordoned node is terminating until its volume has moved",
    options: { hasPools: true },
    run: async (web) => {
      const nodeId = await deployReplicated(web);
      const [pod] = await web.api.list("Pod");
      const isListed = async () =>
        (await web.api.list("Pod")).some(({ metadata }) => metadata.uid === pod.metadata.uid);
      web.cluster.submit({ kind: "cordon_node", nodeId, isCordoned: true });
      await web.api.request("POST", `${web.api.pathOf(pod)}/eviction`, { body: {} });
      web.run();
      const isListedBefore = await isListed();
      runWithGroups(web);
      const hasMoved = firstServing(web).nodeId !== nodeId;
      return { isListedBefore, isListedAfter: await isListed(), hasMoved };
    },
    expected: { isListedBefore: true, isListedAfter: false, hasMoved: true },
  },
  {
    situation: "a node that shuts down hands its volume over, and becomes the standby",
    options: { hasPools: true },
    run: async (web) => {
      const nodeId = await deployReplicated(web);
      web.cluster.submit({ kind: "announce_shutdown", nodeId, phase: "moving", sinceMs: 1 });
      runWithGroups(web);
      const [group] = groupsOf(web.cluster.state).values();
      return {
        hasMoved: firstServing(web).nodeId !== nodeId,
        isOnlyStandby: group?.standbys.length === 1 && group.standbys.includes(nodeId),
      };
    },
    expected: { hasMoved: true, isOnlyStandby: true },
  },
]);
