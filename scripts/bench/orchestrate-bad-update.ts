// Measures the damage done by an update to a version that crashes shortly after it starts.

import { setTimeout as sleep } from "node:timers/promises";
import {
  type BenchService,
  hostNumbers,
  type OrchestrateTestbed,
  withService,
} from "./orchestrate-testbed.ts";
import { type Case, toCase } from "./report.ts";

const replicas = 10;
const crashAfterSeconds = 3;
const published = 8080;
/** Long enough for three crashes and the rollback. */
const watchedMs = 25_000;
const requestEveryMs = 10;

/** With default settings, such an update must replace at most one task. */
export async function measureBadUpdate(testbed: OrchestrateTestbed): Promise<readonly Case[]> {
  const kept: number[] = [];
  const answered: number[] = [];
  for (let round = 1; round <= testbed.rounds; round += 1) {
    const result = await runBadUpdate(testbed);
    kept.push(result.kept);
    answered.push(result.answeredPercent);
    testbed.log(`crashing version: ${result.kept} kept, ${result.answeredPercent} % answered`);
  }
  const common = { better: "more", peerName: "the limit", bar: 1 } as const;
  const name = `update of ${replicas} to a version that crashes after ${crashAfterSeconds} s`;
  const least = kept.map(() => replicas - 1);
  const all = answered.map(() => 100);
  return [
    toCase({ ...common, name: `${name}: old tasks kept`, unit: "", ours: kept, peer: least }),
    toCase({ ...common, name: `${name}: answered`, unit: "%", ours: answered, peer: all }),
  ];
}

async function runBadUpdate(testbed: OrchestrateTestbed) {
  const { hosts, watch, ours: side, signal } = testbed;
  const spec: BenchService = { replicas, version: "1", isUpdatedByDefaults: true, published };
  return await withService(testbed, { side, spec }, async () => {
    const before = new Set(watch.running.map(({ id }) => id));
    const targets = hostNumbers.map((host) => ({
      host: hosts.address(host),
      port: published,
    }));
    // Give the proxies time to learn of the last task.
    await sleep(testbed.seconds * 1_000, undefined, { signal });
    const load = hosts.startLoad({ targets, intervalMs: requestEveryMs });
    await load.started;
    await side.update({ ...spec, version: "2", crashAfterSeconds });
    await sleep(watchedMs, undefined, { signal });
    const samples = await load.stop();
    const good = samples.filter(({ status }) => status === 200).length;
    const kept = watch.running.filter(({ id }) => before.has(id)).length;
    return { kept, answeredPercent: (100 * good) / samples.length };
  });
}
