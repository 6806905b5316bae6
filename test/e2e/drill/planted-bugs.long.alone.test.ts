import t from "tap";
import { buildPackage } from "../../../scripts/package.ts";
import { applyEdit } from "../../../sim/planted-source.ts";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { skip } from "./cluster.ts";
import { runDrill } from "./drill.ts";
import { plantedBugs } from "./planted-bugs.ts";

for (const bug of plantedBugs) {
  const { name, file, steps, violation } = bug;
  t.test(`the drill fails if ${name}`, { skip: notLong ?? skip, timeout: 1_200_000 }, async (t) => {
    const transform = (source: string, path: string) =>
      path.endsWith(`/src/${file}`) ? applyEdit(source, bug) : null;
    const program = await buildPackage(shortDirectory(t), [{ name: "plant-bug", transform }]);
    t.match(await runDrill(t, { name, steps, databaseKind: "Deployment" }, program), violation);
  });
}
