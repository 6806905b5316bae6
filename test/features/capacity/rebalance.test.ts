import { ok } from "node:assert";
import t from "tap";
import { planMoves, toMoveCommand } from "../../../src/features/capacity/rebalance/plan-moves.ts";
import { nodeId, randomBelow, seededRandom, taskId } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { desiredReplicas } from "../../../src/model/state/index.ts";
import { listMoves } from "../../../src/model/state/scheduling/moves.ts";
import { listAwaitedTasks } from "../../../src/proxy/controller/awaited-tasks.ts";
import { serviceSpec, template } from "../../builders.ts";
import { FakeCluster, type FakeClusterOptions } from "../../scheduler/fake-cluster.ts";
import { freshSeed, perTier } from "../../tier.ts";

const inputOf = ({ state, observations, now }: FakeCluster) => ({ state, observations, now });
const movesOf = (cluster: FakeCluster) =>
  [...planMoves(inputOf(cluster))].flatMap(({ move }) => move ?? []);
const preview = (cluster: FakeCluster) =>
  movesOf(cluster).map(({ task, to }) => `${task.service}.${task.slot} to ${to}`);
const replicated = (replicas: number) => ({ kind: "replicated", replicas }) as const;

/** n1 has four replicas, and n2 has just joined. */
function lopsided(spec: Partial<ServiceSpec> = {}, options: FakeClusterOptions = {}): FakeCluster {
  const cluster = new FakeCluster(["n1"], options);
  cluster.put({ mode: replicated(4), ...spec });
  cluster.run(10_000);
  cluster.join("n2");
  return cluster;
}

function begin(cluster: FakeCluster, [move] = movesOf(cluster)): void {
  if (move)
    cluster.submit(toMoveCommand(inputOf(cluster), move, taskId(`m${cluster.state.index}`)));
}

t.test(
  "a move stops the old task only after the monitor period and the proxies' confirmation",
  async (t) => {
    const cluster = lopsided();
    begin(cluster);
    t.equal(listAwaitedTasks(cluster.state, cluster.observations).length, 1);
    cluster.run(5_000);
    cluster.setAwaiting("n1", ({ isMove }) => isMove === true);
    cluster.run(5_000);
    t.strictSame(cluster.perNode(), { n1: 4, n2: 1 });
    cluster.setAwaiting("n1", () => false);
    cluster.run(250);
    t.strictSame(cluster.perNode(), { n1: 3, n2: 1 });
  },
);

t.test("the state machine rejects a second move while one is in progress", async (t) => {
  const cluster = lopsided();
  const moves = movesOf(cluster);
  begin(cluster, moves);
  t.throws(() => begin(cluster, moves.slice(1)), /Another task is being moved/);
});

t.test("a dry run during a move lists what follows that move", async (t) => {
  const cluster = lopsided();
  const [, ...rest] = preview(cluster);
  begin(cluster);
  cluster.run(3_000);
  t.strictSame(cluster.perNode(), { n1: 4, n2: 1 });
  t.strictSame(preview(cluster), rest);
});

for (const behaviour of ["fails", "crashes", "hangs", "dies"] as const) {
  t.test(`a move whose new task ${behaviour} is cancelled, and the old task stays`, async (t) => {
    const cluster = lopsided(
      {},
      { behaviourOf: (_, task) => (task.isMove ? behaviour : "serves") },
    );
    const before = cluster.running();
    begin(cluster);
    cluster.run(20_000);
    cluster.run(700_000, undefined, 50_000);
    t.strictSame(cluster.running(), before);
  });
}

t.test("a move yields to a task that the leader has placed on its node meanwhile", async (t) => {
  const cluster = lopsided({ template: template({ reservations: { cpuMillis: 1_000 } }) });
  const moves = movesOf(cluster);
  cluster.put({
    name: "big",
    mode: replicated(1),
    template: template({ reservations: { cpuMillis: 4_000 } }),
  });
  cluster.plan();
  begin(cluster, moves);
  t.strictSame(
    cluster.propose().command?.stop.map(({ record }) => record?.cause),
    [{ code: "move_cancelled", problem: "full" }],
  );
});

