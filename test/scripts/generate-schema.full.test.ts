import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { findKubeTool } from "../../scripts/kubernetes/tools.ts";
import { root } from "../../scripts/run.ts";

const programs = ["kube-apiserver", "etcd", "kubectl"];
const skip = !programs.every(findKubeTool) && `needs ${programs.join(", ")}`;
const timeout = 300_000;
t.setTimeout(timeout);

t.test("a real server gives the committed schema table", { skip, timeout }, async (t) => {
  const script = "scripts/kubernetes/generate-schema.ts";
  const file = join(t.testdir(), "table.json");
  execFileSync(process.execPath, [join(root, script), file], { timeout });
  const committed = readFileSync(join(root, "src/features/kubernetes/schema/table.json"), "utf8");
  t.equal(committed, readFileSync(file, "utf8"), `Run \`node ${script}\` to regenerate it.`);
});
