import t from "tap";
import { silentLogger } from "../../../src/lib/index.ts";
import type { HostUsage } from "../../../src/model/state/index.ts";
import {
  computeDiskSpace,
  createHostMeter,
  watchUsage,
} from "../../../src/node/report/host-usage.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";

const capacity = { cpuMillis: 4_000, memoryBytes: 1_000 };
const quiet: HostUsage = {
  cpuMillis: 100,
  memoryBytes: 500,
  diskBytes: 100,
  diskCapacityBytes: 1_000,
};

t.test("the real host's usage is within its capacity", async (t) => {
  const meter = createHostMeter(t.testdir());
  const until = performance.now() + 30;
  while (performance.now() < until) Math.sqrt(until);
  const usage = await meter.read();
  t.ok(usage.cpuMillis >= 0);
  t.ok(usage.memoryBytes > 0);
  t.ok(usage.diskBytes > 0 && usage.diskBytes <= usage.diskCapacityBytes);
});

t.test("blocks reserved for root are neither used nor free", async (t) => {
  t.strictSame(computeDiskSpace({ blocks: 252, bfree: 223, bavail: 73, bsize: 10 }), {
    usedBytes: 290,
    freeBytes: 730,
    capacityBytes: 1_020,
  });
});

t.test("only significant changes are published", async (t) => {
  const clock = new VirtualClock();
  const stop = new AbortController();
  let now = quiet;
  let isBroken = false;
  const read = async () => {
    if (isBroken) throw new Error("no such file system");
    return now;
  };
  const usage = watchUsage({
    meter: { read },
    capacity,
    clock,
    logger: silentLogger,
    signal: stop.signal,
  });
  t.equal(usage.get(), undefined);
  await clock.advance(1_000);
  t.strictSame(usage.get(), quiet, "the first measurement comes after a second");
  now = { ...quiet, cpuMillis: 250, memoryBytes: 510, diskCapacityBytes: 1_001 };
  await clock.advance(5_000);
  t.strictSame(usage.get(), quiet, "small changes are ignored");
  isBroken = true;
  await clock.advance(5_000);
  t.strictSame(usage.get(), quiet, "a failed measurement keeps the last value");
  isBroken = false;
  for (const cpuMillis of [900, 900, 100, 400, 400]) {
    now = { ...quiet, cpuMillis };
    await clock.advance(5_000);
    t.strictSame(usage.get(), quiet, "a CPU spike is ignored");
  }
  for (const change of [
    { cpuMillis: 400 },
    { cpuMillis: 4_000 },
    { memoryBytes: 600 },
    { diskBytes: 120 },
    { diskBytes: 120, diskCapacityBytes: 900 },
  ]) {
    now = { ...quiet, ...change };
    await clock.advance(5_000);
    t.match(usage.get(), change);
  }
  stop.abort();
});
