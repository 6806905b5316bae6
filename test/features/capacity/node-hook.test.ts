import { ok } from "node:assert";
import t from "tap";
import { nodeId, randomBelow, seededRandom } from "../../../src/lib/index.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { schedulabilityCommands } from "../../../src/model/state/scheduling/schedulability.ts";
import { clusterNode, serviceSpec, template } from "../../builders.ts";
import { freshSeed, perTier } from "../../tier.ts";
import { HookWorld, large } from "./world.ts";

const original = ["n1", "n2", "n3"];
const x1 = nodeId("x1");
const mounts = [{ kind: "volume", source: "shop_data", target: "/data", readOnly: false } as const];
const eventsOf = ({ messages }: HookWorld) => messages.map(({ event }) => event);
const on = (value: string): ServiceSpec["placement"] => ({
  constraints: [{ key: "node.hostname", operator: "==", value }],
});

/** The hook has added x1, whose one task now fits elsewhere. */
async function withSpareNode(): Promise<HookWorld> {
  const world = new HookWorld();
  world.deploy(3, { name: "batch" });
  world.deploy(1);
  await world.run(45);
  ok(world.cluster.perNode()["x1"]);
  world.deploy(0, { name: "batch" });
  return world;
}

function joinByHand({ cluster }: HookWorld): void {
  const token = {
    id: "own",
    role: "node",
    secretHash: "",
    createdAtMs: 0,
    expiresAtMs: 1,
  } as const;
  cluster.submit({ kind: "put_token", token });
  cluster.submit({ kind: "admit_node", node: clusterNode("x1"), tokenId: token.id, nowMs: 0 });
  cluster.setMember("x1", "alive");
}

function writeVolumeOnSpare({ cluster }: HookWorld): void {
  const location = { slot: 1, nodeId: x1, nodeName: "x1", users: [], hasData: true };
  const storage = new Map([["old_data", { kind: "volume", locations: [location] } as const]]);
  cluster.state = { ...cluster.state, storage };
}

t.test(
  "the node hook gets the shortage after the delay, and adds nodes up to its limit",
  async (t) => {
    await using world = new HookWorld();
    world.deploy(6);
    await world.run(8);
    t.strictSame(world.messages, []);
    await world.run(200);
    t.strictSame(
      world.messages.map((each) => "shortage" in each && each.shortage),
      [3, 2].map((tasks) => ({
        tasks,
        cpuMillis: tasks * 3_000,
        memoryBytes: 0,
        largest: { cpuMillis: 3_000, memoryBytes: 0 },
        services: ["shop/web"],
      })),
    );
    const { index, tokens } = world.cluster.state;
    t.strictSame([world.cluster.serving().length, tokens.size], [5, 0]);
    await world.run(100);
    t.equal(world.cluster.state.index, index, "a steady cluster commits nothing");
  },
);

const demands: Record<string, readonly [boolean, (world: HookWorld) => unknown]> = {
  "a limit of replicas per node": [
    true,
    (world) =>
      world.deploy(4, {
        template: template(),
        placement: { constraints: [], maxReplicasPerNode: 1 },
      }),
  ],
  "a replica whose volume does not exist yet": [
    true,
    (world) => {
      const own = mounts.map((mount) => ({ ...mount, source: "data-{{.Task.Slot}}" }));
      world.deploy(4, { template: { ...large, mounts: own } });
    },
  ],
  "a replica that shares its volume with those on a full node": [
    false,
    (world) => world.deploy(2, { template: { ...large, mounts } }),
  ],
  "a constraint that names a full node": [
    false,
    (world) => world.deploy(2, { placement: on("n1") }),
  ],
  "a global task that does not fit": [
    false,
    (world) => {
      world.deploy(3, { name: "batch" });
      world.deploy(1, { mode: { kind: "global" } });
    },
  ],
  "a volume on a lost node": [
    false,
    async (world) => {
      world.deploy(3, { template: { ...large, mounts } });
      await world.run(8);
      world.cluster.setMember("n3", "failed");
    },
  ],
};
for (const [name, [isRequested, arrange]] of Object.entries(demands)) {
  t.test(`the node hook is ${isRequested ? "" : "not "}called for ${name}`, async (t) => {
    await using world = new HookWorld();
    await arrange(world);
    await world.run(25);
    t.strictSame(
      [world.cluster.lastPlan.explanations.size, world.booted],
      [1, Number(isRequested)],
    );
  });
}

