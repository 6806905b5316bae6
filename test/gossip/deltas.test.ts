import { hash } from "node:crypto";
import t, { type Test } from "tap";
import { encodeGossip, type RecordDelta } from "../../src/gossip/message.ts";
import { nodeId, taskId } from "../../src/lib/index.ts";
import { encodeReport, type TaskStatus } from "../../src/model/state/index.ts";
import { notFull } from "../tier.ts";
import { GossipWorld } from "./gossip-world.ts";
import { record, self, startWithPeers } from "./scripted-peers.ts";

/** Each version of this record is one byte longer than the last. */
const recordOfA = (version: number) => record("a", { version, bytes: version });

function delta(version: number): RecordDelta {
  const [base, { epoch, signature }] = [version - 1, recordOfA(version)];
  return { kind: "delta", epoch, base, version, patch: [[0, base], Buffer.alloc(1)], signature };
}

async function startWithBase(t: Test) {
  const started = await startWithPeers(t);
  await started.a.publish({ kind: "record", record: recordOfA(1) });
  return started;
}

function status(number: number): TaskStatus {
  const containerId = hash("sha256", String(number));
  return {
    taskId: taskId(containerId.slice(-12)),
    phase: "running",
    health: "healthy",
    restarts: 0,
    containerId,
    endpoints: [{ target: 80, address: `172.17.${number >> 8}.${number & 255}`, port: 80 }],
    hostPorts: [],
    message: "",
    sinceMs: 1_700_000_000_000 + number,
  };
}

t.test("changing, adding or removing one of 500 tasks sends under 400 bytes", async (t) => {
  const { gossip, clock, a } = await startWithPeers(t);
  const first = Array.from({ length: 500 }, (_, number) => status(number));
  const changed = first.with(250, { ...status(250), phase: "stopping", sinceMs: 1 });
  const added = changed.toSpliced(100, 0, status(500));
  for (const [index, tasks] of [first, changed, added, added.toSpliced(400, 1)].entries()) {
    const report = {
      nodeId: self,
      skeinVersion: "1",
      runtime: "docker",
      runtimeVersion: "1",
      platform: { os: "linux", arch: "amd64" },
      capacity: { cpuMillis: 1, memoryBytes: 1 },
      httpPort: 80,
      routesIndex: index,
      appliedIndex: index,
      tasks,
      eventsHead: index,
    };
    gossip.publish(encodeReport(report));
    await clock.advance(100);
  }
  const messages = a.published.filter((message) => message !== undefined);
  t.strictSame(
    messages.map(({ kind }) => kind),
    ["announce", "delta", "delta", "delta"],
  );
  for (const { length } of messages.map(encodeGossip)) t.ok(length < 400, `${length} bytes`);
});

t.test("deltas follow the first record, and skip coalesced versions", async (t) => {
  const { gossip, clock, a } = await startWithPeers(t);
  for (let round = 0; round < 2; round += 1) {
    for (let times = 0; times < 3; times += 1) gossip.publish(Buffer.alloc(100));
    await clock.advance(100);
  }
  t.strictSame(
    a.published.map((sent) => (sent?.kind === "delta" ? [sent.base, sent.version] : sent?.kind)),
    ["record", [1, 3], [3, 4], [4, 6]],
  );
});

t.test(
  "reordered and repeated deltas need no fetch, and the result is relayed whole",
  async (t) => {
    const { clock, a, b, held } = await startWithBase(t);
    for (const version of [4, 3, 3, 2, 2]) await a.publish(delta(version));
    t.strictSame(held(), ["a 1.4"]);
    await clock.advance(5_000);
    t.strictSame([a.fetches, b.fetches], [0, 0]);
    t.strictSame((await b.exchange()).records, [recordOfA(4)]);
  },
);

t.test("a lost delta causes one fetch, after which the waiting deltas apply", async (t) => {
  const { clock, a, b, held } = await startWithBase(t);
  a.fetchResponse = recordOfA(3);
  for (const version of [3, 4, 5]) await a.publish(delta(version));
  await clock.advance(5_000);
  t.strictSame([held(), a.fetches, b.fetches, a.exchanges], [["a 1.5"], 1, 0, []]);
});

t.test("a record is fetched if its delta does not yield the signed body", async (t) => {
  for (const patch of [[Buffer.from("other")], [[0, 99]]] as const) {
    const { clock, a, held, logged } = await startWithBase(t);
    a.fetchResponse = recordOfA(2);
    await a.publish({ ...delta(2), patch });
    t.strictSame(held(), ["a 1.1"]);
    await clock.advance(1_000);
    t.strictSame([held(), logged("record rejected")], [["a 1.2"], []]);
  }
});

t.test("an announced record is fetched from a peer if its owner is unreachable", async (t) => {
  const { hub, clock, a, b, held } = await startWithBase(t);
  hub.cut(self, nodeId("a"));
  b.fetchResponse = recordOfA(2);
  await a.publish({ kind: "announce", id: { owner: nodeId("a"), epoch: 1, version: 2 } });
  await clock.advance(1);
  t.strictSame(held(), ["a 1.2"]);
});

t.test("fetching gives up on a record that no peer has, until its next delta", async (t) => {
  const { clock, a, b } = await startWithBase(t);
  for (const round of [1, 2]) {
    await a.publish(delta(2 + round));
    await clock.advance(20_000);
    t.equal(a.fetches + b.fetches, 16 * round);
  }
});

t.test(
  "in a large cluster, most nodes fetch a large record from each other",
  { skip: notFull ?? false },
  async (t) => {
    const world = new GossipWorld(60, 1);
    const owner = nodeId("node-30");
    await world.startAll();
    await world.until(10_000, () => world.isConverged());
    world.trace.length = 0;
    world.gossip(owner).publish(Buffer.alloc(20_000));
    const hasSpread = () =>
      world.ids.every((id) => world.gossip(id).records.get().get(owner)?.body.length === 20_000);
    t.not(await world.until(5_000, hasSpread), undefined);
    const { length } = world.trace.filter((line) => line.endsWith(`-> ${owner} /skein/record/1`));
    t.ok(length > 0 && length < 30, `${length} fetches from the owner`);
  },
);
