import t from "tap";
import { encodeGossip } from "../../src/gossip/message.ts";
import { nodeId } from "../../src/lib/index.ts";
import { freshSeed } from "../tier.ts";
import { failedWithinMs, GossipWorld, timing } from "./gossip-world.ts";

/** Gossip of 3, 10 and 30 nodes under faults, in virtual time. The full suite adds a fresh seed. */

const text = (bytes: Uint8Array | undefined) => Buffer.from(bytes ?? []).toString();
const fresh = freshSeed();

for (const [count, seeds] of [
  [3, [1, 2, fresh]],
  [10, [1, fresh]],
  [30, [fresh]],
] as const) {
  for (const seed of seeds) {
    t.test(
      `${count} nodes, seed ${seed}: a crash is detected in time, and a restart promptly`,
      async (t) => {
        const world = new GossipWorld(count, seed);
        await world.startAll();
        const [first, victim] = world.ids;
        if (first === undefined || victim === undefined)
          throw new Error("the world has too few nodes");
        t.not(
          await world.until(5_000, () => world.isConverged()),
          undefined,
          "converged after startup",
        );

        world.gossip(victim).publish(Buffer.from("one"));
        const isEverywhere = (body: string) =>
          world.ids.every(
            (observer) => text(world.gossip(observer).records.get().get(victim)?.body) === body,
          );
        t.not(
          await world.until(1_000, () => isEverywhere("one")),
          undefined,
          "a record reaches all",
        );

        world.crash(victim);
        const tookMs = await world.until(failedWithinMs, () => world.isConverged());
        t.not(tookMs, undefined, `marked failed everywhere within ${failedWithinMs} ms`);
        t.ok((tookMs ?? 0) >= timing.silenceMs, "not before silenceMs");

        const again = await world.start(victim);
        again.publish(Buffer.from("two"));
        t.not(
          await world.until(3_000, () => world.isConverged()),
          undefined,
          "alive after the restart",
        );
        t.not(
          await world.until(1_000, () => isEverywhere("two")),
          undefined,
          "its new record wins",
        );
      },
    );
  }
}

t.test("message loss and duplication cause no false positives", async (t) => {
  const world = new GossipWorld(10, fresh);
  await world.startAll();
  await world.until(5_000, () => world.isConverged());
  world.faults = { lossRate: 0.05, duplicateRate: 0.05 };
  const falsePositives = world.watchFalsePositives();
  const before = world.sent;
  await world.clock.advance(60_000);
  t.strictSame(falsePositives, []);
  const perNodeSecond = (world.sent - before) / world.ids.length / 60;
  t.ok(perNodeSecond < 20, `${perNodeSecond.toFixed(1)} messages per second and node`);
  t.ok(world.largestBytes < 16 * 1024, "all messages are small");

  world.gossip(world.ids[0] ?? nodeId("")).publish(Buffer.from("news"));
  const [owner] = world.ids;
  const isEverywhere = () =>
    world.ids.every(
      (observer) =>
        text(
          world
            .gossip(observer)
            .records.get()
            .get(owner ?? observer)?.body,
        ) === "news",
    );
  t.not(
    await world.until(2 * timing.syncIntervalMs * world.ids.length, isEverywhere),
    undefined,
    "anti-entropy repairs lost records",
  );
});

t.test("the halves of a partition mark each other failed and converge after healing", async (t) => {
  const world = new GossipWorld(10, fresh);
  await world.startAll();
  await world.until(5_000, () => world.isConverged());
  const [left, right] = [world.ids.slice(0, 5), world.ids.slice(5)];
  world.partition(left, right);
  const isSplit = () =>
    left.every((observer) =>
      right.every((subject) => world.view(subject, observer) === "failed"),
    ) &&
    right.every((observer) => left.every((subject) => world.view(subject, observer) === "failed"));
  // If all helpers are on the other side, the partition first looks like isolation.
  t.not(await world.until(3 * failedWithinMs, isSplit), undefined, "marked failed");
  t.ok(
    left.every((observer) => left.every((subject) => world.view(subject, observer) === "alive")),
  );
  world.heal(left, right);
  t.not(await world.until(5_000, () => world.isConverged()), undefined, "converged");
});

t.test("a partitioned node detects its isolation and marks no member failed", async (t) => {
  const world = new GossipWorld(5, fresh);
  await world.startAll();
  await world.until(5_000, () => world.isConverged());
  const [isolated, ...others] = world.ids;
  if (isolated === undefined) throw new Error("the world has no nodes");
  world.partition([isolated], others);
  const isIsolated = () => others.every((subject) => world.view(subject, isolated) === "suspect");
  t.not(await world.until(5_000, isIsolated), undefined, "it shows its peers as suspect");
  t.not(
    await world.until(failedWithinMs, () =>
      others.every((observer) => world.view(isolated, observer) === "failed"),
    ),
    undefined,
  );
  t.ok(isIsolated(), "still only suspect");
  const falsePositives = world.watchFalsePositives();
  world.heal([isolated], others);
  t.not(await world.until(5_000, () => world.isConverged()), undefined, "back");
  const aboutOthers = falsePositives.filter((each) => !each.endsWith(isolated));
  t.strictSame(aboutOthers, [], "its return gets no other member marked failed");
});

t.test("invalid messages from a member change no state and crash no node", async (t) => {
  const world = new GossipWorld(3, 5);
  await world.startAll();
  await world.until(5_000, () => world.isConverged());
  const [a, b, c] = world.ids;
  if (a === undefined || b === undefined || c === undefined)
    throw new Error("the world needs three nodes");
  world.gossip(b).publish(Buffer.from("mine"));
  await world.clock.advance(500);
  const signature = new Uint8Array(64);
  const bad: readonly Uint8Array[] = [
    Uint8Array.of(0xc1),
    encodeGossip({
      kind: "record",
      record: { owner: b, epoch: 99, version: 99, body: Buffer.from("forged"), signature },
    }),
    encodeGossip({
      kind: "claims",
      claims: [{ nodeId: nodeId("outsider"), status: "alive", incarnation: 1 }],
    }),
    encodeGossip({ kind: "claims", claims: [{ nodeId: b, status: "failed", incarnation: -1 }] }),
    encodeGossip({
      kind: "claims",
      claims: [{ nodeId: b, status: "failed", incarnation: Number.NaN }],
    }),
  ];
  for (const body of bad) {
    await world.networkOf(c).publish("skein/members/1", body);
    await world.networkOf(c).publish("skein/state/1", body);
  }
  await world.clock.advance(1_000);
  t.equal(
    text(world.gossip(a).records.get().get(b)?.body),
    "mine",
    "the forged record is rejected",
  );
  t.equal(world.view(nodeId("outsider"), a), undefined);
  t.ok(world.isConverged());
  const { signal } = new AbortController();
  const request = world.networkOf(c).request(a, "/skein/ping/1", Uint8Array.of(0xc1), { signal });
  const refused = t.rejects(request);
  await world.clock.advance(1_000);
  await refused;
});
