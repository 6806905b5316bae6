import t from "tap";
import { PeerDialQueue } from "../../src/transport/dial-queue.ts";

/** Tracks the running dials by name. */
class Dials {
  readonly queue = new PeerDialQueue();
  readonly running = new Map<string, () => void>();

  /** Queues a dial and returns the function that prioritizes it. */
  add(name: string, isRetry: boolean): () => void {
    const { admitted, prioritize } = this.queue.enqueue(isRetry);
    void admitted.then((release) => this.running.set(name, release));
    return prioritize;
  }

  async names(): Promise<string> {
    await new Promise(setImmediate);
    return [...this.running.keys()].join(" ");
  }

  end(name: string): void {
    this.running.get(name)?.();
    this.running.delete(name);
  }
}

t.test("four dials run at a time, and the rest start in order", async (t) => {
  const dials = new Dials();
  for (const name of ["a", "b", "c", "d", "e", "f"]) dials.add(name, false);
  t.equal(await dials.names(), "a b c d");
  dials.end("b");
  t.equal(await dials.names(), "a c d e");
  for (const name of ["a", "c", "d", "e"]) dials.end(name);
  t.equal(await dials.names(), "f");
});

t.test("retries of dead nodes do not block other dials", async (t) => {
  const dials = new Dials();
  for (const name of ["gone1", "gone2", "gone3", "gone4"]) dials.add(name, true);
  dials.add("a", false);
  dials.add("b", false);
  t.equal(await dials.names(), "gone1 gone2 a b");
  dials.end("a");
  t.equal(await dials.names(), "gone1 gone2 b", "the free permit is reserved for a first attempt");
  dials.add("c", false);
  t.equal(await dials.names(), "gone1 gone2 b c");
  dials.end("gone1");
  t.equal(await dials.names(), "gone2 b c gone3");
});

t.test("first attempts may use every permit", async (t) => {
  const dials = new Dials();
  for (const name of ["a", "b", "c", "d"]) dials.add(name, false);
  dials.add("gone", true);
  t.equal(await dials.names(), "a b c d");
  dials.end("a");
  t.equal(await dials.names(), "b c d gone");
});

t.test("awaited dials go first, alternating with background dials", async (t) => {
  const dials = new Dials();
  for (const name of ["a", "b", "c", "d", "e", "f"]) dials.add(name, false);
  for (const name of ["needed1", "needed2"]) dials.add(name, false)();
  t.equal(await dials.names(), "a b c d");
  dials.end("a");
  t.equal(await dials.names(), "b c d needed1");
  dials.end("b");
  t.equal(await dials.names(), "c d needed1 e");
  dials.end("c");
  t.equal(await dials.names(), "d needed1 e needed2");
  dials.end("d");
  t.equal(await dials.names(), "needed1 e needed2 f");
});

t.test("an awaited retry does not exceed the retry limit", async (t) => {
  const dials = new Dials();
  for (const name of ["gone1", "gone2", "gone3"]) dials.add(name, true);
  dials.add("needed", true)();
  dials.add("a", false);
  t.equal(await dials.names(), "gone1 gone2 a");
  dials.end("gone1");
  t.equal(await dials.names(), "gone2 a needed");
  dials.end("gone2");
  t.equal(await dials.names(), "a needed gone3");
});
