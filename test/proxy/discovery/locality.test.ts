import t from "tap";
import { seededRandom, serviceKey } from "../../../src/lib/index.ts";
import { selectTargetTasks } from "../../../src/proxy/discovery/index.ts";
import { planNat } from "../../../src/proxy/discovery/plan-nat.ts";
import { TaskRoundRobin } from "../../../src/proxy/discovery/round-robin.ts";
import { DiscoveryFixture, defined, natInputsOf } from "./discovery-fixture.ts";

/** Runs `db` on n1, n2 and n3, which are in the given zones. */
function createCluster(locality: "node" | "zone", zones = ["a", "b", "a"]) {
  const cluster = new DiscoveryFixture().add("db", ["n1", "n2", "n3"], { balance: { locality } });
  const nodes = [...cluster.state.nodes].map(([id, node], i) => {
    const zone = zones[i];
    return [id, zone === undefined ? node : { ...node, labels: { zone } }] as const;
  });
  cluster.state = { ...cluster.state, nodes: new Map(nodes) };
  return cluster;
}

const targets = (cluster: DiscoveryFixture, name = "db") =>
  selectTargetTasks(cluster.entry(name), "udp", 53).map(({ id }) => id);

t.test("locality node selects the node, then the zone, then any healthy task", async (t) => {
  const cluster = createCluster("node");
  t.strictSame(targets(cluster), ["db1"]);
  t.strictSame(targets(cluster, "db.2"), ["db2"], "a slot address still reaches its task");
  t.strictSame(targets(cluster.stop("db1")), ["db3"]);
  t.strictSame(targets(cluster.setStatus("db3", { health: "starting" })), ["db2"]);
});

t.test("locality zone selects the whole zone, and a node without a label has none", async (t) => {
  t.strictSame(targets(createCluster("zone")), ["db1", "db3"]);
  t.strictSame(targets(createCluster("zone", [])), ["db1", "db2", "db3"]);
});

t.test("a failed connection is retried in order of distance", async (t) => {
  const entry = createCluster("node").entry("db");
  const roundRobin = new TaskRoundRobin(seededRandom(1));
  for (let i = 0; i < 5; i += 1) {
    const order = roundRobin.order(entry, { protocol: "tcp", port: 80, isPastFastPath: false });
    t.strictSame(
      [...order].map(({ id }) => id),
      ["db1", "db3", "db2"],
    );
  }
});

t.test("the NAT fast path shares connections among the preferred tasks only", async (t) => {
  const totals = (["node", "zone"] as const).map((locality) => {
    const cluster = createCluster(locality);
    const { address } = cluster.entry("db");
    const { fastPaths } = planNat(natInputsOf(cluster.directory()));
    return fastPaths.find((each) => each.address === address)?.total;
  });
  t.strictSame(totals, [1, 2]);
});

t.test("service connections ignore locality during a canary", async (t) => {
  const cluster = createCluster("node");
  const { spec } = defined(cluster.state.services.get(serviceKey("shop", "db")));
  const share = { kind: "count", count: 1 } as const;
  const strategy = { kind: "canary", share, bakeMs: 0, pauses: true } as const;
  const withCanary = { ...spec, update: { ...spec.update, strategy } };
  cluster.apply({ kind: "put_services", specs: [withCanary], nowMs: 2 });
  t.strictSame(targets(cluster), ["db1"], "the strategy alone changes nothing");
  const specs = [{ ...withCanary, template: { ...spec.template, image: "db:2" } }];
  cluster.apply({ kind: "put_services", specs, nowMs: 2 });
  t.strictSame(targets(cluster), ["db1", "db2", "db3"]);
});
