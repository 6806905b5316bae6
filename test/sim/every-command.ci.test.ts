import t from "tap";
import { SimCluster } from "../../sim/cluster/cluster.ts";
import { drawClusterSwarm } from "../../sim/cluster/swarm.ts";
import { formCluster } from "../../sim/cluster/world.ts";
import { assert, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { encodeState } from "../../src/model/state/fsm/snapshot.ts";
import { everyCommand } from "../model/state/every-command.ts";
import { perTier } from "../tier.ts";

/** Three nodes that take frequent snapshots, and whose states are compared at every index. */
function createComparingCluster(seed: number): SimCluster {
  const random = seededRandom(seed);
  const swarm = drawClusterSwarm(random);
  const snapshots = { ...swarm.timing.snapshots, everyEntries: 7, retainedEntries: 2 };
  const states = new Map<number, Buffer>();
  const ignore = () => undefined;
  const cluster: SimCluster = new SimCluster({
    swarm: { ...swarm, nodes: 3, timing: { ...swarm.timing, snapshots } },
    random,
    trace: ignore,
    onRequest: ignore,
    onResponse: ignore,
    onDaemon: ({ id }, { store }) =>
      store.state.subscribe(() => {
        const state = store.state.get();
        const bytes = Buffer.from(encodeState(state));
        if (!states.getOrInsert(state.index, bytes).equals(bytes))
          cluster.reportViolation(`${id} differs at index ${state.index}`);
        if (state.index > cluster.committed.index) cluster.committed = state;
      }),
  });
  return cluster;
}

for (let seed = 0; seed < perTier({ gate: 1, full: 3, long: 20 }); seed += 1) {
  t.test(
    `replicated state stays identical for every command kind despite power loss (seed ${seed})`,
    async (t) => {
      const cluster = createComparingCluster(seed);
      const { hosts } = cluster;
      const until = async (what: string, condition: () => boolean) =>
        assert((await cluster.until(120_000, condition)) !== undefined, what);
      const isCaughtUp = () =>
        cluster.leader !== undefined &&
        hosts.every(({ daemon }) => {
          const status = daemon?.raft.status.get();
          return status?.hasQuorum && status.appliedIndex >= cluster.committed.index;
        });
      await formCluster(cluster);
      for (const command of everyCommand(() => cluster.committed)) {
        await until("all nodes catch up", isCaughtUp);
        const [victim, { leader }] = [
          hosts[randomBelow(cluster.context.random, hosts.length)],
          cluster,
        ];
        assert(victim !== undefined && leader !== undefined, "the cluster has a leader");
        let isDone = false;
        const onOutcome = () => {
          isDone = true;
        };
        cluster.submit(leader, command, { onOutcome });
        await until(`${command.kind} completes`, () => isDone);
        victim.crash({ losesPower: true });
        await cluster.advanceTo(cluster.queue.now + 500);
        victim.start({ isFirst: false, seeds: hosts.map(({ id }) => id) });
        await cluster.advanceTo(cluster.queue.now + 5_000);
      }
      await until("all nodes catch up", isCaughtUp);
      t.strictSame(
        [
          cluster.committed.services.size,
          cluster.committed.nodes.size,
          cluster.committed.https?.hosts.size,
        ],
        [0, 3, 1],
      );
    },
  );
}