const pinned: Record<string, Partial<ServiceSpec>> = {
  "the pack strategy": { placement: { constraints: [], strategy: "pack" } },
  "a constraint": {
    placement: { constraints: [{ key: "node.hostname", operator: "!=", value: "n2" }] },
  },
  "stop-first updates": { update: { ...serviceSpec().update, order: "stop-first" } },
  "a host path": {
    template: template({
      mounts: [{ kind: "bind", source: "/srv/a", target: "/a", readOnly: true }],
    }),
  },
};
for (const [name, spec] of Object.entries(pinned)) {
  t.test(`a rebalance does not move a service with ${name}`, async (t) => {
    const cluster = lopsided(spec);
    t.strictSame([cluster.serving().length, preview(cluster)], [4, []]);
  });
}

const obstacles: Record<string, (cluster: FakeCluster) => void> = {
  "during a rollout": (cluster) =>
    cluster.put({ mode: replicated(4), template: template({ image: "new" }) }),
  "to a cordoned node": (cluster) =>
    cluster.submit({ kind: "cordon_node", nodeId: nodeId("n2"), isCordoned: true }),
  "that has anonymous volumes": (cluster) => {
    for (const { id } of cluster.running()) cluster.setStatus(id, { holdsVolumes: true });
  },
};
for (const [name, arrange] of Object.entries(obstacles)) {
  t.test(`a rebalance moves nothing ${name}`, async (t) => {
    const cluster = lopsided();
    t.strictSame(preview(cluster), ["shop/web.4 to n2", "shop/web.3 to n2"]);
    arrange(cluster);
    t.strictSame(preview(cluster), []);
  });
}

function randomCluster(seed: number) {
  const random = seededRandom(seed);
  const below = (limit: number) => randomBelow(random, limit);
  const cluster = new FakeCluster(["n1", "n2"], { seed });
  for (const name of ["web", "a", "b", "c"]) {
    cluster.put({
      name,
      mode: replicated(1 + below(5)),
      template: template({ reservations: { cpuMillis: 100 * below(4) } }),
      placement: {
        constraints: [],
        ...(below(3) === 0 && { preferences: [{ spread: "node.labels.zone" }] }),
      },
    });
  }
  cluster.run(10_000);
  for (let i = below(3); i >= 0; i -= 1) cluster.join(`n${3 + i}`, { zone: `z${below(2)}` });
  return { cluster, below };
}

const first = freshSeed();
const seeds = Array.from(
  { length: perTier({ gate: 4, full: 25, long: 200 }) },
  (_, i) => first + i,
);

t.test(
  "through leader changes, a rebalance does what its dry run lists with all replicas serving",
  async (t) => {
    for (const seed of seeds) {
      const { cluster, below } = randomCluster(seed);
      const planned = preview(cluster);
      const made = planned.map(() => {
        const [next] = preview(cluster);
        begin(cluster);
        cluster.run(
          14_000,
          () => {
            if (below(10) === 0) cluster.changeLeader();
            for (const [key, service] of cluster.state.services)
              ok(
                cluster.serving(key).filter(({ desired }) => desired === "running").length >=
                  desiredReplicas(service),
                `seed ${seed}`,
              );
          },
          1_000,
        );
        return next;
      });
      t.strictSame([made.length > 0, made, preview(cluster)], [true, planned, []], `seed ${seed}`);
    }
  },
);

t.test(
  "a move that meets failures, drains, scaling or updates leaves one task in each slot",
  async (t) => {
    for (const seed of seeds) {
      const { cluster, below } = randomCluster(seed);
      begin(cluster);
      const [move] = listMoves(cluster.state);
      ok(move);
      const { service } = move.original;
      cluster.join("spare");
      for (let round = 0; round < 3; round += 1) {
        const task = below(2) === 0 ? move.original : move.successor;
        const faults = [
          () => cluster.fail(task.id),
          () => cluster.drain(task.nodeId),
          () => cluster.setMember(task.nodeId, "failed"),
          () =>
            cluster.submit({
              kind: "scale_service",
              service,
              replicas: below(6),
              nowMs: cluster.now,
            }),
          () =>
            cluster.put({
              ...cluster.state.services.get(service)?.spec,
              template: template({ image: `v${round}` }),
            }),
        ];
        cluster.run(below(4_000));
        faults[below(faults.length)]?.();
      }
      cluster.run(90_000, undefined, 1_000);
      const latest = cluster.state.services.get(service);
      const count = latest && desiredReplicas(latest);
      t.strictSame(
        [cluster.running(service).length, cluster.serving(service).length],
        [count, count],
        `seed ${seed}`,
      );
    }
  },
);
