import t from "tap";
import { ConversionWatch } from "../../../src/client/rollout/conversion-watch.ts";
import type {
  CheckStorageSupport,
  StorageSupport,
} from "../../../src/features/backups/storage-support.ts";
import { applyServices } from "../../../src/features/services/apply-services.ts";
import { nodeId, serviceKey } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { clusterOf } from "../../builders.ts";
import { findProblems, parseValid } from "../../compose/parse.ts";
import { matchWhole } from "../../match-whole.ts";
import { createDeployGate } from "./deploy-gate.ts";
import { withPool } from "./pool.ts";

const gib = 2 ** 30;
const db = serviceKey("shop", "db");
const backup = "x-backup: {to: /b, secret: key}";
const noStateBackup = "secrets and built images are not";
const noBtrfs = { pools: { unsupported: "Install btrfs-progs.", freeBytes: 0, volumeBytes: {} } };
const secret = { kind: "secret", name: "key" } as const;

const file = (volume: string, service = "", mounts = "") =>
  `name: shop\nservices: {db: {image: "db:1", volumes: ["data:/data", ${mounts}], ${service}}}\nvolumes: {wal: {}, data: {${volume}}}\n`;

/** The deploy handler on a state machine, with nodes whose answers the test sets. */
class Cluster {
  state;
  readonly support = new Map<string, Partial<StorageSupport> | "down">();
  calls = 0;

  constructor(names = ["n1", "n2", "n3"]) {
    this.state = clusterOf(...names);
    const body = { kind: "sealed", key: "", box: "" } as const;
    this.submit({
      kind: "put_value",
      value: secret,
      version: 1,
      body,
      goesWithUsers: true,
      nowMs: 0,
    });
  }

  submit(command: Command) {
    const { state, outcome } = apply(this.state, this.state.index + 1, command);
    this.state = state;
    return outcome;
  }

  locate(name: string, node: string): void {
    const locations = [
      { slot: 1, nodeId: nodeId(node), nodeName: node, users: [db], hasData: true },
    ];
    const storage = new Map(this.state.storage).set(name, {
      kind: "volume",
      namespace: "shop",
      locations,
    });
    this.state = { ...this.state, storage };
  }

  pool(id: string): void {
    this.locate(id, "n1");
    this.state = withPool(this.state, "shop", id);
  }

  up(text: string, { dryRun = false } = {}) {
    const voters = [...this.state.nodes.keys()];
    const members = new Map(voters.map((id) => [id, { status: "alive" }]));
    const checkStorageSupport: CheckStorageSupport = async (node) => {
      this.calls += 1;
      const answer = this.support.get(node);
      if (answer === "down") throw new Error("unreachable");
      return { pools: { freeBytes: 5 * gib, volumeBytes: {} }, repositories: {}, ...answer };
    };
    const facts = () => ({
      state: this.state,
      observations: { members, reports: new Map() },
      log: { voters },
    });
    const deployGate = createDeployGate(facts as never, checkStorageSupport);
    const caller = { author: "local", signal: new AbortController().signal };
    const deps = {
      facts,
      deployGate,
      change: (command: Command) =>
        deployGate.admit(command, async () => this.submit(command), caller),
      clock: new VirtualClock(),
      pinImage: async (image: string) => image,
      hasQueuedChanges: () => false,
    };
    const body = { services: parseValid(text).services, dryRun };
    const request = {
      body,
      query: {},
      ...caller,
    };
    return applyServices(request as never, deps as never);
  }
}

