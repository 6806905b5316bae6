import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import { maxProposalBytes } from "../../../src/raft/proposal.ts";
import { maxPendingProposals } from "../../../src/raft/runner/pending-proposals.ts";
import {
  findLeader,
  MemoryRaftNetwork,
  soon,
  startCluster,
  startNode,
  type TestNode,
  toBytes,
} from "../runners.ts";

/** Tests the runner at its size limits and just beyond them. */

async function startWorld(t: { teardown(run: () => unknown): void }) {
  const network = new MemoryRaftNetwork();
  const all = ["a", "b", "c", "f"].map(nodeId);
  const overrides = { extraSources: () => all };
  const voters = await startCluster(network, ["a", "b", "c"], overrides);
  const follower = await startNode(network, "f", overrides);
  const nodes = [...voters, follower];
  t.teardown(() => Promise.all(nodes.map(({ runner }) => runner[Symbol.asyncDispose]())));
  return { nodes, follower, leader: findLeader(voters) };
}

/** Waits until a node has applied everything committed so far. */
async function readTexts({ runner, stateMachine }: TestNode): Promise<readonly string[]> {
  await runner.barrier(soon());
  return stateMachine.texts;
}

t.test(
  "the largest allowed proposal replicates from any node, and a larger one is rejected",
  async (t) => {
    const { nodes, follower, leader } = await startWorld(t);
    const texts = ["f", "l"].map((letter) => letter.repeat(maxProposalBytes));
    for (const [index, { runner }] of [follower, leader].entries()) {
      await runner.propose(toBytes(texts[index] ?? ""), soon());
      const larger = new Uint8Array(maxProposalBytes + 1);
      await t.rejects(runner.propose(larger, soon()), { code: "too_large" });
    }
    for (const node of nodes) {
      t.ok(
        (await readTexts(node)).every((text, index) => text === texts[index]),
        node.id,
      );
      t.equal(node.stateMachine.texts.length, 2);
    }
  },
);

t.test(
  "the maximum number of pending proposals is applied once each, and the next is rejected",
  async (t) => {
    const { nodes, follower } = await startWorld(t);
    const texts = Array.from({ length: maxPendingProposals }, (_, index) => `p${index}`);
    const done = Promise.all(texts.map((text) => follower.runner.propose(toBytes(text), soon())));
    await t.rejects(follower.runner.propose(toBytes("more"), soon()), { code: "overloaded" });
    await done;
    for (const node of nodes) {
      t.strictSame([...(await readTexts(node))].sort(), texts.toSorted(), node.id);
    }
  },
);
