// The three rules of a deploy, for random sequences of versions, failures, rollbacks and restores:
//
// 1. After a success, the project is what a new cluster makes of the same input.
// 2. A refusal changes nothing, and has a harm to prevent.
// 3. A failed release leaves the project as it was.

import t from "tap";
import { freshSeed, perTier } from "../tier.ts";
import { findViolation, shorten } from "./find-violation.ts";
import { describeStep, drawSequence } from "./steps.ts";

const maxLines = 30;
const timeout = 2_400_000;

t.setTimeout(timeout);

t.test("a deploy applies all of its input, or changes nothing", { timeout }, async (t) => {
  const firstSeed = freshSeed();
  const count = perTier({ gate: 6, full: 2_000 });
  for (let seed = firstSeed; seed < firstSeed + count; seed += 1) {
    const found = await findViolation(drawSequence(seed));
    if (found === undefined) continue;
    const { way, steps, message } = await shorten(found);
    const lines = message.split("\n").slice(0, maxLines);
    t.fail(`seed ${seed}, by ${way.name}: ${lines[0]}`, {
      repeat: `SIM_FROM=${seed} npm test -- test/deploy-rules`,
      steps: steps.map(describeStep),
      differences: lines.slice(1),
    });
    return;
  }
  t.pass(`${count} seeds from ${firstSeed}`);
});