t.test("protection that cannot work is refused, also in a dry run", async (t) => {
  for (const [text, message] of [
    [file("x-copies: 2, external: true"), /it is external/],
    [file("x-copies: 2, driver: rclone"), /the plugin rclone/],
    [file("x-snapshots: {}, driver_opts: {type: nfs, device: ':/a'}"), /shared storage/],
    [file(`${backup}, driver: rclone`), /cannot have backups: the plugin/],
    [file(`${backup}, x-shared: true`), /cannot have backups/],
    [file("x-copies: 2, name: 'a{{.Task.ID}}'"), /depends on the node or task/],
    [file("x-copies: 2, name: 'a{{.Node.Hostname}}'"), /depends on the node or task/],
    [file("x-copies: 2", "deploy: {mode: global}"), /a global service/],
    [file("x-copies: 2", "deploy: {replicas: 2}"), /at most one replica/],
    [file("x-copies: 2", "x-autoscale: {min: 1, max: 2, concurrency: 9}"), /at most one replica/],
    [file("x-copies: 2, name: 'a{{.Task.Slot}}'", "deploy: {replicas: 2}", "'wal:/w'"), /shop_wal/],
    [file("x-copies: 2", "", "'/srv/a:/a'"), /host path \/srv\/a/],
  ] as const) {
    const cluster = new Cluster();
    for (const dryRun of [true, false]) await t.rejects(cluster.up(text, { dryRun }), { message });
    t.equal(cluster.state.services.size, 0);
  }
  const bound = file("x-copies: 2, driver_opts: {type: none, o: bind, device: ./a}");
  matchWhole(t, findProblems(bound), ["binds a directory"]);
  for (const value of ["false", "{stop: true}"]) {
    const text = file(`x-backup: ${value}, driver_opts: {type: none, o: bind, device: ./a}`);
    matchWhole(t, findProblems(text), [/binds a directory.*--exclude PATH/]);
  }
});

t.test("a service with a pooled volume scales only if each slot has its own", async (t) => {
  for (const [name, kind] of [
    ["a", "rejected"],
    ["a{{.Task.Slot}}", "accepted"],
  ]) {
    const cluster = new Cluster();
    await cluster.up(file(`x-copies: 2, name: '${name}'`));
    t.equal(
      cluster.submit({ kind: "scale_service", service: db, replicas: 2, nowMs: 0 }).kind,
      kind,
    );
  }
});

t.test(
  "volumes on two nodes or in two pools are not tied, but an existing tie blocks nothing",
  async (t) => {
    const [cluster, tied] = [new Cluster(), new Cluster()];
    const both = file("x-copies: 2", "", "'wal:/wal'");
    cluster.locate("shop_data", "n1");
    cluster.locate("shop_wal", "n2");
    await t.rejects(cluster.up(both), { message: /shop_data on n1, .* shop_wal on n2/ });
    await tied.up(both);
    for (const each of [cluster, tied])
      for (const name of ["shop_data", "shop_wal"]) each.pool(name);
    await t.rejects(cluster.up(both), { message: /separate pools/ });
    await t.resolves(tied.up(both.replace("db:1", "db:2")));
  },
);

t.test(
  "a node without support is named if it has the data, or is needed for the count",
  async (t) => {
    const cluster = new Cluster();
    cluster.support.set("n2", noBtrfs);
    await t.resolves(cluster.up(file("x-copies: 2"), { dryRun: true }));
    await t.rejects(cluster.up(file("x-copies: 3")), {
      message: /only n1, n3 .*\n {2}n2: Install/,
    });
    cluster.locate("shop_data", "n2");
    await t.rejects(cluster.up(file("x-copies: 2")), { message: /n2, which has its data/ });
    cluster.support.set("n2", { repositories: { "/b": "Install restic." } });
    await t.rejects(cluster.up(file(backup)), { message: /n2: Install restic/ });
    t.equal(cluster.state.services.size, 0);
  },
);

t.test("the space for pools covers the existing data, and all groups of a change", async (t) => {
  const cluster = new Cluster();
  const perSlot = (replicas: number) =>
    file("x-copies: 2, name: 'a{{.Task.Slot}}'", `deploy: {replicas: ${replicas}}`);
  await t.resolves(cluster.up(perSlot(3), { dryRun: true }));
  await t.rejects(cluster.up(perSlot(4)), { message: /Its pools need 6/ });
  cluster.locate("shop_data", "n1");
  cluster.support.set("n1", { pools: { freeBytes: 9 * gib, volumeBytes: { shop_data: 4 * gib } } });
  await t.rejects(cluster.up(file("x-copies: 2")), { message: /n2, n3: Its pools need 8/ });
});

t.test("a node that is down causes a warning, and a redeploy asks no node", async (t) => {
  const cluster = new Cluster();
  cluster.support.set("n3", "down");
  const text = file(`x-copies: 3, ${backup}`);
  matchWhole(t, (await cluster.up(text)).notices, ["not checked on n3", noStateBackup]);
  matchWhole(t, (await cluster.up(text.replace("db:1", "db:2"))).notices, [noStateBackup]);
  t.equal(cluster.calls, 3);
});

