import t from "tap";
import { FakeCluster } from "./fake-cluster.ts";

t.test("2,000 tasks are placed on 100 nodes within 30 s", async (t) => {
  const names = Array.from({ length: 100 }, (_, number) => `n${number + 1}`);
  const cluster = new FakeCluster(names, { seed: 1 });
  cluster.put({ mode: { kind: "replicated", replicas: 2_000 } });
  cluster.run(30_000);
  t.equal(cluster.running().length, 2_000);
  const perNode = Map.groupBy(cluster.running(), ({ nodeId }) => nodeId);
  t.strictSame(
    [...perNode.values()].map(({ length }) => length),
    Array(100).fill(20),
  );
});
