import t from "tap";
import { NetworkTurns } from "../../src/agent/network-turns.ts";
import { maxPauseMs } from "../../src/agent/watched-network.ts";

t.test("an old network that is in a hurry again has its own pace, unless it is gone", async (t) => {
  const turns = new NetworkTurns();
  const [calm, hurried, gone] = [1, 2, 3].map((id) => ({ id, owner: {}, pauseMs: maxPauseMs }));
  turns.keep([calm, hurried, gone]);
  t.strictSame(turns.young(), []);
  turns.keep([calm, hurried]);
  hurried.pauseMs = 20;
  gone.pauseMs = 10;
  for (const each of [calm, hurried, gone]) turns.review(each);
  t.equal(turns.pauseMs, 20);
  t.strictSame(turns.young(), [hurried]);
  t.strictSame(turns.takeOld(), [calm]);
});