t.test("a deploy says what a failover loses, what joins the pool and what stops", async (t) => {
  const cluster = new Cluster();
  cluster.locate("shop_data", "n1");
  matchWhole(t, (await cluster.up(file("x-copies: 2", "", "'wal:/wal'"))).protection, [
    /^shop_data, shop_wal: 2 copies.* 5 s .* 60 s .* db will stop while there is no quorum/,
    "shop_wal: used together with shop_data",
    /^shop_data: .* stops db once/,
  ]);
  const single = await new Cluster(["n1"]).up(file("x-copies: 2"));
  matchWhole(t, single.protection, ["manual until the cluster has three voters"]);
  matchWhole(t, single.notices, ["the cluster has 1 node"]);
  const pinned = await new Cluster().up(file("x-copies: {failover: manual}", "", "'/srv/a:/a'"));
  matchWhole(t, pinned.notices, ["with /srv/a, which has no copies"]);
});

t.test("removing the keys warns", async (t) => {
  const cluster = new Cluster();
  await cluster.up(file(`x-copies: 2, ${backup}`));
  cluster.pool("shop_data");
  matchWhole(t, (await cluster.up(file(""))).notices, [
    "standbys are deleted",
    "backups to /b end",
  ]);
});

t.test("a backup's secret must exist, and stays while it is in use", async (t) => {
  const cluster = new Cluster();
  await t.rejects(cluster.up(file(backup.replace("key", "other"))), { code: "not_found" });
  await cluster.up(file(""));
  matchWhole(t, (await cluster.up(file(backup))).notices, [noStateBackup]);
  t.equal(cluster.submit({ kind: "remove_value", value: secret }).kind, "rejected");
  await cluster.up(file(""));
  t.equal(cluster.state.values, undefined);
});

t.test("a rollout waits for a conversion of any length, and fails with it", async (t) => {
  const follow = async (...views: readonly object[]) => {
    let step = 0;
    const call = async () => [{ name: "shop_data", services: [db], primary: "n1", ...views[step] }];
    const watch = new ConversionWatch(
      { client: { call }, now: () => step * 60_000 } as never,
      () => {},
    );
    const services = parseValid(file("x-copies: 2")).services.map((spec) => ({ ...spec, spec }));
    const states = [];
    for (; step < views.length; step += 1) states.push(await watch.check(services as never));
    return states.join(" ");
  };
  const [pending, converting] = [
    { state: "pending", cause: "n1 is down" },
    { state: "converting" },
  ];
  t.equal(
    await follow(pending, converting, converting, { state: "seeding" }),
    "pending converting converting done",
  );
  await t.rejects(follow(converting, { ...pending, message: "Disk full." }), {
    code: "failed",
    message: /Disk full/,
  });
  await t.rejects(follow(pending, pending), { message: /n1 is down/ });
});

t.test("a deploy says that a volume which it unmounts stays protected", async (t) => {
  const cluster = new Cluster();
  await cluster.up(file(`x-copies: 2, ${backup}`));
  const { notices, changes } = await cluster.up(file(`name: shop_new, x-copies: 2, ${backup}`), {
    dryRun: true,
  });
  t.match(JSON.stringify(changes), /shop_new x-backup/);
  t.notMatch(JSON.stringify(changes), /shop_data x-/);
  t.same(
    notices.filter((notice) => notice.startsWith("shop_data")),
    [
      "shop_data: its copies and backups go on, although it is no longer mounted. To end them: skein volume unprotect shop_data",
    ],
  );
});

t.test("after down, a file without x-backup warns", async (t) => {
  const cluster = new Cluster();
  cluster.locate("shop_data", "n1");
  await cluster.up(file(backup));
  cluster.submit({ kind: "remove_namespace", namespace: "shop" });
  t.match((await cluster.up(file(""), { dryRun: true })).notices.join(), /backups to \/b end/);
});

t.test("a size that the disks lack is refused, also when it is raised", async (t) => {
  const cluster = new Cluster();
  const refusal = /size of volume shop_data does not fit/;
  await t.rejects(cluster.up(file("x-copies: {size: 10G}")), refusal);
  await t.resolves(cluster.up(file("x-copies: {size: 3G}")));
  await t.rejects(cluster.up(file("x-copies: {size: 10G}")), refusal);
});
