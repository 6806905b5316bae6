import { join } from "node:path";
import t, { type Test } from "tap";
import { planSyncMounts, withSyncMounts } from "../../../src/client/deploy/file-sync/sync-plan.ts";
import { unspreadStoreNotices } from "../../../src/features/services/unspread-stores.ts";
import { serviceKey } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { parseValid } from "../../compose/parse.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { writeFiles } from "../file-sync/files.ts";

type Services = Record<string, object>;

const volumes = Object.fromEntries(
  ["d1", "d2", "d3", "d4", "d5", "d6", "certs", "db", "files"].map((name) => [name, {}]),
);

/** The services `s1` to `sN`, by default with a volume each. */
function members(keysOf: (n: number) => object = () => ({}), count = 3): Services {
  const entries = Array.from({ length: count }, (_, i) => i + 1).map((n) => [
    `s${n}`,
    { image: "store:1", volumes: [`d${n}:/data`], ...keysOf(n) },
  ]);
  return Object.fromEntries(entries);
}

/** A cluster whose last node is so much emptier that load alone would put all members there. */
function setUp(t: Test, nodes = ["n1", "n2", "n3"]) {
  const cluster = new FakeCluster(nodes);
  const home = shortDirectory(t);
  const project = writeFiles(join(home, "shop"), {
    "store.conf": "a",
    "conf/store.conf": "a",
    "seeded1/.keep": "",
    "seeded2/.keep": "",
    "seeded3/.keep": "",
  });
  const compile = (name: string, services: Services) => {
    const manifest = parseValid(JSON.stringify({ name, services, volumes }));
    const mounts = planSyncMounts(manifest, { project, home }, { mounts: [], volumes: [] });
    const specs = manifest.services.map((spec) => withSyncMounts(spec, mounts));
    return { kind: "put_services", specs, nowMs: cluster.now } as const;
  };
  const busy = nodes.slice(0, -1);
  if (busy.length > 0) {
    cluster.submit(compile("other", { load: { image: "load", scale: 20, "x-machines": busy } }));
    cluster.run(5_000);
  }
  const notices = (state = cluster.state) => {
    const specs = [...state.services.values()].map(({ spec }) => spec);
    return unspreadStoreNotices({ state, observations: cluster.observations, now: 0 }, specs);
  };
  const tasksOf = (name: string) => cluster.running(serviceKey("shop", name));
  return {
    cluster,
    notices,
    tasksOf,
    /** Returns the warnings that the deploy gets before any task is placed. */
    up(services: Services) {
      const command = compile("shop", services);
      const predicted = notices(apply(cluster.state, cluster.state.index + 1, command).state);
      cluster.submit(command);
      cluster.run(30_000);
      return predicted;
    },
    nodesOf: (...names: string[]) =>
      names
        .flatMap((name) => tasksOf(name).map(({ nodeId }) => nodeId))
        .sort()
        .join(" "),
  };
}

const spread: Record<string, Services> = {
  "named volumes": members(),
  "new folders": members((n) => ({ volumes: [`./data${n}:/data`] })),
  "folders with files": members((n) => ({ volumes: [`./seeded${n}:/data`] })),
  "host paths": members((n) => ({ volumes: [`/srv/data${n}:/data`] })),
  "only the image's volumes": members(() => ({ volumes: [] })),
  "a shared read-only file and folder": members((n) => ({
    volumes: [`d${n}:/data`, "./store.conf:/store.conf:ro", "./conf:/conf:ro"],
  })),
  "an extra mount in the first": members((n) =>
    n === 1 ? { volumes: ["d1:/data", "./conf:/init"] } : {},
  ),
  "a chain of dependencies": members((n) => (n === 1 ? {} : { depends_on: [`s${n - 1}`] })),
  "the same build under three names": members((n) => ({
    image: `shop-s${n}@content:${"a".repeat(64)}`,
  })),
  "one tag with three pins": members((n) => ({ image: `store:1@sha256:${`${n}`.repeat(64)}` })),
  "a helper on each volume that starts first": {
    ...members((n) => ({ depends_on: [`helper${n}`] })),
    helper1: { image: "a", volumes: ["d1:/a"] },
    helper2: { image: "b", volumes: ["d2:/b"] },
    helper3: { image: "c", volumes: ["d3:/c"] },
  },
};

for (const [name, services] of Object.entries(spread)) {
  t.test(`members with ${name} are spread, without a warning`, async (t) => {
    const { up, nodesOf, notices } = setUp(t);
    t.strictSame(up(services), [], "before the rollout");
    t.equal(nodesOf("s1", "s2", "s3"), "n1 n2 n3");
    t.strictSame(notices(), [], "after the rollout");
  });
}

t.test("more members than nodes get equal shares", async (t) => {
  const { up, nodesOf } = setUp(t);
  const services = members(undefined, 6);
  up(services);
  t.equal(nodesOf(...Object.keys(services)), "n1 n1 n2 n2 n3 n3");
});

t.test("a spread preference spreads members over zones", async (t) => {
  const { cluster, up, nodesOf } = setUp(t, ["n1"]);
  for (const [node, zone] of Object.entries({ a1: "a", a2: "a", b1: "b" }))
    cluster.join(node, { zone });
  const placement = {
    constraints: ["node.hostname != n1"],
    preferences: [{ spread: "node.labels.zone" }],
  };
  up(members(() => ({ deploy: { placement } }), 2));
  t.equal(nodesOf("s1", "s2"), "a1 b1");
});

