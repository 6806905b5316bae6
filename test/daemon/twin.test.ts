import t from "tap";
import { TwinWatch } from "../../src/daemon/identity/twin.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";

t.test("a copy that was started is told of until nobody starts it any more", async (t) => {
  const clock = new VirtualClock();
  const watch = new TwinWatch(clock);
  t.strictSame(watch.warnings(), []);
  watch.met("/copy on n2");
  await clock.advance(300_000);
  watch.met("/copy on n2");
  await clock.advance(500_000);
  t.match(watch.warnings()[0], /copy of this node's data.*\/copy on n2/);
  t.equal(watch.warnings().length, 1);
  await clock.advance(200_000);
  t.strictSame(watch.warnings(), []);
});
