import t from "tap";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import { buildOneOffSpec, containersOf } from "../../../src/model/spec/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import { storageOf, tasksOf, volumeLocationNodes } from "../../../src/model/state/index.ts";
import { plan } from "../../../src/scheduler/plan.ts";
import { parseValid } from "../../compose/parse.ts";
import { FakeCluster } from "../fake-cluster.ts";

const key = (name: string) => serviceKey("shop", name);
const three = () => new FakeCluster(["n1", "n2", "n3"]);
const volumes = "a: {}, b: {}, nfs: {driver_opts: {type: nfs, o: addr=files, device: ':/a'}}";

const splitInTwo =
  "volumes: ['a:/a'], deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}";

function put(
  cluster: FakeCluster,
  services: Record<string, string>,
  moreVolumes: readonly string[] = [],
): void {
  const declared = [volumes, ...moreVolumes.map((name) => `${name}: {}`)].join(", ");
  const lines = Object.entries(services).map(([name, keys]) => `  ${name}: {image: app, ${keys}}`);
  const specs = parseValid(
    `name: shop\nservices:\n${lines.join("\n")}\nvolumes: {${declared}}`,
  ).services;
  cluster.submit({ kind: "put_services", specs, nowMs: cluster.now });
}

/** The nodes on which services serve once the cluster has settled. */
function settle(cluster: FakeCluster, ...names: string[]): string {
  cluster.run(30_000);
  return names
    .map(
      (name) =>
        cluster
          .serving(key(name))
          .map((task) => task.nodeId)
          .join("+") || "-",
    )
    .join(" ");
}

function up(cluster: FakeCluster, services: Record<string, string>): string {
  put(cluster, services);
  return settle(cluster, ...Object.keys(services));
}

const pendingText = (cluster: FakeCluster) =>
  cluster.lastPlan.explanations.get(key("db"))?.[0]?.message;

for (const [name, mount] of [
  ["shop_a", "a:/a"],
  ["/srv/a", "/srv/a/:/a"],
] as const) {
  const db = `volumes: ['${mount}']`;

  t.test(`${name}: a task waits for its data until that is reset`, async (t) => {
    const cluster = three();
    for (const node of ["n1", "n2", "n3"]) cluster.disks.set(`${node}:${name}`, { isEmpty: true });
    t.equal(up(cluster, { db }), "n1");
    cluster.setMember("n1", "failed");
    t.equal(settle(cluster, "db"), "-");
    cluster.submit({ kind: "remove_node", nodeId: nodeId("n1") });
    t.equal(settle(cluster, "db"), "-");
    t.match(pendingText(cluster), `${name} was on n1, which was removed`);
    cluster.submit({ kind: "remove_services", services: [key("db")] });
    t.equal(up(cluster, { renamed: db }), "-");
    cluster.submit({ kind: "reset_storage", name, nodes: [nodeId("n1")] });
    t.equal(settle(cluster, "renamed"), "n2");
  });

  t.test(`${name}: a first task goes to existing files, not to an empty copy`, async (t) => {
    const cluster = three();
    cluster.disks.set(`n1:${name}`, { isEmpty: true }).set(`n3:${name}`, {});
    t.equal(up(cluster, { db }), "n3");
  });

  t.test(`${name}: an update that cannot reach the data does not stop the task`, async (t) => {
    const cluster = three();
    up(cluster, { db });
    t.equal(up(cluster, { db: `${db}, user: other, x-machines: [n2]` }), "n1");
  });
}

for (const mount of ["a:/a", "/srv/a:/a", "nfs:/a"]) {
  t.test(`${mount}: a renamed service waits for the old writer, unless start-first`, async (t) => {
    for (const [order, created] of [
      ["stop-first", 0],
      ["start-first", 1],
    ] as const) {
      const cluster = three();
      const db = `volumes: ['${mount}'], deploy: {update_config: {order: ${order}}}`;
      up(cluster, { db });
      cluster.submit({ kind: "remove_services", services: [key("db")] });
      put(cluster, { postgres: db });
      cluster.plan();
      t.equal(cluster.tasks(key("postgres")).length, created, order);
      t.not(settle(cluster, "postgres"), "-");
    }
  });
}

