import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { root } from "../../scripts/run.ts";
import { isInstalled } from "../../scripts/test-tools.ts";
import committed from "../../src/agent/runtime/io/docker/sandbox/assembly/machine-code.json" with {
  type: "json",
};

const assemblers = ["x86_64-linux-gnu-as", "aarch64-linux-gnu-as"];
const skip = !assemblers.every(isInstalled) && `needs ${assemblers.join(" and ")}`;

t.test("the assembly sources give the committed machine code", { skip }, async (t) => {
  const file = join(t.testdir(), "machine-code.json");
  execFileSync(process.execPath, [join(root, "scripts/assemble.ts"), file]);
  const hint = "Run `node scripts/assemble.ts` to regenerate it.";
  t.strictSame(committed, JSON.parse(readFileSync(file, "utf8")), hint);
});
