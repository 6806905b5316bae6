import { Socket } from "node:net";
import t from "tap";
import { ConnectionQueue } from "../../../../src/proxy/io/listeners/connection-queue.ts";

t.test("connections over a source's limit wait in order, in a bounded queue", async (t) => {
  const queue = new ConnectionQueue({ max: 10, maxPerSource: 1, waitMs: 1 });
  const started = new Map<number, () => void>();
  const refused: number[] = [];
  const timedOut = Promise.withResolvers<void>();
  const sockets = Array.from({ length: 1 + 512 + 1 }, () => new Socket());
  for (const [number, socket] of sockets.entries()) {
    const refuse = () => {
      refused.push(number);
      if (number === 512) timedOut.resolve();
    };
    queue.admit(socket, (release) => started.set(number, release), refuse);
  }
  t.strictSame(refused, [513], "the queue is full");
  sockets[1]?.emit("close");
  started.get(0)?.();
  started.get(0)?.();
  t.strictSame([...started.keys()], [0, 2], "a permit passes once, to the oldest that is open");
  await timedOut.promise;
  t.equal(refused.length, 511, "all others are refused after the wait");
});
