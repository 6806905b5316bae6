import t from "tap";
import { World } from "./world.ts";

t.test("[A9] 2,000 tasks are placed on 100 nodes within 30 s", async (t) => {
  const names = Array.from({ length: 100 }, (_, number) => `n${number + 1}`);
  const world = new World(names, { seed: 1 });
  world.put({ mode: { kind: "replicated", replicas: 2_000 } });
  world.run(30_000);
  t.equal(world.running().length, 2_000);
  const perNode = Map.groupBy(world.running(), ({ nodeId }) => nodeId);
  t.strictSame(
    [...perNode.values()].map(({ length }) => length),
    Array(100).fill(20),
  );
});
