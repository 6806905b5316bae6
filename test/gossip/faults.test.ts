import t from "tap";
import { failedWithinMs as failedWithin } from "../../sim/gossip/checker.ts";
import { gossipTimings } from "../../src/gossip/index.ts";
import type { NodeId } from "../../src/lib/index.ts";
import { failedWithinMs, GossipWorld, timing } from "./gossip-world.ts";

/** Tests membership under faults. Seeds are fixed, so failures are reproducible. */

const text = (bytes: Uint8Array | undefined) => Buffer.from(bytes ?? []).toString();

function requireNode(node: NodeId | undefined): NodeId {
  if (node === undefined) throw new Error("the world has too few nodes");
  return node;
}

function isEverywhere(world: GossipWorld, owner: NodeId, body: string): boolean {
  return world.ids.every(
    (observer) => text(world.gossip(observer).records.get().get(owner)?.body) === body,
  );
}

for (const preset of ["lan", "local"] as const) {
  t.test(`all nodes detect a crash within the bound of the ${preset} preset`, async (t) => {
    const presetTiming = gossipTimings[preset];
    for (const seed of [1, 2, 3]) {
      const world = new GossipWorld(5, seed, presetTiming);
      await world.startAll();
      await world.until(5_000, () => world.isConverged());
      world.crash(requireNode(world.ids[seed]));
      const tookMs = await world.until(failedWithin({ timing: presetTiming }), () =>
        world.isConverged(),
      );
      t.not(tookMs, undefined, `seed ${seed}: after ${tookMs} ms`);
      t.ok((tookMs ?? 0) >= presetTiming.suspicionGoneMs, "the member had time to refute");
    }
  });
}

t.test("simultaneous crashes and the restarts are all detected in time", async (t) => {
  const world = new GossipWorld(10, 41);
  await world.startAll();
  await world.until(5_000, () => world.isConverged());
  const falsePositives = world.watchFalsePositives();
  const victims = world.ids.slice(2, 6);
  for (const victim of victims) world.crash(victim);
  // Helpers may be dead too, so allow one more round for each.
  const limitMs = failedWithinMs + 3 * timing.indirectTimeoutMs;
  t.not(await world.until(limitMs, () => world.isConverged()), undefined);
  t.strictSame(falsePositives, []);
  for (const victim of victims) await world.start(victim);
  t.not(await world.until(5_000, () => world.isConverged()), undefined);
});

t.test("both sides of a healed partition converge, including new records", async (t) => {
  for (const seed of [51, 52]) {
    const world = new GossipWorld(10, seed);
    await world.startAll();
    await world.until(5_000, () => world.isConverged());
    const [small, large] = [world.ids.slice(0, 3), world.ids.slice(3)];
    const [left, right] = [requireNode(small[0]), requireNode(large[0])];
    world.partition(small, large);
    const isSplit = () =>
      small.every((observer) =>
        large.every((subject) => world.view(subject, observer) === "failed"),
      ) &&
      large.every((observer) =>
        small.every((subject) => world.view(subject, observer) === "failed"),
      );
    t.not(await world.until(3 * failedWithinMs, isSplit), undefined, `seed ${seed}: marked failed`);
    world.gossip(left).publish(Buffer.from("left"));
    world.gossip(right).publish(Buffer.from("right"));
    await world.clock.advance(1_000);
    world.heal(small, large);
    const isConverged = () =>
      world.isConverged() &&
      isEverywhere(world, left, "left") &&
      isEverywhere(world, right, "right");
    t.not(await world.until(5_000, isConverged), undefined, `seed ${seed}: converged`);
  }
});

t.test("a lost ack does not cause isolation while other traffic arrives", async (t) => {
  for (const seed of [61, 62]) {
    const world = new GossipWorld(3, seed);
    await world.startAll();
    await world.until(5_000, () => world.isConverged());
    const [first, second, dead] = [
      requireNode(world.ids[0]),
      requireNode(world.ids[1]),
      requireNode(world.ids[2]),
    ];
    world.crash(dead);
    await world.until(failedWithinMs, () => world.isConverged());
    world.faults = { lossRate: 0.02, duplicateRate: 0 };
    let suspicions = 0;
    for (const [observer, subject] of [
      [first, second],
      [second, first],
    ] as const) {
      world.gossip(observer).members.subscribe(() => {
        if (world.view(subject, observer) === "suspect") suspicions += 1;
      });
    }
    const before = world.sent;
    await world.clock.advance(120_000);
    t.ok(suspicions <= 4, `seed ${seed}: ${suspicions} times in two minutes`);
    const perNodeSecond = (world.sent - before) / 2 / 120;
    t.ok(
      perNodeSecond < 6,
      `${perNodeSecond.toFixed(1)} messages per second and node with a dead member`,
    );
  }
});

