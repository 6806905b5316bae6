import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { statefulSet, storageClass } from "../../features/kubernetes/storage/manifests.ts";
import { KubeCluster, kubeClusterUnavailable } from "../kubernetes/cluster.ts";
import { numbers, StorageCluster, skip } from "./cluster.ts";

const timeout = 600_000;
const container = {
  image: "skein-test/web:1",
  command: ["sh", "-c", "trap exit TERM; sleep 9999 & wait"],
};

t.setTimeout(timeout);
t.test("deploying protected volumes", { skip, timeout }, async (t) => {
  const cluster = await StorageCluster.start(t);
  await t.test(
    "`up` checks the nodes, converts the volume, and fences without a restart",
    { timeout },
    (t) => testCompose(t, cluster),
  );
  await t.test(
    "a StatefulSet's pod fails over with its data",
    { skip: kubeClusterUnavailable() ?? false, timeout },
    (t) => testStatefulSet(t, cluster),
  );
});

/** Leaves too little space for a pool on every host, until it is disposed. */
async function fillDisks(cluster: StorageCluster): Promise<AsyncDisposable> {
  const onAll = async (script: string) => {
    for (const number of numbers) await cluster.sh(number, `cd /var/lib/skein; ${script}`);
  };
  await onAll("fallocate -l $(($(df -B1 --output=avail . | tail -1) - 1500000000)) fill");
  return { [Symbol.asyncDispose]: () => onAll("rm fill") };
}

async function volumeOf(cluster: StorageCluster, namespace: string) {
  const all = await cluster
    .api()
    .call("listProtectedVolumes", { signal: AbortSignal.timeout(timeout) });
  return all.find((each) => each.namespace === namespace);
}

/** Returns the number of the primary's host. */
async function whenFailoverIsAutomatic(cluster: StorageCluster, namespace: string) {
  await cluster.until("the volume can fail over", async () => {
    const { state, failover } = (await volumeOf(cluster, namespace)) ?? {};
    return state === "protected" && failover?.mode === "auto";
  });
  return Number((await volumeOf(cluster, namespace))?.primary?.slice(1));
}

async function testCompose(t: Test, cluster: StorageCluster) {
  const file = join(cluster.directory, "compose.yaml");
  const run = async (command: string, data: object) => {
    const services = { db: { ...container, volumes: ["data:/data"] } };
    writeFileSync(file, JSON.stringify({ name: "shop", services, volumes: { data } }));
    const result = await cluster.trySkein(`${command} -f ${file}`);
    t.comment(result.stdout + result.stderr);
    return result;
  };
  await run("up", {});
  await cluster.skein("exec shop/db -- busybox touch /data/kept");
  {
    await using _full = await fillDisks(cluster);
    for (const command of ["plan", "up"])
      t.match((await run(command, { "x-copies": 2 })).stderr, /m\d: Its pools need/);
  }
  t.match((await run("plan", { "x-backup": { to: "/b", secret: "key" } })).stderr, /secret key/);
  t.match(await run("up", { "x-copies": 1 }), { status: 0, stderr: /stops db once/ });
  const converted = await volumeOf(cluster, "shop");
  t.equal(converted?.state, "single");
  t.equal(await cluster.skein("exec shop/db -- busybox ls /data"), "kept");
  const primary = Number(converted?.primary?.slice(1));
  const startedAt = () =>
    cluster.sh(primary, "docker inspect -f {{.State.StartedAt}} $(docker ps -q)");
  const before = await startedAt();
  t.match(await run("up", { "x-copies": 2 }), { status: 0, stderr: /loses the last writes/ });
  await whenFailoverIsAutomatic(cluster, "shop");
  await cluster.hosts.signalDaemon(primary, "SIGTERM");
  await cluster.startDaemon(primary);
  await whenFailoverIsAutomatic(cluster, "shop");
  t.equal(await startedAt(), before);
  await cluster.skein("exec shop/db -- busybox touch /data/last");
  await cluster.hosts.signalDaemon(primary, "SIGINT");
  const other = (primary % 3) + 1;
  const { stdout } = await cluster.hosts.skein(other, "exec", "shop/db", "busybox", "ls", "/data");
  t.equal(stdout, "kept\nlast\n", "Ctrl-C hands the volume over first");
  t.equal(await cluster.sh(primary, "docker ps -q"), "");
  await cluster.startDaemon(primary);
  await whenFailoverIsAutomatic(cluster, "shop");
  const { stderr } = await cluster.trySkein("ns rm shop --yes");
  t.match(stderr, /kept the standby of shop_data/);
  t.notMatch(stderr, /is outdated/);
  await whenFailoverIsAutomatic(cluster, "shop");
  await cluster.skein("volume unprotect shop_data --yes");
  await cluster.until(
    "the standby is deleted",
    async () => (await volumeOf(cluster, "shop"))?.state === "single",
  );
}

async function testStatefulSet(t: Test, cluster: StorageCluster) {
  const kube = new KubeCluster(t, cluster.hosts, numbers);
  writeFileSync(kube.kubeconfig, await cluster.skein("kubeconfig"), { mode: 0o600 });
  const pod = { terminationGracePeriodSeconds: 5, securityContext: { runAsUser: 1000 } };
  await kube.apply(
    storageClass("safe", { parameters: { copies: "2" } }),
    statefulSet("db", { container, pod }, { storageClassName: "safe" }),
  );
  const primary = await whenFailoverIsAutomatic(cluster, "default");
  await kube.kubectl("rollout status statefulset/db --timeout=90s");
  await kube.sh("db-0", "echo row > /data/table");
  const writtenAtMs = Date.now();
  await cluster.until("the standby has the row", async () => {
    await kube.sh("db-0", "echo >> /data/other; sleep 1");
    const { copies = [] } = (await volumeOf(cluster, "default")) ?? {};
    return Date.parse(copies[1]?.snapshotAt ?? "") > writtenAtMs;
  });
  await cluster.cutPower(primary);
  kube.targets = [...cluster.running];
  await cluster.until("the pod runs on another node", async () => {
    const { stdout } = await kube.tryKubectl(["get", "pods", "-o", "wide"]);
    return new RegExp(`db-0 +1/1 +Running .* m[^${primary}] `).test(stdout);
  });
  t.equal(await kube.sh("db-0", "cat /data/table"), "row");
  const { volumeName } = (await kube.get("pvc data-db-0")).spec;
  await kube.kubectl(`annotate pv ${volumeName} --overwrite skein/copies=3`);
  await cluster.until("an event says that a copy is missing", async () =>
    (await kube.kubectl("describe pvc data-db-0")).includes("VolumeDegraded"),
  );
}
