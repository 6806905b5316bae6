import assert from "node:assert/strict";
import t from "tap";
import { randomBelow } from "../../../../src/lib/index.ts";
import { freshSeed, perTier } from "../../../tier.ts";
import { SourceWorld } from "./world.ts";

const commits = ["a", "b", "c", "broken", "refused", undefined];

async function simulate(seed: number): Promise<void> {
  await using world = new SourceWorld(seed);
  const pick = <Item>(items: readonly Item[]) => items[randomBelow(world.random, items.length)];
  const actions = [
    ...commits.map((commit) => () => world.push(commit)),
    () => world.changeLeader(),
    () => world.request(),
    () => world.put(),
    () => world.put({ isSuspended: world.random.next() < 0.5, selfHeals: true }),
    () =>
      world.random.next() < 0.3 && world.commit({ kind: "remove_namespace", namespace: "shop" }),
    () => {
      world.isServerDown = world.random.next() < 0.3;
    },
  ];
  world.lossRate = 0.1;
  for (let step = 0; step < 60; step += 1) {
    pick(actions)?.();
    const { source, deployed } = world;
    await world.run(pick([0.01, 0.11, 0.5, 1.5, 10]) ?? 0);
    assert.deepEqual(
      world.source?.spec,
      source?.spec,
      "the controller changed or recreated a spec",
    );
    assert.ok(world.activeSyncs <= 1, "two syncs of one source overlap");
    if (!source || source.spec.isSuspended)
      assert.equal(world.deployed, deployed, "an inactive source synced");
    const commit = world.source?.status?.synced?.commit;
    if (world.phase === "synced")
      assert.equal(world.deployed, `${commit} ${commit}`, "the status is wrong");
  }
  // The hardest case is a branch that returns to the commit which the status calls synced.
  const head = world.source?.status?.synced?.commit ?? "a";
  Object.assign(world, { lossRate: 0, isServerDown: false, head });
  if (world.source?.spec.isSuspended !== false) world.put();
  await world.run(90);
  assert.deepEqual([world.phase, world.deployed], ["synced", `${head} ${head}`]);
  const { index } = world.state.get();
  await world.run(700);
  assert.equal(world.state.get().index, index, "an idle source wrote to the log");
}

t.test("a source converges through pushes, leader changes and lost proposals", async (t) => {
  const from = freshSeed();
  for (let seed = from; seed < from + perTier({ gate: 20, full: 150 }); seed += 1)
    await t.resolves(simulate(seed), `SIM_FROM=${seed}`);
});
