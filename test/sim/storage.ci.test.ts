import t from "tap";
import { defaultThreads } from "../../sim/pool.ts";
import { runSeeds } from "../../sim/seeds.ts";
import { changes, faults, volumeCommands } from "../../sim/storage/actions.ts";
import { runStorageWorld } from "../../sim/storage/world.ts";
import { notFull, perTier } from "../tier.ts";
import { testPlantedBugs } from "./planted-bugs.ts";

const count = perTier({ gate: 70, full: 1_000 });
const waits = [
  "lost",
  "outdated",
  "ambiguous",
  "missing",
  "locating_storage",
  "awaiting_stop",
  "start refused",
  "mount does not fit",
];
const protectionSteps = [
  "automatic rollback",
  "manual rollback",
  "down",
  "guest mount",
  "unprotect",
  "uninstall",
  "deletion of a released volume",
];
const backupEvents = [
  ...["leader", "follower"].flatMap((role) => [`${role} steps ahead`, `${role} steps back`]),
  "old and new writers",
  "prune held",
  "expiry",
  "rebuild",
];
const rareEvents = [
  ...backupEvents.map((name) => `backups: ${name}`),
  ...Object.keys(volumeCommands).map((name) => `volume ${name}`),
  ...waits.map((name) => `wait: ${name}`),
  ...protectionSteps.map((name) => `protection: ${name}`),
  "upgrade",
  "long outage",
  "killed by the watchdog",
  "claim deletion",
  "volume reclaimed",
  "data from before the cluster",
  "archive rotated",
];

t.test("the storage invariants hold in simulated runs, and all services recover", async (t) => {
  const { failure, totals } = await runSeeds("storage", 1, { count, threads: defaultThreads() });
  t.equal(
    failure?.why,
    undefined,
    `replay: npm run sim -- storage --seed ${failure?.seed} --trace`,
  );
  for (const event of [...Object.keys({ ...changes, ...faults }), ...(notFull ? [] : rareEvents)]) {
    t.ok((totals[event] ?? 0) >= count / 100, `${event}: ${totals[event]} times`);
  }
});

t.test("a storage run is determined by its seed", async (t) => {
  const traces: string[][] = [[], []];
  for (const trace of traces) {
    for (const seed of [1, 2, 3])
      await runStorageWorld({ seed, print: (line) => trace.push(line) });
  }
  t.ok((traces[0]?.length ?? 0) > 100);
  t.strictSame(traces[0], traces[1]);
});

testPlantedBugs(t, "storage");
