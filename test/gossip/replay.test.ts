import t from "tap";
import { type NodeId, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { failedWithinMs, GossipWorld } from "./gossip-world.ts";

/**
 * Gossipsub's duplicate cache expires after two minutes. A message replayed after that is delivered
 * again, with a valid signature.
 */
const forgottenAfterMs = 130_000;
const topics = ["skein/members/1", "skein/state/1"];

type CapturedMessage = { readonly topic: string; readonly from: NodeId; readonly body: Uint8Array };

t.test("replayed old messages change nothing", async (t) => {
  for (const seed of [1, 2, 3]) {
    const world = new GossipWorld(4, seed);
    const [observer, subject] = world.ids;
    if (observer === undefined || subject === undefined)
      throw new Error("the world needs four nodes");
    await world.startAll();
    const captured: CapturedMessage[] = [];
    for (const topic of topics) {
      world
        .networkOf(observer)
        .subscribe(topic, (from, body) => captured.push({ topic, from, body }));
    }
    await world.until(5_000, () => world.isConverged());
    for (const text of ["one", "two"]) {
      world.gossip(subject).publish(Buffer.from(text));
      await world.clock.advance(1_000);
      world.crash(subject);
      t.not(await world.until(failedWithinMs, () => world.isConverged()), undefined);
      await world.start(subject);
      t.not(await world.until(10_000, () => world.isConverged()), undefined);
    }
    world.gossip(subject).publish(Buffer.from("three"));
    await world.clock.advance(forgottenAfterMs);
    t.ok(
      captured.some(({ from }) => from === subject),
      "the capture includes the subject's own messages",
    );
    const replayable = [...captured];
    t.ok(replayable.length > 10, `${replayable.length} messages`);

    const random = seededRandom(seed);
    for (let round = 0; round < Math.min(2 * replayable.length, 200); round += 1) {
      const message = replayable[randomBelow(random, replayable.length)];
      if (message === undefined) continue;
      await world.networkOf(message.from).publish(message.topic, message.body);
      await world.clock.advance(20);
      for (const node of world.ids) {
        const { body } = world.gossip(node).records.get().get(subject) ?? {};
        if (Buffer.from(body ?? []).toString() !== "three")
          t.fail(`${node} accepted an old record`);
        const status = world.gossip(node).members.get().get(subject)?.status;
        if (status !== "alive") t.fail(`${node} sees the subject as ${status}`);
      }
    }
    t.ok(world.isConverged());
  }
});
