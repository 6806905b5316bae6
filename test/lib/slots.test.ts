import t from "tap";
import { Semaphore } from "../../src/lib/slots.ts";

const { signal } = new AbortController();

/** Lets pending promises settle. */
async function turn(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
}

/**
 * Two waiters queue for one permit, and the first cancels as it is released. Returns the second's
 * state.
 */
async function whoGetsIt(inOneTurn: (free: () => void, giveUp: () => void) => void) {
  const slots = new Semaphore(1);
  const held = await slots.acquire({ signal });
  const gone = new AbortController();
  const first = slots.acquire({ signal: gone.signal }).then(
    () => "first",
    () => "cancelled",
  );
  let second = "waiting";
  slots.acquire({ signal }).then(
    () => {
      second = "acquired";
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

t.test("a permit released while a waiter cancels goes to the next waiter", async (t) => {
  const early = await whoGetsIt((free, giveUp) => {
    free();
    giveUp();
  });
  t.equal(early, "acquired", "released, then cancelled");
  const late = await whoGetsIt((free, giveUp) => {
    queueMicrotask(free);
    giveUp();
  });
  t.equal(late, "acquired", "cancelled, then released in the same turn");
});

t.test("permits are granted in FIFO order, and never twice", async (t) => {
  const slots = new Semaphore(2);
  const held: Disposable[] = [];
  const order: number[] = [];
  for (const each of [1, 2, 3, 4]) {
    slots.acquire({ signal }).then(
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
  t.strictSame(order, [1, 2, 3], "a double release frees one permit");
  await t.rejects(slots.acquire({ signal: AbortSignal.abort(new Error("gone")) }), /gone/);
});
