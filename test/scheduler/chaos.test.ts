import t from "tap";
import { nodeId, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { seedsPerTier } from "../tier.ts";
import { FakeCluster } from "./fake-cluster.ts";

const names = ["n1", "n2", "n3", "n4"];
const desired = 6;

/** Injects one random fault or recovery. n1 stays up, so that tasks can always be placed. */
function injectFault(cluster: FakeCluster, random: ReturnType<typeof seededRandom>): void {
  const name = names[1 + randomBelow(random, names.length - 1)] ?? "n2";
  const running = cluster.running();
  const victim = running[randomBelow(random, running.length)];
  const status = (["alive", "suspect", "failed", "left"] as const)[randomBelow(random, 4)];
  switch (randomBelow(random, 4)) {
    case 0:
    case 1:
      cluster.setMember(name, status ?? "alive");
      break;
    case 2:
      if (victim !== undefined) cluster.fail(victim.id);
      break;
    default:
      cluster.submit({
        kind: "set_eligibility",
        nodeId: nodeId(name),
        eligibility: randomBelow(random, 2) === 0 ? "drain" : "active",
      });
  }
}

for (const seed of seedsPerTier({ gate: 2, full: 6 })) {
  t.test(
    `seed ${seed}: after random faults, exactly the desired replica count runs again`,
    async (t) => {
      const random = seededRandom(seed);
      const cluster = new FakeCluster(names, { seed });
      cluster.put({ mode: { kind: "replicated", replicas: desired } });
      cluster.run(4_000);
      for (let round = 0; round < 30; round += 1) {
        injectFault(cluster, random);
        cluster.run(randomBelow(random, 8_000), () => {
          const perSlot = Map.groupBy(cluster.running(), ({ slot }) => slot);
          for (const [slot, tasks] of perSlot) {
            if (tasks.length > 2) t.fail(`slot ${slot} has ${tasks.length} running tasks`);
          }
        });
      }
      for (const name of names) cluster.setMember(name, "alive");
      for (const id of cluster.state.nodes.keys()) {
        cluster.submit({ kind: "set_eligibility", nodeId: id, eligibility: "active" });
      }
      cluster.run(140_000);
      t.equal(cluster.running().length, desired);
      t.equal(cluster.serving().length, desired);
      t.equal(new Set(cluster.running().map(({ slot }) => slot)).size, desired);
      t.equal(cluster.state.tasks.size, desired, "all stopped tasks are deleted");
    },
  );
}
