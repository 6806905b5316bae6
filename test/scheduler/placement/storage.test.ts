import t from "tap";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import { apply, storageOf, volumeLocationNodes } from "../../../src/model/state/index.ts";
import { plan } from "../../../src/scheduler/plan.ts";
import { valid } from "../../compose/parse.ts";
import { World } from "../world.ts";

const key = (name: string) => serviceKey("shop", name);
const three = () => new World(["n1", "n2", "n3"]);
const volumes = "{a: {}, b: {}, nfs: {driver_opts: {type: nfs, o: addr=files, device: ':/a'}}}";

function put(world: World, services: Record<string, string>): void {
  const lines = Object.entries(services).map(([name, keys]) => `  ${name}: {image: app, ${keys}}`);
  const specs = valid(`name: shop\nservices:\n${lines.join("\n")}\nvolumes: ${volumes}`).services;
  world.submit({ kind: "put_services", specs, nowMs: world.now });
}

/** The nodes on which services serve once the cluster has settled. */
function settle(world: World, ...names: string[]): string {
  world.run(30_000);
  return names
    .map(
      (name) =>
        world
          .serving(key(name))
          .map((task) => task.nodeId)
          .join("+") || "-",
    )
    .join(" ");
}

function up(world: World, services: Record<string, string>): string {
  put(world, services);
  return settle(world, ...Object.keys(services));
}

const pendingText = (world: World) => world.lastPlan.explanations.get(key("db"))?.[0]?.message;

for (const [name, mount] of [
  ["shop_a", "a:/a"],
  ["/srv/a", "/srv/a/:/a"],
] as const) {
  const db = `volumes: ['${mount}']`;

  t.test(`${name}: a task waits for its data until that is reset`, async (t) => {
    const world = three();
    for (const node of ["n1", "n2", "n3"]) world.disks.set(`${node}:${name}`, { isEmpty: true });
    t.equal(up(world, { db }), "n1");
    world.setMember("n1", "failed");
    t.equal(settle(world, "db"), "-");
    world.submit({ kind: "remove_node", nodeId: nodeId("n1") });
    t.equal(settle(world, "db"), "-");
    t.match(pendingText(world), `${name} was on n1, which was removed`);
    world.submit({ kind: "remove_services", services: [key("db")] });
    t.equal(up(world, { renamed: db }), "-");
    world.submit({ kind: "reset_storage", name, nodes: [nodeId("n1")] });
    t.equal(settle(world, "renamed"), "n2");
  });

  t.test(`${name}: a first task goes to existing files, not to an empty copy`, async (t) => {
    const world = three();
    world.disks.set(`n1:${name}`, { isEmpty: true }).set(`n3:${name}`, {});
    t.equal(up(world, { db }), "n3");
  });

  t.test(`${name}: an update that cannot reach the data does not stop the task`, async (t) => {
    const world = three();
    up(world, { db });
    t.equal(up(world, { db: `${db}, user: other, x-machines: [n2]` }), "n1");
  });
}

for (const mount of ["a:/a", "/srv/a:/a", "nfs:/a"]) {
  t.test(`${mount}: a renamed service waits for the old writer, unless start-first`, async (t) => {
    for (const [order, created] of [
      ["stop-first", 0],
      ["start-first", 1],
    ] as const) {
      const world = three();
      const db = `volumes: ['${mount}'], deploy: {update_config: {order: ${order}}}`;
      up(world, { db });
      world.submit({ kind: "remove_services", services: [key("db")] });
      put(world, { postgres: db });
      world.plan();
      t.equal(world.tasks(key("postgres")).length, created, order);
      t.not(settle(world, "postgres"), "-");
    }
  });
}

t.test("a drain stops the writer of a shared volume before it starts the next", async (t) => {
  const world = three();
  up(world, { db: "volumes: ['nfs:/a']" });
  world.drain("n1");
  let most = 0;
  world.run(30_000, () => {
    most = Math.max(most, world.serving(key("db")).length);
  });
  t.equal(most, 1);
  t.equal(settle(world, "db"), "n2");
});

