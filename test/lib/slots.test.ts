import t from "tap";
import { Slots } from "../../src/lib/slots.ts";

const { signal } = new AbortController();

/** Lets all promises settle that can. */
async function turn(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
}

/** One place, taken; two wait for it, and the first of them gives up as it becomes free. */
async function whoGetsIt(inOneTurn: (free: () => void, giveUp: () => void) => void) {
  const slots = new Slots(1);
  const held = await slots.take({ signal });
  const gone = new AbortController();
  const first = slots.take({ signal: gone.signal }).then(
    () => "first",
    () => "gave up",
  );
  let second = "waits for ever";
  slots.take({ signal }).then(
    () => {
      second = "has it";
    },
    () => undefined,
  );
  await turn();
  inOneTurn(
    () => held[Symbol.dispose](),
    () => gone.abort(),
  );
  await first;
  await turn();
  return second;
}

t.test("a place that becomes free as somebody gives up goes to the next", async (t) => {
  const early = await whoGetsIt((free, giveUp) => {
    free();
    giveUp();
  });
  t.equal(early, "has it", "free, then given up");
  const late = await whoGetsIt((free, giveUp) => {
    queueMicrotask(free);
    giveUp();
  });
  t.equal(late, "has it", "given up, then free in the same turn");
});

t.test("places go to those who wait in their order, and none is given twice", async (t) => {
  const slots = new Slots(2);
  const held: Disposable[] = [];
  const order: number[] = [];
  for (const each of [1, 2, 3, 4]) {
    slots.take({ signal }).then(
      (place) => {
        order.push(each);
        held.push(place);
      },
      () => undefined,
    );
  }
  await turn();
  t.strictSame(order, [1, 2]);
  const [first] = held;
  first?.[Symbol.dispose]();
  first?.[Symbol.dispose]();
  await turn();
  t.strictSame(order, [1, 2, 3], "a place that is given back twice is one place");
  await t.rejects(slots.take({ signal: AbortSignal.abort(new Error("gone")) }), /gone/);
});
