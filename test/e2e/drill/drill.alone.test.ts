// The operations drill. `SKEIN_SEEDS=1,2` and `SKEIN_OPERATIONS=N` choose other runs.

import t from "tap";
import { isLong } from "../../tier.ts";
import { skip } from "./cluster.ts";
import { runDrill } from "./drill.ts";
import { planDrill, standardRuns } from "./plan.ts";

const standard = isLong ? standardRuns.long : standardRuns.full;
const seeds = process.env["SKEIN_SEEDS"]?.split(",").map(Number) ?? standard.seeds;
const count = Number(process.env["SKEIN_OPERATIONS"] ?? standard.operations);

for (const seed of seeds) {
  t.test(
    `${count} routine operations of seed ${seed} cost only what they may`,
    { skip, timeout: 2_400_000 },
    async (t) => {
      t.equal(await runDrill(t, planDrill(seed, count)), undefined);
    },
  );
}