t.test("a wall clock jump neither shortens nor extends a suspicion", async (t) => {
  const hourMs = 3_600_000;
  const world = new GossipWorld(4, 71);
  await world.startAll();
  await world.until(5_000, () => world.isConverged());
  const [first, victim] = [requireNode(world.ids[0]), requireNode(world.ids[1])];
  const others = world.ids.filter((id) => id !== victim);
  const falsePositives = world.watchFalsePositives();
  world.partition([victim], others);
  const isSuspected = () => world.view(victim, first) === "suspect";
  t.not(await world.until(5_000, isSuspected), undefined);
  world.wallClockErrorMs = hourMs;
  await world.clock.advance(1_000);
  t.equal(world.view(victim, first), "suspect", "still suspect after the clock jumped an hour");
  world.heal([victim], others);
  t.not(await world.until(5_000, () => world.isConverged()), undefined);
  t.strictSame(falsePositives, []);

  const sinceMs = () => world.gossip(first).members.get().get(victim)?.sinceMs;
  const before = sinceMs();
  t.ok(
    Math.abs((before ?? 0) - world.clock.now() - hourMs) < 10_000,
    "sinceMs uses the wall clock",
  );
  world.wallClockErrorMs = 0;
  await world.clock.advance(2_000);
  t.equal(sinceMs(), before, "sinceMs does not change afterwards");

  world.crash(victim);
  t.not(await world.until(5_000, isSuspected), undefined);
  world.wallClockErrorMs = -hourMs;
  t.not(await world.until(failedWithinMs, () => world.isConverged()), undefined);
});

t.test("a member that lost its disk becomes alive again and its records propagate", async (t) => {
  const world = new GossipWorld(4, 81);
  await world.startAll();
  await world.until(5_000, () => world.isConverged());
  const victim = requireNode(world.ids[1]);
  for (let restart = 0; restart < 3; restart += 1) {
    world.crash(victim);
    await world.until(failedWithinMs, () => world.isConverged());
    await world.start(victim);
    world.gossip(victim).publish(Buffer.from("before"));
    await world.until(5_000, () => world.isConverged());
  }
  world.crash(victim);
  world.loseDisk(victim);
  await world.clock.advance(failedWithinMs);
  const again = await world.start(victim);
  again.publish(Buffer.from("after"));
  const isBack = () => world.isConverged() && isEverywhere(world, victim, "after");
  t.not(await world.until(5_000, isBack), undefined);
});

t.test("a graceful leave is not a failure and does not prevent a return", async (t) => {
  const world = new GossipWorld(5, 91);
  await world.startAll();
  await world.until(5_000, () => world.isConverged());
  const leaver = requireNode(world.ids[4]);
  const others = world.ids.slice(0, 4);
  await world.gossip(leaver).leave();
  await world.clock.advance(200);
  world.crash(leaver);
  const hasLeft = () => others.every((observer) => world.view(leaver, observer) === "left");
  t.ok(hasLeft(), "detected immediately");
  await world.clock.advance(2 * failedWithinMs);
  t.ok(hasLeft(), "never becomes failed");
  await world.start(leaver);
  t.not(await world.until(3_000, () => world.isConverged()), undefined);
});

t.test("an isolated node drops its possibly dead connections", async (t) => {
  const world = new GossipWorld(4, 81);
  await world.startAll();
  await world.until(5_000, () => world.isConverged());
  const [alone, ...others] = world.ids;
  const node = requireNode(alone);
  // Total packet loss leaves the connections half-open.
  world.faults = { lossRate: 1, duplicateRate: 0 };
  const linked = () => world.networkOf(node).connected.get().size;
  t.equal(linked(), others.length);
  t.not(await world.until(10_000, () => linked() === 0), undefined);
  world.faults = { lossRate: 0, duplicateRate: 0 };
  t.not(await world.until(10_000, () => world.isConverged()), undefined);
});