t.test("a drain stops the writer of a shared volume before it starts the next", async (t) => {
  const cluster = three();
  up(cluster, { db: "volumes: ['nfs:/a']" });
  cluster.drain("n1");
  let most = 0;
  cluster.run(30_000, () => {
    most = Math.max(most, cluster.serving(key("db")).length);
  });
  t.equal(most, 1);
  t.equal(settle(cluster, "db"), "n2");
});

t.test("a path on a file server fails over, but only to a node that has it mounted", async (t) => {
  const cluster = three();
  cluster.disks.set("n2:/mnt/a", { isEmpty: true });
  for (const node of ["n1", "n3"]) cluster.disks.set(`${node}:/mnt/a`, { shareId: "network" });
  t.equal(up(cluster, { db: "volumes: ['/mnt/a:/a']" }), "n1");
  for (const { id: taskId } of cluster.state.tasks.values())
    cluster.submit({ kind: "record_lease", taskId, leaseMs: 25_000 });
  cluster.setMember("n1", "failed");
  cluster.run(25_000);
  t.equal(settle(cluster, "db"), "n3");
});

t.test("services that are constrained apart each have their own path of one name", async (t) => {
  const cluster = three();
  up(cluster, { one: "volumes: ['/srv/a:/a'], x-machines: [n1]" });
  t.equal(up(cluster, { two: "volumes: ['/srv/a:/a'], x-machines: [n2]" }), "n2");
});

/** Stops `db`, and returns the node of a one-off job that is derived from it. */
function runOneOff(cluster: FakeCluster): string {
  const spec = cluster.state.services.get(key("db"))?.spec;
  const [container] = spec ? containersOf(spec.template) : [];
  if (spec === undefined || container === undefined) throw new Error("db is not deployed.");
  cluster.submit({
    kind: "put_services",
    specs: [{ ...spec, isStopped: true }],
    nowMs: cluster.now,
  });
  cluster.run(30_000);
  const job = buildOneOffSpec(spec, { name: "once", container });
  cluster.submit({ kind: "put_services", specs: [job], nowMs: cluster.now });
  cluster.run(30_000);
  return tasksOf(cluster.state, key("once"))[0]?.nodeId ?? "-";
}

t.test("a one-off follows the path of its stopped service, not another user's", async (t) => {
  for (const [other, own] of [
    ["n1", "n2"],
    ["n2", "n1"],
  ]) {
    const cluster = three();
    const volumes = "volumes: ['/srv/a:/a']";
    cluster.disks.set("n1:/srv/a", {}).set("n2:/srv/a", {});
    up(cluster, {
      other: `${volumes}, x-machines: [${other}]`,
      db: `${volumes}, x-machines: [${own}]`,
    });
    t.equal(up(cluster, { db: volumes }), own);
    t.equal(runOneOff(cluster), own);
  }
});

t.test("of two directories with files, the operator chooses that of a database", async (t) => {
  const cluster = three();
  for (const path of ["/srv/db", "/var/log/app"])
    cluster.disks.set(`n2:${path}`, {}).set(`n3:${path}`, {});
  const db = "volumes: ['/srv/db:/var/lib/postgresql/data']";
  t.equal(up(cluster, { db, reader: "volumes: ['/var/log/app:/logs']" }), "- n2");
  t.match(pendingText(cluster), "n2, n3 each have files in /srv/db");
  cluster.submit({ kind: "adopt_storage", name: "/srv/db", nodeId: nodeId("n3") });
  t.equal(settle(cluster, "db"), "n3");
});

