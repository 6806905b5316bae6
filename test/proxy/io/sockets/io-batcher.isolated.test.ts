import { setImmediate as nextTurn } from "node:timers/promises";
import t from "tap";
import { ioBatcher } from "../../../../src/proxy/io/sockets/io-batcher.ts";

t.test("a flush is postponed for at most 1 ms while connections arrive", async (t) => {
  let nowMs = 1;
  t.capture(performance, "now", () => nowMs);
  const turnsWith = async (connections: number) => {
    let [turns, isSent] = [0, false];
    while (!ioBatcher.tryDefer());
    ioBatcher.writes.add({ flush: () => (isSent = true) }, 0);
    for (; !isSent; turns++, nowMs += 0.125) {
      if (turns < connections) ioBatcher.onAccepted();
      await nextTurn();
    }
    return turns;
  };
  t.equal(await turnsWith(0), 1);
  t.equal(await turnsWith(1_000), 9);
  t.equal(await turnsWith(3), 4);
});

t.test("batching backs off while quiet, and resumes under load", async (t) => {
  const untilOneWaits = () => {
    let count = 0;
    while (!ioBatcher.tryDefer()) count += 1;
    return count;
  };
  const counts: number[] = [];
  for (let i = 0; i < 30; i++) {
    counts.push(untilOneWaits());
    await nextTurn();
  }
  t.strictSame(counts.slice(-2), [512, 512]);
  untilOneWaits();
  t.ok(ioBatcher.tryDefer(), "a second operation in that turn is deferred");
  await nextTurn();
  t.equal(untilOneWaits(), 0);
});
