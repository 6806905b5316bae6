import t from "tap";
import { VirtualTime } from "../../sim/virtual-time.ts";

t.test("promises settle before time advances, also in a run that a callback starts", async (t) => {
  const time = new VirtualTime();
  const settledAt = await new Promise((resolve) => {
    setImmediate(() => {
      const chain = Promise.resolve().then().then().then();
      void chain.then(() => resolve(time.queue.now));
      void time.advanceTo(100);
    });
  });
  t.equal(settledAt, 0);
});
