import t from "tap";
import {
  frameCost,
  initialWindowBytes,
  ReceiveWindow,
  windowMaxBytes,
} from "../../src/proxy/flow-control.ts";

/** Returns the window size after a sender has exhausted its credit ten times, `pauseMs` apart. */
function sizeAfterUse(window: ReceiveWindow, pauseMs: number): number {
  let credit = initialWindowBytes;
  for (let round = 0; round < 10; round++) {
    for (; credit > 0; credit -= frameCost(9_000)) {
      if (!window.receive(9_000)) throw new Error(`Refused with a credit of ${credit}.`);
    }
    if (window.receive(0)) throw new Error("Accepted without credit.");
    credit += window.grant(round * pauseMs);
  }
  return credit;
}

t.test("a window grows to its maximum for a fast stream, but not for a slow one", async (t) => {
  const budget = { spareBytes: 10 * windowMaxBytes };
  t.equal(sizeAfterUse(new ReceiveWindow(budget), 49), windowMaxBytes);
  t.equal(sizeAfterUse(new ReceiveWindow(budget), 50), initialWindowBytes);
});

t.test("windows share a growth budget and return it on release", async (t) => {
  const budget = { spareBytes: 100_000 };
  const first = new ReceiveWindow(budget);
  t.equal(sizeAfterUse(first, 1), initialWindowBytes + 100_000);
  t.equal(sizeAfterUse(new ReceiveWindow(budget), 1), initialWindowBytes);
  first.release();
  t.equal(budget.spareBytes, 100_000);
});

t.test("empty frames consume credit, and a grant is due at half the window", async (t) => {
  const window = new ReceiveWindow({ spareBytes: 0 });
  const dues: boolean[] = [];
  while (window.receive(0)) dues.push(window.isGrantDue);
  t.strictSame([dues.indexOf(true) + 1, dues.length], [256, 512]);
});