t.test("a path on a file server fails over, but only to a node that has it mounted", async (t) => {
  const world = three();
  world.disks.set("n2:/mnt/a", { isEmpty: true });
  for (const node of ["n1", "n3"]) world.disks.set(`${node}:/mnt/a`, { shareId: "network" });
  t.equal(up(world, { db: "volumes: ['/mnt/a:/a']" }), "n1");
  world.setMember("n1", "failed");
  t.equal(settle(world, "db"), "n3");
});

t.test("services that are constrained apart each have their own path of one name", async (t) => {
  const world = three();
  up(world, { one: "volumes: ['/srv/a:/a'], x-machines: [n1]" });
  t.equal(up(world, { two: "volumes: ['/srv/a:/a'], x-machines: [n2]" }), "n2");
});

t.test("of two unrecorded copies the operator chooses; replicas take one each", async (t) => {
  const [single, replicated] = [three(), three()];
  for (const world of [single, replicated]) world.disks.set("n2:shop_a", {}).set("n3:shop_a", {});
  t.equal(up(replicated, { db: "volumes: ['a:/a'], scale: 2" }), "n2+n3");
  t.equal(up(single, { db: "volumes: ['a:/a']" }), "-");
  single.submit({ kind: "adopt_storage", name: "shop_a", nodeId: nodeId("n3") });
  t.equal(settle(single, "db"), "n3");
  single.drain("n1");
  t.equal(up(single, { db: "volumes: ['a:/a'], scale: 2" }), "n3+n3", "not the outdated copy");
});

t.test("all mounts are checked before any is bound, also those of sharers", async (t) => {
  const world = three();
  world.disks.set("n3:/srv/app.yml", {}).set("n2:/srv/films", {});
  const services = {
    api: "volumes: ['a:/a']",
    db: "volumes: ['a:/a', '/srv/app.yml:/app.yml:ro']",
    films: "volumes: ['/srv/new:/new', '/srv/films:/films']",
    torn: "volumes: ['b:/b', '/srv/app.yml:/app.yml:ro', '/srv/films:/films:ro']",
  };
  t.equal(up(world, services), "n3 n3 n2 -");
  t.strictSame(storageOf(world.state).get("shop_b")?.locations, []);
});

t.test("a project's volumes are kept together, so that a backup can mount them all", async (t) => {
  const world = three();
  t.equal(up(world, { db: "volumes: ['a:/a']", files: "volumes: ['b:/b']" }), "n1 n1");
  t.equal(up(world, { backup: "volumes: ['a:/a:ro', 'b:/b:ro']" }), "n1");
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
    const world = three();
    up(world, { db: `scale: ${replicas}` });
    for (const { id } of world.running(key("db"))) world.setStatus(id, { holdsVolumes: true });
    world.setMember("n1", "failed");
    t.equal(settle(world, "db"), nodes);
  }
});

t.test(
  "after down and up, the replica that a scale-down has left gets its data again",
  async (t) => {
    const world = three();
    up(world, { db: "volumes: ['a:/a'], scale: 2" });
    world.setMember("n1", "failed");
    t.equal(up(world, { db: "volumes: ['a:/a']" }), "n2");
    world.setMember("n1", "alive");
    world.submit({ kind: "remove_services", services: [key("db")] });
    settle(world);
    t.equal(up(world, { db: "volumes: ['a:/a']" }), "n2");
  },
);

t.test("a detached anonymous volume binds every revision that may mount it again", async (t) => {
  const world = three();
  put(world, { db: "scale: 0" });
  const imageVolumes = [{ name: "old", container: "", target: "/data", isDetached: true } as const];
  world.submit({ kind: "adopt_storage", name: "shop/db", nodeId: nodeId("n3"), imageVolumes });
  t.equal(up(world, { db: "tmpfs: [/data]" }), "n1");
  t.equal(up(world, { db: "user: other" }), "n3");
});

t.test("a plan from before a lock creates no task under it", async (t) => {
  const world = new World(["n1"]);
  put(world, { db: "volumes: ['a:/a']" });
  const { state, observations, now } = world;
  const { command } = plan({ state, observations, now, newTaskId: () => taskId("t1") });
  const holder = nodeId("n1");
  const lock = { id: "l", holder, volumes: ["shop_a"], nodes: [holder], purpose: "exported" };
  world.submit({ kind: "lock_volumes", lock });
  t.match(command && apply(world.state, 100, command).outcome, { code: "stale" });
});

