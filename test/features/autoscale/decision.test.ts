import t from "tap";
import { importWithEdit } from "../../../sim/planted-source.ts";
import { messageOf } from "../../../src/lib/index.ts";
import { notFull, perTier } from "../../tier.ts";
import { World } from "./world.ts";

const seeds = perTier({ gate: 4, full: 12, long: 600 });

async function firstViolation(Simulation: typeof World): Promise<string | undefined> {
  for (let seed = 0; seed < seeds; seed += 1) {
    try {
      await new Simulation(seed).run(500);
    } catch (error) {
      return `seed ${seed}: ${messageOf(error)}`;
    }
  }
  return undefined;
}

t.test("replicas follow any load in time, and do not flap", { timeout: 600_000 }, async (t) => {
  t.equal(await firstViolation(World), undefined);
});

const bugs = [
  ["a new leader scales up at once", "scaler", "first.atMs + policy.windowMs", "0"],
  ["a new leader scales down at once", "scaler", "first.atMs + policy.cooldownMs", "0"],
  ["a scale-down is forgotten", "scaler", "replicas < this.#last.replicas", "false"],
  ["a scale-up is forgotten", "scaler", "replicas > this.#last.replicas", "false"],
  ["a gap in the metrics is forgotten", "scaler", " || missing !== undefined", ""],
  ["use does not keep it awake", "scaler", " || isUsed", ""],
  ["only the last window counts", "scaler", "this.#peaks[0]?.load ?? mean", "mean"],
  ["a peak never expires", "scaler", "peak.atMs >= atMs - policy.cooldownMs", "true"],
  ["a cooldown begins a window early", "scaler", "Peak({\n      atMs,", "Peak({ atMs: fromMs,"],
  ["a surge waits for the mean", "scaler", "factor: 2", "factor: 99"],
  ["the rest of a surge waits for the mean", "scaler", ": requiredByRise(sustained)", ": 0"],
  ["a spike is taken for a surge", "scaler", "windowFraction: 1 / 3", "windowFraction: 1 / 30"],
  ["there is no tolerance", "policy", "tolerance = 1.1", "tolerance = 1"],
  ["a rollout is ignored", "sample", "return isComplete", "return true"],
  ["a leader remembers its last term", "scaling-loop", "this.#tracked.clear()", "undefined"],
  ["a user's change is ignored", "scaling-loop", "service?.version !== version", "false"],
] as const;

for (const [name, file, find, replace] of bugs) {
  t.test(
    `the simulation detects an injected bug: ${name}`,
    { skip: notFull ?? false },
    async (t) => {
      const edit = { file: `features/autoscale/${file}.ts`, find, replace };
      const broken = await importWithEdit(
        new URL("world.ts", import.meta.url),
        edit,
        /src\/features\/autoscale\//,
      );
      const violation = await firstViolation((broken as { World: typeof World }).World);
      t.ok(violation, String(violation));
    },
  );
}
