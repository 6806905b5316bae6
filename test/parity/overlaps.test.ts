// Overlaps routine operations at random.

import { nodeId, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { perTier } from "../tier.ts";
import { deleteReplica } from "./operations.ts";
import { type Row, testParity } from "./table.ts";
import type { Workload } from "./workload.ts";

async function overlap(web: Workload, seed: number): Promise<readonly string[]> {
  const { cluster } = web;
  const random = seededRandom(seed);
  const startsFirst = web.kind === "Compose" || web.kind === "Deployment";
  let replicas = 3;
  const update = (name: string, cpus = 0.1) =>
    web.submit({ image: `${name}:${cluster.now}`, cpus });
  const operations: [string, () => unknown][] = [
    ["good", () => update("web")],
    ["missing", () => update("missing")],
    ["large", () => update("web", 500)],
    // Nothing foretells this fault, so it costs a replica that has to stop first.
    ["unready", () => update(startsFirst ? "hangs" : "missing")],
    ["leader", () => cluster.changeLeader()],
    [
      "scale",
      () => {
        replicas = 1 + randomBelow(random, 3);
        return web.submit({ replicas });
      },
    ],
    [
      "drain",
      () => {
        const drained = nodeId(`n${1 + randomBelow(random, 3)}`);
        for (const id of cluster.state.nodes.keys())
          cluster.submit({
            kind: "set_eligibility",
            nodeId: id,
            eligibility: id === drained ? "drain" : "active",
          });
      },
    ],
    [
      "delete",
      () => {
        const running = cluster.running(web.key);
        const task = running[randomBelow(random, running.length || 1)];
        if (task) deleteReplica(web, task);
      },
    ],
  ];
  await web.deploy({ replicas });
  const history: string[] = [];
  for (let round = 0; round < 6; round += 1) {
    for (let step = 0; step < 3; step += 1) {
      const [name = "", operate] = operations[randomBelow(random, operations.length)] ?? [];
      history.push(name);
      await operate?.();
      web.run(1_000 + randomBelow(random, 4_000));
    }
    web.run(40_000);
    history.push(`${web.serving().length} of ${replicas} serve`);
    if (web.serving().length !== replicas) return history;
  }
  await web.deploy({ image: "web:last", cpus: 0.1 });
  const isDone =
    web.servingImages()["web:last"] === replicas && cluster.tasks(web.key).length === replicas;
  return isDone ? [] : [...history, "the last update does not complete"];
}

testParity(
  Array.from(
    { length: perTier({ gate: 1, full: 25 }) },
    (_, seed): Row => ({
      situation: `all replicas serve after overlapping operations (seed ${seed})`,
      alsoFor: ["Recreate"],
      run: (web) => overlap(web, seed),
      expected: [],
    }),
  ),
);
