import t from "tap";
import { SimCluster } from "../../sim/cluster/cluster.ts";
import { drawClusterSwarm } from "../../sim/cluster/swarm.ts";
import { deploy, formCluster } from "../../sim/cluster/world.ts";
import { seededRandom } from "../../src/lib/index.ts";
import { serviceSpec, template } from "../builders.ts";
import { notLong } from "../tier.ts";

const skip = notLong ?? false;

t.test("100 daemons converge on 2,000 running tasks within 30 s", { skip }, async (t) => {
  const random = seededRandom(1);
  const swarm = { ...drawClusterSwarm(random), nodes: 100 };
  const ignore = () => undefined;
  const cluster: SimCluster = new SimCluster({
    swarm,
    random,
    trace: ignore,
    onDaemon: (_, { store: { state } }) => {
      state.subscribe(() => {
        if (state.get().index > cluster.committed.index) cluster.committed = state.get();
      });
    },
    onRequest: ignore,
    onResponse: ignore,
  });
  await formCluster(cluster);
  const environment = {
    BEHAVIOUR: JSON.stringify({ warmMs: 0, endsAfterMs: 0, failRate: 0, stopMs: 0 }),
  };
  const mode = { kind: "replicated", replicas: 2_000 } as const;
  const tookMs = await deploy(cluster, [
    serviceSpec({ mode, template: template({ environment }) }),
  ]);
  t.ok(tookMs < 30_000, `${tookMs} ms`);
  t.equal(cluster.committed.tasks.size, 2_000);
  t.equal(cluster.hosts.flatMap(({ engine }) => engine.memory.containers).length, 2_000);
});