t.test("of two directories with files, the operator chooses that of a sole writer", async (t) => {
  for (const [path, keys, nodes] of [
    ["/srv/wiki", "volumes: ['/srv/wiki:/a']", "-"],
    ["/srv/wiki", "volumes: ['/srv/wiki:/a'], x-machines: [n3]", "n3"],
    ["/srv/wiki", "volumes: ['/srv/wiki:/a:ro']", "n2"],
    ["/srv/wiki", "volumes: ['/srv/wiki:/a'], scale: 2", "n2+n3"],
    ["/etc/resolv.conf", "volumes: ['/etc/resolv.conf:/a']", "n2"],
  ] as const) {
    const cluster = three();
    cluster.disks.set(`n2:${path}`, {}).set(`n3:${path}`, {});
    t.equal(up(cluster, { db: keys }), nodes, keys);
  }
});

t.test("of two unrecorded copies the operator chooses; replicas take one each", async (t) => {
  const [single, replicated] = [three(), three()];
  for (const cluster of [single, replicated])
    cluster.disks.set("n2:shop_a", {}).set("n3:shop_a", {});
  t.equal(up(replicated, { db: "volumes: ['a:/a'], scale: 2" }), "n2+n3");
  t.equal(up(single, { db: "volumes: ['a:/a']" }), "-");
  single.submit({ kind: "adopt_storage", name: "shop_a", nodeId: nodeId("n3") });
  t.equal(settle(single, "db"), "n3");
  single.drain("n1");
  t.equal(up(single, { db: "volumes: ['a:/a'], scale: 2" }), "n3+n3", "not the outdated copy");
});

t.test("all mounts are checked before any is bound, also those of sharers", async (t) => {
  const cluster = three();
  cluster.disks.set("n3:/srv/app.yml", {}).set("n2:/srv/films", {});
  const services = {
    api: "volumes: ['a:/a']",
    db: "volumes: ['a:/a', '/srv/app.yml:/app.yml:ro']",
    films: "volumes: ['/srv/new:/new', '/srv/films:/films']",
    torn: "volumes: ['b:/b', '/srv/app.yml:/app.yml:ro', '/srv/films:/films:ro']",
  };
  t.equal(up(cluster, services), "n3 n3 n2 -");
  t.strictSame(storageOf(cluster.state).get("shop_b")?.locations, []);
});

t.test("a project's volumes are kept together, so that a backup can mount them all", async (t) => {
  const cluster = three();
  t.equal(up(cluster, { db: "volumes: ['a:/a']", files: "volumes: ['b:/b']" }), "n1 n1");
  t.equal(up(cluster, { backup: "volumes: ['a:/a:ro', 'b:/b:ro']" }), "n1");
});

t.test("the members of a store spread within one plan, however many they are", async (t) => {
  // The members have the same image and mount target. They fill n1 only if nothing counts them.
  const cluster = three();
  up(cluster, { busy: "deploy: {replicas: 60, placement: {constraints: ['node.id != n1']}}" });
  const members = Array.from({ length: 39 }, (_, i) => `db${i}`);
  const services = members.map((name) => [name, `volumes: ['${name}:/data', 'nfs:/shared']`]);
  put(cluster, Object.fromEntries(services), members);
  const nodes = Object.groupBy(settle(cluster, ...members).split(" "), (node) => node);
  t.strictSame([nodes["n1"]?.length, nodes["n2"]?.length, nodes["n3"]?.length], [13, 13, 13]);
});

t.test("services that communicate through their host are co-located", async (t) => {
  for (const [one, two, nodes] of [
    ["volumes: ['/run/db:/a']", "volumes: ['/var/run/db:/a:ro']", "n1 n1"],
    ["network_mode: host", "network_mode: host", "n1 n1"],
    ["volumes: ['/run/dbus:/a']", "volumes: ['/run/dbus:/a']", "n1 n2"],
  ] as const) {
    t.equal(up(three(), { one, two }), nodes, one);
  }
});

t.test("anonymous volumes bind a single replica, and let several fail over", async (t) => {
  for (const [replicas, nodes] of [
    [1, "-"],
    [2, "n3+n2"],
  ] as const) {
    const cluster = three();
    up(cluster, { db: `scale: ${replicas}` });
    for (const { id } of cluster.running(key("db"))) cluster.setStatus(id, { holdsVolumes: true });
    cluster.setMember("n1", "failed");
    t.equal(settle(cluster, "db"), nodes);
  }
});

