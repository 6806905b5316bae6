import t from "tap";
import { type NodeId, nodeId } from "../../../src/lib/index.ts";
import { encodeRaftFrame, encodeRaftMessage } from "../../../src/raft/message-codec.ts";
import type { RaftTransport } from "../../../src/raft/transport.ts";
import {
  findLeader,
  MemoryRaftNetwork,
  startCluster,
  startNode,
  type TestNode,
  toBytes,
  whenStatus,
} from "../runners.ts";

/** Slower than in other tests, because a hundred nodes share two cores. */
const timing = { tickMs: 50, heartbeatTicks: 2, electionTicks: 20 };
const valueBytes = 200;

/** Counts the Raft messages and feed frames that each node sends. */
class CountingNetwork extends MemoryRaftNetwork {
  readonly sent = new Map<NodeId, { messages: number; bytes: number }>();

  override transport(self: NodeId): RaftTransport {
    const inner = super.transport(self);
    const counters = { messages: 0, bytes: 0 };
    this.sent.set(self, counters);
    const count = (bytes: number) => {
      counters.messages += 1;
      counters.bytes += bytes;
    };
    return {
      ...inner,
      send: (to, messages) => {
        // Exclude heartbeats, whose number per write depends on the host's speed.
        const caused = messages.filter(({ kind }) => kind !== "heartbeat");
        if (caused.length > 0) count(encodeRaftFrame(caused.map(encodeRaftMessage)).byteLength);
        inner.send(to, messages);
      },
      onStream: (handler) =>
        inner.onStream((from, stream) =>
          handler(from, {
            send: (frame, options) => {
              count(frame.byteLength);
              return stream.send(frame, options);
            },
            frames: () => stream.frames(),
            close: () => stream.close(),
            abort: (reason) => stream.abort(reason),
          }),
        ),
    };
  }

  /** Returns a node's traffic while `run` runs. */
  async during(node: NodeId, run: () => Promise<void>) {
    const before = { ...(this.sent.get(node) ?? { messages: 0, bytes: 0 }) };
    await run();
    const after = this.sent.get(node) ?? before;
    return { messages: after.messages - before.messages, bytes: after.bytes - before.bytes };
  }
}

async function whenAllHave(nodes: readonly TestNode[], count: number): Promise<void> {
  for (const node of nodes) await whenStatus(node, () => node.stateMachine.texts.length >= count);
}

t.test("five voters and a hundred followers", { timeout: 60_000 }, async (t) => {
  const network = new CountingNetwork();
  const voterNames = ["a", "b", "c", "d", "e"];
  const followerNames = Array.from({ length: 100 }, (_, number) => `f${number}`);
  const ids = [...voterNames, ...followerNames].map(nodeId);
  const overrides = { timing, extraSources: () => ids };
  const voters = await startCluster(network, voterNames, overrides);
  const followers: TestNode[] = [];
  for (const name of followerNames) followers.push(await startNode(network, name, overrides));
  const all = [...voters, ...followers];
  t.teardown(() => Promise.all(all.map(({ runner }) => runner[Symbol.asyncDispose]())));
  const leader = findLeader(voters);
  // Followers know no voters at first, so some briefly use other sources.
  const sources = voters.filter((node) => node !== leader).map(({ id }) => id);
  for (const node of followers) {
    await whenStatus(
      node,
      ({ feeder: source }) => source !== undefined && sources.includes(source),
    );
  }
  const signal = AbortSignal.timeout(40_000);
  let written = 0;
  const write = async (text = String(written).padEnd(valueBytes, ".")) => {
    written += 1;
    await leader.runner.propose(toBytes(text), { signal });
  };

  await t.test("a write reaches all", async (t) => {
    const from = performance.now();
    await write();
    await whenAllHave(all, written);
    t.comment(`one write was applied by all 105 within ${Math.round(performance.now() - from)} ms`);
  });

  await t.test(
    "the leader's cost per write does not depend on the number of followers",
    async (t) => {
      const writes = 50;
      const cost = await network.during(leader.id, async () => {
        for (let count = 0; count < writes; count += 1) {
          await write();
          await whenAllHave(all, written);
        }
      });
      const messages = cost.messages / writes;
      t.comment(
        `the leader sends ${messages.toFixed(1)} messages, ${Math.round(cost.bytes / writes)} bytes ` +
          `for a write of ${valueBytes} bytes`,
      );
      // Four voters get the entry and its commit; repeated appends make up the rest.
      t.ok(messages < 16, `${messages} messages per write`);
    },
  );

  await t.test("no write is lost when half of the followers lose their source", async (t) => {
    const bySource = Map.groupBy(followers, ({ runner }) => runner.status.get().feeder);
    const dead = [...bySource.keys()]
      .filter((node) => node !== undefined && node !== leader.id)
      .sort((a, b) => (bySource.get(b)?.length ?? 0) - (bySource.get(a)?.length ?? 0))
      .slice(0, 2);
    const orphans = dead.flatMap((node) => bySource.get(node) ?? []);
    const rest = all.filter(({ id }) => !dead.includes(id));
    const from = performance.now();
    const writing = Promise.all(Array.from({ length: 20 }, () => write()));
    for (const node of dead) if (node !== undefined) network.down.add(node);
    await writing;
    await write();
    await whenAllHave(rest, written);
    t.comment(
      `${orphans.length} followers lost their source; all had every write ` +
        `${Math.round(performance.now() - from)} ms later`,
    );
    t.ok(orphans.length >= 40);
    const expected = leader.stateMachine.texts;
    t.equal(expected.length, written);
    for (const { stateMachine, id } of rest) t.strictSame(stateMachine.texts, expected, id);
    for (const { runner, id } of orphans) {
      const { feeder: source } = runner.status.get();
      t.ok(source !== undefined && !dead.includes(source), `${id} has a new source`);
    }
  });
});
