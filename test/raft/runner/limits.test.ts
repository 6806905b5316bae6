import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import { maxProposalBytes } from "../../../src/raft/proposal.ts";
import { maxPendingProposals } from "../../../src/raft/runner/pending-proposals.ts";
import {
  bytesOf,
  leaderAmong,
  MemoryNetwork,
  soon,
  startCluster,
  startNode,
  type TestNode,
} from "../runners.ts";

/** Tests the runner at its size limits and just beyond them. */

async function startWorld(t: { teardown(run: () => unknown): void }) {
  const network = new MemoryNetwork();
  const all = ["a", "b", "c", "f"].map(nodeId);
  const overrides = { extraSources: () => all };
  const voters = await startCluster(network, ["a", "b", "c"], overrides);
  const follower = await startNode(network, "f", overrides);
  const nodes = [...voters, follower];
  t.teardown(() => Promise.all(nodes.map(({ runner }) => runner[Symbol.asyncDispose]())));
  return { nodes, follower, leader: leaderAmong(voters) };
}

/** Waits until a node has applied everything committed so far. */
async function caughtUp({ runner, machine }: TestNode): Promise<readonly string[]> {
  await runner.barrier(soon());
  return machine.texts;
}

t.test(
  "the largest allowed proposal replicates from any node, and a larger one is rejected",
  async (t) => {
    const { nodes, follower, leader } = await startWorld(t);
    const texts = ["f", "l"].map((letter) => letter.repeat(maxProposalBytes));
    for (const [index, { runner }] of [follower, leader].entries()) {
      await runner.propose(bytesOf(texts[index] ?? ""), soon());
      const larger = new Uint8Array(maxProposalBytes + 1);
      await t.rejects(runner.propose(larger, soon()), { code: "too_large" });
    }
    for (const node of nodes) {
      t.ok(
        (await caughtUp(node)).every((text, index) => text === texts[index]),
        node.id,
      );
      t.equal(node.machine.texts.length, 2);
    }
  },
);

t.test(
  "the maximum number of pending proposals is applied once each, and the next is rejected",
  async (t) => {
    const { nodes, follower } = await startWorld(t);
    const texts = Array.from({ length: maxPendingProposals }, (_, index) => `p${index}`);
    const done = Promise.all(texts.map((text) => follower.runner.propose(bytesOf(text), soon())));
    await t.rejects(follower.runner.propose(bytesOf("more"), soon()), { code: "overloaded" });
    await done;
    for (const node of nodes) {
      t.strictSame([...(await caughtUp(node))].sort(), texts.toSorted(), node.id);
    }
  },
);
