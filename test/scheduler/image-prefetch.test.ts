import t from "tap";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { serviceSpec, template } from "../builders.ts";
import { all, FakeCluster, web } from "./fake-cluster.ts";

/** Before an update stops the old task first, its node prefetches the new image. */

const next = template({ image: "web:2" });
const stopFirst: Partial<ServiceSpec> = {
  update: { ...serviceSpec().update, order: "stop-first", failureAction: "rollback" },
};
const port = { target: 80, published: 8080, protocol: "tcp", mode: "host", appProtocol: "auto" };
const hostPorts = [port as never];

for (const [what, spec, image] of [
  ["a stop-first update", stopFirst, template()],
  [
    "a stop-first update of a global service",
    { ...stopFirst, mode: { kind: "global" } },
    template(),
  ],
  ["an update with a static host port", {}, template({ hostPorts })],
] as const) {
  t.test(`${what} stops nothing until the new image is pulled`, (t) => {
    let isThere = false;
    const cluster = new FakeCluster(["n1", "n2", "n3"], {
      imageOf: () => ({ isThere, failures: 0 }),
    });
    cluster.put({ ...spec, template: image });
    cluster.run(10_000);
    cluster.put({ ...spec, template: { ...image, image: next.image } });
    cluster.run(60_000, () => t.equal(cluster.serving().length, 3));
    const [why] = cluster.lastPlan.explanations.get(web) ?? [];
    t.match(why, {
      cause: "waiting_for_stop",
      message: /is updated when n\d has fetched web:2\.$/,
    });
    isThere = true;
    cluster.run(60_000, () => t.ok(cluster.serving().length >= 2));
    t.strictSame(
      cluster.serving().map(({ revision }) => revision),
      [2, 2, 2],
    );
    t.end();
  });
}

t.test("an image that cannot be pulled rolls the update back without stopping any task", (t) => {
  let failures = 1;
  const imageOf = () => ({ isThere: false, failures, message: "no such image" });
  const cluster = new FakeCluster(["n1", "n2", "n3"], { imageOf });
  cluster.put(stopFirst);
  cluster.run(10_000);
  const before = cluster.running();
  cluster.put({ ...stopFirst, template: next });
  cluster.run(5_000);
  const [why] = cluster.lastPlan.explanations.get(web) ?? [];
  t.match(why, {
    cause: "waiting_for_dependency",
    message: /n1 cannot fetch web:2: no such image$/,
  });
  t.equal(cluster.state.services.get(web)?.rollout, "normal", "the pull is retried");
  failures = 3;
  cluster.run(5_000);
  t.match(cluster.state.services.get(web), { rollout: "rolled_back", revision: 3 });
  t.strictSame(cluster.running(), before);
  t.end();
});

t.test("an emptied slot is refilled on the node that prefetched the image", (t) => {
  const cluster = new FakeCluster(["n1", "n2"]);
  const spec = { ...stopFirst, mode: { kind: "replicated", replicas: 2 } } as const;
  cluster.put(spec);
  cluster.run(10_000);
  const nodes = () => cluster.running().map(({ slot, nodeId }) => [slot, nodeId]);
  const before = nodes();
  // An empty node would otherwise be the first choice.
  cluster.join("n3");
  cluster.put({ ...spec, template: next });
  cluster.run(60_000);
  t.strictSame(nodes(), before);
  t.ok(all(cluster.running(), ({ revision }) => revision === 2));
  t.end();
});

t.test("a failed node does not hold up the stop-first update of a global service", async (t) => {
  const cluster = new FakeCluster(["n1", "n2", "n3"], {
    imageOf: (_image, node) => ({ isThere: node !== "n1", failures: 0 }),
  });
  const spec = { ...stopFirst, mode: { kind: "global" } } as const;
  cluster.put(spec);
  cluster.run(10_000);
  cluster.setMember("n1", "failed");
  cluster.put({ ...spec, template: next });
  cluster.run(60_000);
  const updated = cluster.running().filter(({ revision }) => revision === 2);
  t.strictSame(updated.map(({ nodeId }) => nodeId).sort(), ["n2", "n3"]);
});
