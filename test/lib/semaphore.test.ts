import t from "tap";
import { Semaphore } from "../../src/lib/semaphore.ts";

const { signal } = new AbortController();

/** Lets pending promises settle. */
async function turn(): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve));
}

/**
 * Two waiters queue for one permit, and the first cancels as it is released. Returns the second's
 * state.
 */
async function raceReleaseAndCancel(inOneTurn: (release: () => void, cancel: () => void) => void) {
  const semaphore = new Semaphore(1);
  const held = await semaphore.acquire({ signal });
  const controller = new AbortController();
  const first = semaphore.acquire({ signal: controller.signal }).then(
    () => "first",
    () => "cancelled",
  );
  let second = "waiting";
  semaphore.acquire({ signal }).then(
    () => {
      second = "acquired";
    },
    () => undefined,
  );
  await turn();
  inOneTurn(
    () => held[Symbol.dispose](),
    () => controller.abort(),
  );
  await first;
  await turn();
  return second;
}

t.test("a permit released while a waiter cancels goes to the next waiter", async (t) => {
  const early = await raceReleaseAndCancel((release, cancel) => {
    release();
    cancel();
  });
  t.equal(early, "acquired", "released, then cancelled");
  const late = await raceReleaseAndCancel((release, cancel) => {
    queueMicrotask(release);
    cancel();
  });
  t.equal(late, "acquired", "cancelled, then released in the same turn");
});

t.test("permits are granted in FIFO order, and never twice", async (t) => {
  const semaphore = new Semaphore(2);
  const held: Disposable[] = [];
  const order: number[] = [];
  for (const each of [1, 2, 3, 4]) {
    semaphore.acquire({ signal }).then(
      (permit) => {
        order.push(each);
        held.push(permit);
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
  await t.rejects(semaphore.acquire({ signal: AbortSignal.abort(new Error("gone")) }), /gone/);
});
