import t from "tap";
import { maxRecordBytes } from "../../src/gossip/message.ts";
import { GossipWorld } from "./gossip-world.ts";

/** Tests gossip with large records. */

t.test("records of every size up to the limit reach all nodes", async (t) => {
  const world = new GossipWorld(12, 1);
  await world.startAll();
  await world.until(10_000, () => world.isConverged());
  const [first, ...others] = world.ids;
  if (first === undefined) throw new Error("the world has no nodes");
  const heldBy = (node: (typeof others)[number]) =>
    world.gossip(node).records.get().get(first)?.body.length;
  // Up to 15 KiB they are published; larger ones are announced, and fetched.
  for (const size of [1, 15 * 1024, 15 * 1024 + 1, 200_000, maxRecordBytes]) {
    world.gossip(first).publish(new Uint8Array(size));
    const tookMs = await world.until(5_000, () => others.every((node) => heldBy(node) === size));
    t.not(tookMs, undefined, `${size} bytes`);
  }
  world.gossip(first).publish(new Uint8Array(maxRecordBytes + 1));
  await world.clock.advance(5_000);
  t.ok(
    others.every((node) => heldBy(node) === maxRecordBytes),
    "an oversized record is not sent, and the previous one stays",
  );
});

t.test("a restarted node receives large records from many members", async (t) => {
  const world = new GossipWorld(12, 2);
  await world.startAll();
  await world.until(10_000, () => world.isConverged());
  const [last, ...others] = world.ids.toReversed();
  if (last === undefined) throw new Error("the world has no nodes");
  world.crash(last);
  // Far more than one sync carries.
  for (const node of others) world.gossip(node).publish(new Uint8Array(maxRecordBytes));
  await world.until(10_000, () => others.every((node) => world.view(last, node) === "failed"));
  const gossip = await world.start(last);
  const tookMs = await world.until(60_000, () =>
    others.every((node) => gossip.records.get().get(node)?.body.length === maxRecordBytes),
  );
  t.not(tookMs, undefined, "all records arrive");
});