t.test("the other volumes of a project with a store stay together", async (t) => {
  const { up, nodesOf } = setUp(t);
  up(members());
  up({ db: { image: "db", volumes: ["db:/data"], "x-machines": ["n1"] } });
  up({ files: { image: "files", volumes: ["files:/data"] } });
  t.equal(nodesOf("db", "files"), "n1 n1");
});

t.test("existing members stay with their data, and a new one avoids them", async (t) => {
  const { up, nodesOf, notices } = setUp(t);
  t.strictSame(up(members(() => ({ "x-placement": { strategy: "pack" } }))), [], "pack is silent");
  t.equal(nodesOf("s1", "s2", "s3"), "n1 n1 n1");
  const changed = () => ({ user: "store" });
  t.strictSame(up(members(changed)), [
    "shop/s1, shop/s2 and shop/s3 look like members of one store, and all are on one node: if it fails, they all stop. Data never moves by itself. To move a member: `skein volume copy VOLUME --to NODE`. If that is intended, give them `x-placement: {strategy: pack}`.",
  ]);
  t.equal(nodesOf("s1", "s2", "s3"), "n1 n1 n1", "an update moves nothing");
  t.strictSame(up(members(changed, 4)), []);
  t.equal(nodesOf("s4"), "n3");
  t.strictSame(notices(), []);
});

const together: Record<string, readonly [Services, string]> = {
  "a shared volume": [
    members((n) => ({ volumes: [`d${n}:/data`, "certs:/certs:ro"] })),
    "because they share volume shop_certs.",
  ],
  "a shared writable file": [
    members((n) => ({ volumes: [`d${n}:/data`, "./store.conf:/store.conf"] })),
    "because they share ./store.conf.",
  ],
  "a backup of all": [
    { ...members(), backup: { image: "backup", volumes: ["d1:/1:ro", "d2:/2:ro", "d3:/3:ro"] } },
    "because shop/backup mounts the data of several.",
  ],
  constraints: [members(() => ({ "x-machines": ["n2"] })), "their placement constraints"],
};

for (const [name, [services, cause]] of Object.entries(together)) {
  t.test(`members with ${name} run on one node, and one warning says why`, async (t) => {
    const { up, nodesOf, notices } = setUp(t);
    const predicted = up(services);
    t.match(nodesOf("s1", "s2", "s3"), /^(n\d) \1 \1$/);
    t.equal(predicted.length, 1);
    t.match(predicted[0], cause);
    t.strictSame(notices(), predicted, "it is the same after the rollout, so it is printed once");
  });
}

t.test("services without mounts are members only if their image has volumes", async (t) => {
  const { cluster, up, notices, tasksOf } = setUp(t);
  up(members(() => ({ volumes: [], "x-machines": ["n1"] })));
  t.strictSame(notices(), []);
  for (const { id } of ["s1", "s2", "s3"].flatMap(tasksOf))
    cluster.setStatus(id, { holdsVolumes: true });
  cluster.run(1_000);
  t.match(notices().join(), /^shop\/s1, shop\/s2 and shop\/s3 look like members/);
});

const unrelated: Record<string, Services> = {
  "different images": members((n) => ({ image: `store${n}` })),
  "different targets": members((n) => ({ volumes: [`d${n}:/data${n}`] })),
  "one volume": members(() => ({ volumes: ["d1:/data"] })),
};

for (const [name, services] of Object.entries(unrelated)) {
  t.test(`services with ${name} are no store`, async (t) => {
    const { up, nodesOf } = setUp(t);
    t.strictSame(up(services), []);
    t.equal(nodesOf("s1", "s2", "s3"), "n3 n3 n3");
  });
}

/** Two services on n1 with one image and mount target. `keys` are added to the second. */
function pair(first: string, second: string, keys: object = {}): Services {
  const common = { image: "store:1", "x-machines": ["n1"] };
  return {
    [first]: { ...common, volumes: ["d1:/data"] },
    [second]: { ...common, volumes: ["d2:/data"], ...keys },
  };
}

t.test("unrelated services that share an image and a target get no warning", async (t) => {
  const { up, notices } = setUp(t);
  const services = pair("orders", "users", { environment: { NAME: "orders_archive" } });
  t.strictSame(up(services), [], "from the deploy");
  t.strictSame(notices(), [], "from a later start");
});

const related: Record<string, Services> = {
  "are lettered": pair("queue-a", "queue-b"),
  "have a number inside their names": pair("zone1-db", "zone2-db"),
  "name each other in a variable": pair("main", "spare", { environment: { PEER: "main:5432" } }),
  "name each other in a command": pair("main", "spare", { command: ["--follow=main"] }),
};

for (const [name, services] of Object.entries(related)) {
  t.test(`services on one node that ${name} get the warning`, async (t) => {
    t.match(setUp(t).up(services).join(), "look like members of one store");
  });
}

t.test("a cluster of one node gets no warning", async (t) => {
  t.strictSame(setUp(t, ["n1"]).up(members()), []);
});
