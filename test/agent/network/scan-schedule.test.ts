import t from "tap";
import { ScanSchedule } from "../../../src/agent/network/scan-schedule.ts";
import {
  maxScanIntervalMs,
  type WatchedNetwork,
} from "../../../src/agent/network/watched-network.ts";

t.test(
  "an old network whose interval shrinks is scanned as young again, unless it was removed",
  async (t) => {
    const schedule = new ScanSchedule();
    const old = (id: number) =>
      ({ id, owner: {}, intervalMs: maxScanIntervalMs }) as unknown as WatchedNetwork;
    const [idle, urgent, removed] = [old(1), old(2), old(3)];
    schedule.setNetworks([idle, urgent, removed]);
    t.strictSame(schedule.listYoung(), []);
    schedule.setNetworks([idle, urgent]);
    Object.assign(urgent, { intervalMs: 20 });
    Object.assign(removed, { intervalMs: 10 });
    for (const each of [idle, urgent, removed]) schedule.reschedule(each);
    t.equal(schedule.intervalMs, 20);
    t.strictSame(schedule.listYoung(), [urgent]);
    t.strictSame(schedule.takeOld(), [idle]);
  },
);
