import t from "tap";
import { ScanSchedule } from "../../../src/agent/network/network-turns.ts";
import {
  maxScanIntervalMs,
  type WatchedNetwork,
} from "../../../src/agent/network/watched-network.ts";

t.test(
  "an old network whose interval shrinks is scanned as young again, unless it was removed",
  async (t) => {
    const turns = new ScanSchedule();
    const old = (id: number) =>
      ({ id, owner: {}, intervalMs: maxScanIntervalMs }) as unknown as WatchedNetwork;
    const [calm, hurried, gone] = [old(1), old(2), old(3)];
    turns.setNetworks([calm, hurried, gone]);
    t.strictSame(turns.listYoung(), []);
    turns.setNetworks([calm, hurried]);
    Object.assign(hurried, { intervalMs: 20 });
    Object.assign(gone, { intervalMs: 10 });
    for (const each of [calm, hurried, gone]) turns.reschedule(each);
    t.equal(turns.intervalMs, 20);
    t.strictSame(turns.listYoung(), [hurried]);
    t.strictSame(turns.takeOld(), [calm]);
  },
);
