import t from "tap";
import {
  costOf,
  firstWindowBytes,
  ReceiveWindow,
  windowMaxBytes,
} from "../../src/proxy/call-window.ts";

/** The window's size after a sender has used up its credit ten times, with pauses between. */
function sizeAfterUse(window: ReceiveWindow, pauseMs: number): number {
  let credit = firstWindowBytes;
  for (let round = 0; round < 10; round++) {
    for (; credit > 0; credit -= costOf(9_000)) {
      if (!window.receive(9_000)) throw new Error(`Refused with a credit of ${credit}.`);
    }
    if (window.receive(0)) throw new Error("Taken without credit.");
    credit += window.grant(round * pauseMs);
  }
  return credit;
}

t.test("a window grows to its bound for a brisk stream, and not for a slow one", async (t) => {
  const budget = { spareBytes: 10 * windowMaxBytes };
  t.equal(sizeAfterUse(new ReceiveWindow(budget), 49), windowMaxBytes);
  t.equal(sizeAfterUse(new ReceiveWindow(budget), 50), firstWindowBytes);
});

t.test("windows share a budget, and give back what they took of it", async (t) => {
  const budget = { spareBytes: 100_000 };
  const first = new ReceiveWindow(budget);
  t.equal(sizeAfterUse(first, 1), firstWindowBytes + 100_000);
  t.equal(sizeAfterUse(new ReceiveWindow(budget), 1), firstWindowBytes);
  first.release();
  t.equal(budget.spareBytes, 100_000);
});

t.test("empty frames use up a window too, and credit is due at its half", async (t) => {
  const window = new ReceiveWindow({ spareBytes: 0 });
  const dues: boolean[] = [];
  while (window.receive(0)) dues.push(window.isGrantDue);
  t.strictSame([dues.indexOf(true) + 1, dues.length], [256, 512]);
});
