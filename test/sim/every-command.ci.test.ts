import t from "tap";
import { SimCluster } from "../../sim/ring/ring.ts";
import { drawClusterSwarm } from "../../sim/ring/swarm.ts";
import { formCluster } from "../../sim/ring/world.ts";
import { assert, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { encodeState } from "../../src/model/state/fsm/snapshot.ts";
import { everyCommand } from "../model/state/every-command.ts";
import { perTier } from "../tier.ts";

/** Three nodes that take frequent snapshots, and whose states are compared at every index. */
function comparingRing(seed: number): SimCluster {
  const random = seededRandom(seed);
  const swarm = drawClusterSwarm(random);
  const snapshots = { ...swarm.timing.snapshots, everyEntries: 7, retainedEntries: 2 };
  const states = new Map<number, Buffer>();
  const ignore = () => undefined;
  const ring: SimCluster = new SimCluster({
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
          ring.reportViolation(`${id} differs at index ${state.index}`);
        if (state.index > ring.committed.index) ring.committed = state;
      }),
  });
  return ring;
}

for (let seed = 0; seed < perTier({ gate: 1, full: 3, long: 20 }); seed += 1) {
  t.test(
    `replicated state stays identical for every command kind despite power loss (seed ${seed})`,
    async (t) => {
      const ring = comparingRing(seed);
      const { hosts } = ring;
      const until = async (what: string, condition: () => boolean) =>
        assert((await ring.until(120_000, condition)) !== undefined, what);
      const isLevel = () =>
        ring.leader !== undefined &&
        hosts.every(({ daemon }) => {
          const status = daemon?.raft.status.get();
          return status?.hasQuorum && status.appliedIndex >= ring.committed.index;
        });
      await formCluster(ring);
      for (const command of everyCommand(() => ring.committed)) {
        await until("all nodes catch up", isLevel);
        const [victim, { leader }] = [hosts[randomBelow(ring.context.random, hosts.length)], ring];
        assert(victim !== undefined && leader !== undefined, "the cluster has a leader");
        let isAnswered = false;
        const onOutcome = () => {
          isAnswered = true;
        };
        ring.submit(leader, command, { onOutcome });
        await until(`${command.kind} completes`, () => isAnswered);
        victim.crash({ losesPower: true });
        await ring.advanceTo(ring.queue.now + 500);
        victim.start({ isFirst: false, seeds: hosts.map(({ id }) => id) });
        await ring.advanceTo(ring.queue.now + 5_000);
      }
      await until("all nodes catch up", isLevel);
      t.strictSame(
        [ring.committed.services.size, ring.committed.nodes.size, ring.committed.https?.hosts.size],
        [0, 3, 1],
      );
    },
  );
}