t.test("hosts that never join are cancelled, with pauses that a new leader keeps", async (t) => {
  await using world = new HookWorld({ joinTimeoutMs: 10_000 });
  world.deploy(4);
  await world.run(120);
  world.crashLeader();
  await world.run(180);
  t.strictSame([world.booted, world.hosts.size, world.cluster.state.tokens.size], [2, 0, 0]);
  t.match(world.status.backoff, { failures: 2, cause: "not_joined" });
  world.setHook();
  await world.run(30);
  t.strictSame([world.cluster.serving().length, world.status], [4, {}], "setting the hook retries");
});

t.test("a node that takes no waiting task is released, and the next request waits", async (t) => {
  await using world = new HookWorld();
  world.deploy(1, { template: template({ reservations: { cpuMillis: 64_000 } }) });
  await world.run(140);
  t.strictSame(eventsOf(world), ["node-needed", "node-idle"]);
  t.match(world.status.backoff, { cause: "not_used" });
  world.deploy(0);
  await world.run(70);
  t.equal(world.status.backoff, undefined);
});

t.test(
  "a failing hook is retried with backoff, and its error is stored without the token",
  async (t) => {
    await using world = new HookWorld();
    world.bootMs = Infinity;
    world.intercept = (step) => {
      const token = world.hosts.values().next().value?.token;
      if (step === "after node-needed") throw new Error(`${token?.slice(7)} in x${token}x`);
    };
    world.deploy(4);
    await world.run(100);
    t.strictSame(
      [world.messages.length, world.booted, world.status.requestError],
      [4, 1, "[token] in [token]"],
    );
  },
);

t.test(
  "an added node whose task fits elsewhere is released, also after a rejoin, and no other is",
  async (t) => {
    await using world = await withSpareNode();
    world.cluster.join("n4");
    world.cluster.submit({ kind: "admit_node", node: clusterNode("x1"), nowMs: 0 });
    await world.run(100, () => ok(world.cluster.serving().length > 0));
    t.strictSame(
      [world.nodes, eventsOf(world)],
      [
        [...original, "n4"],
        ["node-needed", "node-idle"],
      ],
    );
  },
);

const keepers: Record<string, (world: HookWorld) => unknown> = {
  "it has a volume that no service uses": writeVolumeOnSpare,
  "its disk has unrecorded data": (world) => world.unrecordedData.add("x1"),
  "it is cordoned": ({ cluster }) =>
    cluster.submit({ kind: "cordon_node", nodeId: x1, isCordoned: true }),
  "it is down": ({ cluster }) => cluster.setMember("x1", "failed"),
  "a voter is down": ({ cluster }) => cluster.setMember("n3", "failed"),
  "its capacity is needed again": (world) => world.deploy(4),
};
for (const [name, arrange] of Object.entries(keepers)) {
  t.test(`an added node stays if ${name}, even if that happens during the drain`, async (t) => {
    await using early = await withSpareNode();
    arrange(early);
    await early.run(60);
    t.strictSame(early.events, ["NodeRequested"]);
    await using late = await withSpareNode();
    late.intercept = (step) => step === "after set_eligibility" && arrange(late);
    await late.run(90);
    t.strictSame(late.events, ["NodeRequested", "NodeIdle", "NodeKept"]);
    t.equal(late.cluster.state.nodes.get(x1)?.eligibility, "active");
  });
}

for (const moment of ["before set_eligibility", "after set_eligibility", "before evacuation"]) {
  t.test(`an operator's drain ${moment} is neither undone nor ends in a removal`, async (t) => {
    for (const hasData of [false, true]) {
      await using world = await withSpareNode();
      world.intercept = (step) => {
        const node = world.cluster.state.nodes.get(x1);
        if (step !== moment || !node) return;
        for (const command of schedulabilityCommands(node, "drain")) world.cluster.submit(command);
        if (hasData) world.unrecordedData.add("x1");
      };
      await world.run(90);
      t.strictSame([world.cluster.state.nodes.get(x1)?.eligibility, world.status], ["drain", {}]);
    }
  });
}

t.test("a job that is placed just before the drain keeps running", async (t) => {
  await using world = await withSpareNode();
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 1 } as const;
  world.intercept = (step) => {
    if (step !== "before set_eligibility") return;
    world.cluster.put({ name: "job", mode, placement: on("x1") });
    world.cluster.plan();
  };
  await world.run(60);
  const jobs = [...world.cluster.state.tasks.values()].filter(({ run }) => run !== undefined);
  t.strictSame(
    [jobs.map(({ desired }) => desired), world.events],
    [["running"], ["NodeRequested"]],
  );
});

