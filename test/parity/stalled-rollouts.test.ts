import {
  deleteReplica,
  firstServing,
  neverReady,
  rollBack,
  stopFirst,
  unstartable,
  waitsOf,
} from "./operations.ts";
import { type Row, testParity } from "./table.ts";
import type { Settings, Workload } from "./workload.ts";

const doc = "docs/kubernetes/workloads.md#rollouts";
const faults = Object.entries({ ...unstartable, "unready replicas": neverReady });

const disruptions: Record<string, (web: Workload) => void> = {
  "a deletion": (web) => deleteReplica(web, firstServing(web)),
  "a drain": (web) => web.cluster.drain(firstServing(web).nodeId),
  "a node failure": (web) => {
    const task = firstServing(web);
    web.cluster.setMember(task.nodeId, "failed");
    if (web.kind === "StatefulSet") deleteReplica(web, task, true);
  },
  "a rollback": rollBack,
};

function survivesDisruptions([fault, change]: [string, Settings]): Row[] {
  return Object.entries(disruptions).map(([disruption, disrupt]) => ({
    situation: `${disruption} costs no replica of a rollout that is stalled by ${fault}`,
    alsoFor: change === neverReady ? [] : ["Recreate"],
    run: async (web) => {
      await web.deploy({ replicas: 3 });
      await web.deploy(change);
      const before = web.serving().length;
      disrupt(web);
      web.run();
      const lost = Math.max(0, before - web.serving().length);
      await web.deploy({ image: "web:2", cpus: 1 });
      return { lost, fixed: web.servingImages() };
    },
    expected: { lost: 0, fixed: { "web:2": 3 } },
  }));
}

async function scaleThrough(web: Workload, counts: readonly number[]): Promise<number[]> {
  const serving: number[] = [];
  for (const replicas of counts) {
    await web.deploy({ replicas });
    serving.push(web.serving().length);
  }
  return serving;
}

testParity([
  ...faults.flatMap(survivesDisruptions),
  ...Object.entries(unstartable).flatMap(([fault, change]): Row[] => [
    {
      situation: `a rollout that is stalled by ${fault} scales with its working revision`,
      alsoFor: ["Recreate"],
      run: async (web) => {
        await web.deploy({ replicas: 3 });
        await web.deploy(change);
        return await scaleThrough(web, [1, 6, 2]);
      },
      expected: [1, 6, 2],
    },
    {
      situation: `the only replica returns to its volume while ${fault} holds its update`,
      alsoFor: ["Recreate"],
      run: async (web) => {
        await web.deploy({ volume: "data" });
        await web.deploy(change);
        deleteReplica(web, firstServing(web));
        web.run();
        return web.servingImages();
      },
      expected: { "web:1": 1 },
    },
  ]),
  {
    situation: "a rollout with an unready replica grows from its working revision",
    run: async (web) => {
      await web.deploy({ replicas: 2 });
      await web.deploy(neverReady);
      return await scaleThrough(web, [3, 1]);
    },
    expected: [3, 1],
    differences: {
      StatefulSet: { expected: [1, 1], reason: "a pod waits until all lower ones are ready", doc },
    },
  },
  {
    situation: "a stop-first rollout shrinks by its broken replica, and then stops no other",
    run: async (web) => {
      await web.deploy({ replicas: 3, ...stopFirst(web) });
      await web.deploy(neverReady);
      const serving = await scaleThrough(web, [5, 2, 1, 3]);
      const waits = waitsOf(web);
      await web.deploy({ image: "web:2" });
      return { serving, waits, fixed: web.servingImages() };
    },
    expected: { serving: [4, 2, 1, 3], waits: ["revision_unready"], fixed: { "web:2": 3 } },
  },
  {
    situation: "a good update completes after a scale-down during its first start",
    options: { startMs: { min: 10_000, max: 10_000 } },
    run: async (web) => {
      await web.deploy({ replicas: 3, ...stopFirst(web) });
      await web.submit({ image: "web:2" });
      web.run(6_000);
      await web.deploy({ replicas: 2 });
      return web.servingImages();
    },
    expected: { "web:2": 2 },
  },
  {
    situation: "further bad updates and rollbacks to them take down nothing more",
    run: async (web) => {
      await web.deploy({ replicas: 3, ...stopFirst(web) });
      const fewest: number[] = [];
      for (const image of ["hangs:1", "hangs:2", "missing:1"])
        fewest.push(await web.deploy({ image }));
      rollBack(web);
      return [...fewest, web.run()];
    },
    expected: [2, 2, 2, 2],
  },
  {
    situation: "a replica never returns to an older revision than its data has seen",
    alsoFor: ["Recreate"],
    run: async (web) => {
      await web.deploy({ volume: "data" });
      await web.deploy(neverReady);
      await web.deploy({ image: "missing:1" });
      for (const task of web.cluster.running(web.key)) deleteReplica(web, task);
      web.run();
      const created = web.cluster.commands.flatMap(({ create }) => create);
      return created.filter(({ revision }) => revision === 1).length;
    },
    expected: 1,
  },
]);
