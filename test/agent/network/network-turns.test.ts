import t from "tap";
import { NetworkTurns } from "../../../src/agent/network/network-turns.ts";
import { maxPauseMs, type WatchedNetwork } from "../../../src/agent/network/watched-network.ts";

t.test(
  "an old network whose interval shrinks is scanned as young again, unless it was removed",
  async (t) => {
    const turns = new NetworkTurns();
    const old = (id: number) =>
      ({ id, owner: {}, pauseMs: maxPauseMs }) as unknown as WatchedNetwork;
    const [calm, hurried, gone] = [old(1), old(2), old(3)];
    turns.keep([calm, hurried, gone]);
    t.strictSame(turns.young(), []);
    turns.keep([calm, hurried]);
    Object.assign(hurried, { pauseMs: 20 });
    Object.assign(gone, { pauseMs: 10 });
    for (const each of [calm, hurried, gone]) turns.review(each);
    t.equal(turns.pauseMs, 20);
    t.strictSame(turns.young(), [hurried]);
    t.strictSame(turns.takeOld(), [calm]);
  },
);