t.test(
  "after down and up, the replica that a scale-down has left gets its data again",
  async (t) => {
    const cluster = three();
    up(cluster, { db: splitInTwo });
    cluster.setMember("n1", "failed");
    t.equal(up(cluster, { db: "volumes: ['a:/a']" }), "n2");
    cluster.setMember("n1", "alive");
    cluster.submit({ kind: "remove_services", services: [key("db")] });
    settle(cluster);
    t.equal(up(cluster, { db: "volumes: ['a:/a']" }), "n2");
  },
);

t.test("a detached anonymous volume binds every revision that may mount it again", async (t) => {
  const cluster = three();
  put(cluster, { db: "scale: 0" });
  const imageVolumes = [{ name: "old", container: "", target: "/data", isDetached: true } as const];
  cluster.submit({ kind: "adopt_storage", name: "shop/db", nodeId: nodeId("n3"), imageVolumes });
  t.equal(up(cluster, { db: "tmpfs: [/data]" }), "n1");
  t.equal(up(cluster, { db: "user: other" }), "n3");
});

t.test("a plan from before a lock creates no task under it", async (t) => {
  const cluster = new FakeCluster(["n1"]);
  put(cluster, { db: "volumes: ['a:/a']" });
  const { state, observations, now } = cluster;
  const { command } = plan({ state, observations, now, newTaskId: () => taskId("t1") });
  const holder = nodeId("n1");
  const lock = { id: "l", holder, volumes: ["shop_a"], nodes: [holder], purpose: "exported" };
  cluster.submit({ kind: "lock_volumes", lock });
  t.match(command && apply(cluster.state, 100, command).outcome, { code: "stale" });
});

t.test("the limit on records evicts unused ones of the largest namespace", async (t) => {
  const cluster = three();
  up(cluster, { db: "volumes: ['a:/a']", files: "volumes: ['b:/b']" });
  cluster.submit({ kind: "remove_services", services: [key("files")] });
  const flood = (namespace: string) => {
    const record = { kind: "volume", namespace, locations: [] } as const;
    const records = Array.from({ length: 25_000 }, (_, i) => ({
      ...record,
      name: `${namespace}_${i}`,
    }));
    cluster.submit({ kind: "restore_storage", records });
  };
  flood("other");
  t.equal(storageOf(cluster.state).size, 20_000);
  t.strictSame([...volumeLocationNodes(cluster.state, "shop_b")], ["n1"]);
  flood("shop");
  t.strictSame([...volumeLocationNodes(cluster.state, "shop_a")], ["n1"]);
});

t.test("legacy volume locations become records when the cluster version is raised", async (t) => {
  const cluster = three();
  t.equal(up(cluster, { db: splitInTwo }), "n1+n2");
  const { storage: _records, ...state } = cluster.state;
  const { tasks } = state;
  const volumeHomes = new Map([
    ["shop_a#1", nodeId("n1")],
    ["shop_a#2", nodeId("n2")],
  ]);
  cluster.state = { ...state, rules: 6, volumeHomes };
  cluster.upgrade();
  settle(cluster);
  t.strictSame(cluster.state.tasks, tasks);
  const stored = decodeState(encodeState(cluster.state)).state.storage?.get("shop_a");
  t.equal(stored?.namespace, "shop");
  t.strictSame(
    stored?.locations,
    ["n1", "n2"].map((node, i) => ({
      slot: i + 1,
      nodeId: node,
      nodeName: node,
      users: ["shop/db"],
      hasData: true,
    })),
  );
});

t.test("after a reset, the old files of a path do not keep a task from its volume", async (t) => {
  const cluster = three();
  cluster.disks.set("n1:shop_a", {}).set("n2:/srv/a", {});
  t.equal(up(cluster, { db: "volumes: ['a:/a', '/srv/a:/b']" }), "-");
  cluster.submit({ kind: "reset_storage", name: "/srv/a", nodes: [] });
  t.equal(settle(cluster, "db"), "n1");
});

