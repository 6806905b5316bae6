import t from "tap";
import { waitUntilHung } from "../../src/proxy/hang-detector.ts";

/** The process responds after the last of these CPU times. */
function judge(...cpuMs: number[]) {
  const responded = new AbortController();
  const read = async () => {
    if (cpuMs.length === 0) responded.abort();
    return cpuMs.shift() ?? 0;
  };
  const clock = { sleep: async () => undefined };
  return waitUntilHung(read, { clock, signal: responded.signal }).catch(() => "slow");
}

t.test("a process is hung if it stops running or spins, but not while it is slow", async (t) => {
  t.equal(await judge(...Array.from({ length: 100 }, (_, i) => 900_000 + 10 * i)), "slow");
  t.equal(await judge(500, 600, 600), "blocked");
  t.equal(await judge(500, 40_000, 80_000), "spinning");
});
