import t from "tap";
import { Progress } from "../../src/raft/progress.ts";

const limits = { messages: 3, bytes: 100 };
const format = ({ state, matchIndex, nextIndex, isPaused }: Progress) =>
  `${state} ${matchIndex} ${nextIndex}${isPaused ? " paused" : ""}`;

function progressAt(index: number): Progress {
  const progress = new Progress(10);
  progress.acknowledge(index);
  return progress;
}

t.test("appends are pipelined up to the in-flight byte limit", async (t) => {
  const progress = progressAt(2);
  progress.becomeReplicate();
  for (let times = 0; times < 3; times += 1)
    progress.recordSent({ lastIndex: 2, bytes: 0 }, limits);
  progress.recordSent({ lastIndex: 3, bytes: 99 }, limits);
  t.equal(format(progress), "replicate 2 4");
  progress.recordSent({ lastIndex: 4, bytes: 1 }, limits);
  t.strictSame([progress.acknowledge(2), format(progress)], [false, "replicate 2 5 paused"]);
  t.strictSame([progress.acknowledge(3), progress.isInFlightFull(limits)], [true, false]);
  t.equal(progress.reject({ rejectedIndex: 3, hintIndex: 1 }), false);
  t.strictSame(
    [progress.reject({ rejectedIndex: 4, hintIndex: 1 }), format(progress)],
    [true, "probe 3 4"],
  );
});

t.test("a rejected probe backtracks to the hint, but never below the match index", async (t) => {
  for (const [rejectedIndex, hintIndex, expected] of [
    [8, 5, "probe 2 10 paused"],
    [9, 5, "probe 2 6"],
    [9, 9, "probe 2 9"],
    [9, 0, "probe 2 3"],
  ] as const) {
    const progress = progressAt(2);
    progress.recordSent({ lastIndex: 12, bytes: 1 }, limits);
    t.strictSame(
      [progress.reject({ rejectedIndex, hintIndex }), format(progress)],
      [rejectedIndex === 9, expected],
    );
  }
});

t.test(
  "responses do not unpause a snapshot, and an aborted one returns to the match index",
  async (t) => {
    const progress = progressAt(2);
    progress.becomeSnapshot(20);
    progress.acknowledge(3);
    t.strictSame(
      [progress.reject({ rejectedIndex: 20, hintIndex: 5 }), format(progress)],
      [false, "snapshot 3 21 paused"],
    );
    progress.abortSnapshot();
    t.equal(format(progress), "probe 3 4");
  },
);