t.test("after down and up, a task waits until its anonymous volumes are free", async (t) => {
  const cluster = three();
  up(cluster, { db: "scale: 1" });
  for (const { id } of cluster.running(key("db"))) cluster.setStatus(id, { holdsVolumes: true });
  cluster.submit({ kind: "remove_services", services: [key("db")] });
  put(cluster, { db: "scale: 1" });
  cluster.plan();
  t.equal(cluster.running(key("db")).length, 0);
  t.not(settle(cluster, "db"), "-");
});

t.test("no task starts empty on another node while a new volume is imported", async (t) => {
  const cluster = three();
  const target = nodeId("n2");
  const lock = {
    id: "l",
    holder: target,
    volumes: ["shop_a"],
    nodes: [target],
    purpose: "imported",
  };
  cluster.submit({ kind: "lock_volumes", lock });
  t.equal(up(cluster, { db: "volumes: ['a:/a']" }), "-");
  cluster.submit({ kind: "unlock_volumes", id: "l", home: target });
  t.equal(settle(cluster, "db"), "n2");
});

t.test("an empty external volume is not used while a node that is down may have one", async (t) => {
  class SilentWhileDown extends FakeCluster {
    override get observations() {
      const { members, reports } = super.observations;
      const live = [...reports].filter(([id]) => members.get(id)?.status === "alive");
      return { members, reports: new Map(live) };
    }
  }
  const cluster = new SilentWhileDown(["n1", "n2"]);
  cluster.disks.set("n1:a", { isEmpty: true }).set("n2:a", {});
  cluster.setMember("n2", "failed");
  const file =
    "name: shop\nservices: {db: {image: app, volumes: ['a:/a']}}\nvolumes: {a: {external: true}}";
  cluster.submit({ kind: "put_services", specs: parseValid(file).services, nowMs: cluster.now });
  t.equal(settle(cluster, "db"), "-");
  cluster.setMember("n2", "alive");
  t.equal(settle(cluster, "db"), "n2");
});

t.test("a failed slot that was scaled away does not replace one whose data is lost", async (t) => {
  const cluster = three();
  up(cluster, { db: "volumes: ['a:/a'], scale: 2" });
  for (const { id, slot } of cluster.running(key("db"))) {
    if (slot === 2) cluster.setStatus(id, { phase: "failed" });
  }
  cluster.plan();
  t.equal(up(cluster, { db: "volumes: ['a:/a']" }), "n1");
  cluster.submit({ kind: "remove_node", nodeId: nodeId("n1") });
  t.equal(settle(cluster, "db"), "-");
});

for (const [old, added] of [
  ["a:/a", "b:/b"],
  ["a:/a", "/srv/b:/b"],
  ["/srv/a:/a", "b:/b"],
  ["/srv/a:/a", "/srv/b:/b"],
]) {
  const services = { db: `volumes: ['${old}', '${added}']`, backup: `volumes: ['${added}']` };

  t.test(`${added} is not created apart from ${old} if a service needs both`, async (t) => {
    const cluster = three();
    t.equal(up(cluster, { db: `volumes: ['${old}']` }), "n1");
    cluster.setMember("n1", "failed");
    t.equal(up(cluster, services), "- -");
    t.match(
      cluster.lastPlan.explanations.get(key("backup"))?.[0]?.message,
      /it shares storage with shop\/db, and .* is on n1/,
    );
    cluster.setMember("n1", "alive");
    t.equal(settle(cluster, "db", "backup"), "n1 n1");
  });

  t.test(`a user of ${added} does not wait for ${old} on a node that it excludes`, async (t) => {
    const cluster = three();
    up(cluster, { db: `volumes: ['${old}']` });
    cluster.setMember("n1", "failed");
    t.equal(up(cluster, { ...services, backup: `${services.backup}, x-machines: [n2]` }), "- n2");
  });
}
