import t from "tap";
import { measureTraffic } from "../../sim/traffic/measure.ts";
import { notFull, notLong } from "../tier.ts";

const baseline = await measureTraffic(12);

t.test("starting or stopping a task sends at most 200 kB between 12 nodes", async (t) => {
  for (const [change, { total, gossip, raft, requests }] of Object.entries(baseline)) {
    t.ok(total <= 200_000, `${change}: ${total} bytes`);
    t.ok(gossip > 0 && raft > 0 && requests > 0, "reports, log entries and acks are counted");
  }
});

for (const [nodes, skip = false] of [
  [24, false],
  [100, notFull],
  [300, notLong],
] as const) {
  t.test(`the bytes of a change grow linearly up to ${nodes} nodes`, { skip }, async (t) => {
    const traffic = await measureTraffic(nodes);
    for (const change of ["start", "stop"] as const) {
      const growth = traffic[change].total / nodes / (baseline[change].total / 12);
      t.ok(growth <= 1.25, `${change}: ${growth} times the bytes per node`);
    }
  });
}

t.test(
  "the bytes stay linear when the voters are full, as they are above 800 nodes",
  { skip: notFull ?? false },
  async (t) => {
    const { start } = await measureTraffic(80, { member: 12, relay: 16 });
    const growth = start.total / 80 / (baseline.start.total / 12);
    t.ok(growth <= 1.25, `${growth} times the bytes per node`);
  },
);