t.test("the limit on records evicts unused ones of the largest namespace", async (t) => {
  const world = three();
  up(world, { db: "volumes: ['a:/a']", files: "volumes: ['b:/b']" });
  world.submit({ kind: "remove_services", services: [key("files")] });
  const flood = (namespace: string) => {
    const record = { kind: "volume", namespace, locations: [] } as const;
    const records = Array.from({ length: 25_000 }, (_, i) => ({
      ...record,
      name: `${namespace}_${i}`,
    }));
    world.submit({ kind: "restore_storage", records });
  };
  flood("other");
  t.equal(storageOf(world.state).size, 20_000);
  t.strictSame([...volumeLocationNodes(world.state, "shop_b")], ["n1"]);
  flood("shop");
  t.strictSame([...volumeLocationNodes(world.state, "shop_a")], ["n1"]);
});

t.test("legacy volume locations become records when the cluster version is raised", async (t) => {
  const world = three();
  world.state = { ...world.state, rules: 6 };
  t.equal(up(world, { db: "volumes: ['a:/a'], scale: 2" }), "n1+n2");
  const { tasks, storage, volumeHomes } = world.state;
  t.strictSame([storage, volumeHomes.size], [undefined, 2]);
  world.submit({ kind: "raise_rules", rules: 7 });
  settle(world);
  t.strictSame(world.state.tasks, tasks);
  const stored = decodeState(encodeState(world.state)).state.storage?.get("shop_a");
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
  const world = three();
  world.disks.set("n1:shop_a", {}).set("n2:/srv/a", {});
  t.equal(up(world, { db: "volumes: ['a:/a', '/srv/a:/b']" }), "-");
  world.submit({ kind: "reset_storage", name: "/srv/a", nodes: [] });
  t.equal(settle(world, "db"), "n1");
});

t.test("after down and up, a task waits until its anonymous volumes are free", async (t) => {
  const world = three();
  up(world, { db: "scale: 1" });
  for (const { id } of world.running(key("db"))) world.setStatus(id, { holdsVolumes: true });
  world.submit({ kind: "remove_services", services: [key("db")] });
  put(world, { db: "scale: 1" });
  world.plan();
  t.equal(world.running(key("db")).length, 0);
  t.not(settle(world, "db"), "-");
});

t.test("no task starts empty on another node while a new volume is imported", async (t) => {
  const world = three();
  const home = nodeId("n2");
  const lock = { id: "l", holder: home, volumes: ["shop_a"], nodes: [home], purpose: "imported" };
  world.submit({ kind: "lock_volumes", lock });
  t.equal(up(world, { db: "volumes: ['a:/a']" }), "-");
  world.submit({ kind: "unlock_volumes", id: "l", home });
  t.equal(settle(world, "db"), "n2");
});

t.test("an empty external volume is not used while a node that is down may have one", async (t) => {
  class SilentWhileDown extends World {
    override get observations() {
      const { members, reports } = super.observations;
      const heard = [...reports].filter(([id]) => members.get(id)?.status === "alive");
      return { members, reports: new Map(heard) };
    }
  }
  const world = new SilentWhileDown(["n1", "n2"]);
  world.disks.set("n1:a", { isEmpty: true }).set("n2:a", {});
  world.setMember("n2", "failed");
  const file =
    "name: shop\nservices: {db: {image: app, volumes: ['a:/a']}}\nvolumes: {a: {external: true}}";
  world.submit({ kind: "put_services", specs: valid(file).services, nowMs: world.now });
  t.equal(settle(world, "db"), "-");
  world.setMember("n2", "alive");
  t.equal(settle(world, "db"), "n2");
});

t.test("a failed slot that was scaled away does not replace one whose data is lost", async (t) => {
  const world = three();
  up(world, { db: "volumes: ['a:/a'], scale: 2" });
  for (const { id, slot } of world.running(key("db"))) {
    if (slot === 2) world.setStatus(id, { phase: "failed" });
  }
  world.plan();
  t.equal(up(world, { db: "volumes: ['a:/a']" }), "n1");
  world.submit({ kind: "remove_node", nodeId: nodeId("n1") });
  t.equal(settle(world, "db"), "-");
});
