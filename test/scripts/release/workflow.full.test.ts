import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { actionlintPath } from "../../../scripts/release/tools.ts";
import { root } from "../../../scripts/run.ts";

const skip = !existsSync(actionlintPath) && "needs actionlint";

t.test("the workflow calls .ci/run, and actionlint accepts it", { skip }, async (t) => {
  const workflow = readFileSync(join(root, ".github/workflows/ci.yaml"), "utf8");
  const lint = (input: string) => spawnSync(actionlintPath, ["-"], { input, encoding: "utf8" });
  t.match(workflow, /^ +- run: bash \.ci\/run$/m);
  t.has(lint(workflow), { status: 0, stdout: "" });
  t.match(lint(workflow.replace("runs-on", "run-on")).stdout, 'unexpected key "run-on"');
});