t.test("a host that has joined with another token is not reported as expired", async (t) => {
  await using world = new HookWorld();
  world.bootMs = Infinity;
  world.deploy(4);
  await world.run(30);
  joinByHand(world);
  await world.run(150);
  t.strictSame([eventsOf(world), world.status.request], [["node-needed"], undefined]);
});

t.test("a released host that joins again is no longer reported as idle", async (t) => {
  await using world = await withSpareNode();
  world.intercept = (step) => ok(step !== "before node-idle");
  await world.run(70);
  t.equal(world.status.released?.length, 1);
  joinByHand(world);
  world.intercept = () => undefined;
  await world.run(100);
  t.strictSame([eventsOf(world), world.status], [["node-needed"], { released: [] }]);
});

t.test("a slow hook creates no host after its request has expired", async (t) => {
  await using world = new HookWorld({ joinTimeoutMs: 10_000 });
  world.createMs = 30_000;
  world.deploy(4);
  await world.run(60);
  t.strictSame(eventsOf(world), ["request-expired"]);
});

t.test("a restored cluster calls the hook only once its backups are resumed", async (t) => {
  await using world = new HookWorld();
  const from = { cluster: "old", id: "0a1b2c3d", untilMs: 1 };
  const spec = { repository: "/mnt", secret: "key", cron: "@daily", timezone: "UTC", keepMs: 1 };
  world.cluster.submit({ kind: "update_cluster_backup", change: { kind: "restore", from, spec } });
  world.deploy(4);
  await world.run(30);
  t.equal(world.booted, 0);
  world.cluster.submit({ kind: "update_cluster_backup", change: { kind: "resume" } });
  await world.run(30);
  t.equal(world.booted, 1);
});

t.test("a node stays if its task must stop before the next one starts", async (t) => {
  await using world = await withSpareNode();
  world.deploy(1, { update: { ...serviceSpec().update, order: "stop-first" } });
  await world.run(60);
  t.strictSame(world.events, ["NodeRequested"]);
});

t.test("data that is committed just before the removal keeps the node", async (t) => {
  await using world = await withSpareNode();
  world.intercept = (step) => step === "before remove_node" && writeVolumeOnSpare(world);
  await world.run(90);
  t.strictSame([world.events.at(-1), world.hosts.size], ["NodeKept", 1]);
});

t.test("a node whose images cannot be copied stays, and is not drained again soon", async (t) => {
  await using world = await withSpareNode();
  world.intercept = (step) => ok(step !== "before evacuation");
  await world.run(1_200);
  t.strictSame(world.events, ["NodeRequested", "NodeIdle", "NodeKept"]);
});

t.test(
  "an idle leader waits for other voters, hands over, and is reported once it has no vote",
  async (t) => {
    await using world = await withSpareNode();
    world.leader = x1;
    world.voters = [x1];
    world.crashLeader();
    await world.run(70);
    t.strictSame([world.leader, world.status.draining?.nodeId], [x1, x1]);
    world.voters = ["n1", "n2", "x1"].map(nodeId);
    await world.run(10);
    t.strictSame([world.leader, world.nodes, world.hosts.size], ["n1", original, 1]);
    world.voters = original.map(nodeId);
    await world.run(5);
    t.equal(world.hosts.size, 0);
  },
);

t.test(
  "with leader crashes and errors around any step, no host is booted in vain or left behind",
  async (t) => {
    const first = freshSeed();
    for (let seed = first; seed < first + perTier({ gate: 2, full: 25, long: 200 }); seed += 1) {
      const random = seededRandom(seed);
      await using world = new HookWorld({ maxNodes: 5, joinTimeoutMs: 3_600_000 });
      world.bootMs = randomBelow(random, 60_000);
      let faults = 0;
      world.intercept = () => {
        if (faults === 0 || random.next() > 0.2) return;
        faults -= 1;
        if (random.next() < 0.3) throw new Error("timed out");
        world.crashLeader();
      };
      const settle = async (isDone: () => boolean, check?: () => void) => {
        faults = 8;
        for (let round = 0; round < 300 && !isDone(); round += 1) await world.run(10, check);
      };
      const replicas = 1 + randomBelow(random, 3);
      const isServed = () => world.cluster.serving().length >= replicas;
      world.deploy(3, { name: "batch" });
      world.deploy(replicas);
      await settle(isServed);
      world.deploy(0, { name: "batch" });
      await settle(
        () => world.hosts.size === 0,
        () => ok(isServed(), `seed ${seed} lost a replica`),
      );
      t.strictSame(
        [world.booted, world.hosts.size, world.nodes],
        [replicas, 0, original],
        `seed ${seed}`,
      );
    }
  },
);
