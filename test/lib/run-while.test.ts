import { setImmediate as settle } from "node:timers/promises";
import t from "tap";
import { Cell, silentLogger } from "../../src/lib/index.ts";
import { runWhile } from "../../src/lib/run-while.ts";
import { WatchedClock } from "../agent/watched-clock.ts";

t.test("runWhile follows its condition, also if that ends during a start", async (t) => {
  const isNeeded = new Cell(false);
  const loaded = Promise.withResolvers<void>();
  const steps: string[] = [];
  const runner = runWhile({
    name: "it",
    watch: [isNeeded],
    isNeeded: () => isNeeded.get(),
    start: async () => {
      steps.push("start");
      await loaded.promise;
      return { [Symbol.asyncDispose]: async () => void steps.push("stop") };
    },
    clock: new WatchedClock(),
    logger: silentLogger,
  });
  const after = async (action: () => unknown) => {
    await action();
    await settle();
    return steps.splice(0);
  };
  t.strictSame(await after(() => {}), []);
  t.strictSame(await after(() => isNeeded.set(true)), ["start"]);
  t.strictSame(await after(() => isNeeded.set(false)), []);
  t.strictSame(await after(loaded.resolve), ["stop"]);
  t.strictSame(await after(() => isNeeded.set(true)), ["start"]);
  t.strictSame(await after(() => runner[Symbol.asyncDispose]()), ["stop"]);
});
