import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import t from "tap";
import { findUnpinnedBugs, pinSeeds, readPinnedSeeds } from "../../sim/pinned-seeds.ts";
import { findByName, simulations } from "../../sim/simulations.ts";

const raft = findByName(simulations, "raft");
const bug = findByName(raft.bugs, "acknowledges entries before the sync");
const simulation = { ...raft, bugs: [bug] };

t.test("pinning replaces a seed that does not show its bug, and keeps one that does", async (t) => {
  const file = pathToFileURL(join(t.testdir(), "seeds.json"));
  const gossip = { "another bug": 7 };
  const searched: string[] = [];
  const options = { threads: 1, file };
  const pin = () =>
    pinSeeds(simulation, { ...options, onResult: ({ bug }) => searched.push(bug.name) });
  let seed = 1;
  const isClean = () => raft.run({ seed, bug: bug.name }).then(Boolean, () => false);
  while (!(await isClean())) seed += 1;
  writeFileSync(file, JSON.stringify({ gossip, raft: { [bug.name]: seed, "a former bug": 1 } }));

  await pin();
  const pinned = readPinnedSeeds(file);
  t.strictSame(Object.keys(pinned["raft"] ?? {}), [bug.name]);
  t.not(pinned["raft"]?.[bug.name], seed);
  t.strictSame(pinned["gossip"], gossip);
  await pin();
  t.strictSame(searched, [bug.name], "the new seed needs no search");

  const failsOtherCheck = { ...simulation, requiresSection: true };
  t.strictSame(await findUnpinnedBugs(failsOtherCheck, options), [bug], "its own check must fail");
});
