import t from "tap";
import { Cell, nodeId } from "../../../src/lib/index.ts";
import { watchLeadership } from "../../../src/node/consensus/leadership.ts";
import type { RaftStatus } from "../../../src/raft/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";

const self = nodeId("n1");
const other = nodeId("n2");

t.test("a node counts as leader only after it has applied all earlier entries", async (t) => {
  const statusOf = (leader: typeof self, term: number) => ({ leader, term }) as RaftStatus;
  const status = new Cell(statusOf(other, 1));
  const barriers: PromiseWithResolvers<number>[] = [];
  const barrier = () => {
    const next = Promise.withResolvers<number>();
    barriers.push(next);
    return next.promise;
  };
  const stopping = new AbortController();
  const clock = new VirtualClock();
  const isLeader = watchLeadership({ status, barrier }, { self, clock, signal: stopping.signal });
  t.equal(barriers.length, 0, "another node leads");

  status.set(statusOf(self, 2));
  t.equal(isLeader.get(), false);
  barriers[0]?.reject(new Error("no quorum"));
  await clock.advance(1_000);
  t.equal(barriers.length, 2, "the barrier is retried");
  barriers[1]?.resolve(7);
  await clock.advance(0);
  t.equal(isLeader.get(), true);

  status.set(statusOf(other, 3));
  t.equal(isLeader.get(), false, "losing leadership takes effect immediately");
  status.set(statusOf(self, 4));
  status.set(statusOf(other, 5));
  barriers[2]?.resolve(8);
  await clock.advance(0);
  t.equal(isLeader.get(), false, "a barrier from an earlier term is ignored");

  stopping.abort();
  status.set(statusOf(self, 6));
  t.equal(barriers.length, 3, "the watch has stopped");
});
