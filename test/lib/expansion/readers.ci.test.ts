// Runs each reader in a process of its own, which the kernel ends if it uses too much memory or CPU.

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import t from "tap";
import { readers } from "./readers.ts";

const caps = [`--data=${2 ** 30}`, "--cpu=45", "--core=0"];
const program = [
  process.execPath,
  "--max-old-space-size=256",
  join(import.meta.dirname, "readers.ts"),
];

t.setTimeout(600_000);

for (const [name, { refusal }] of Object.entries(readers)) {
  t.test(
    `${name}: accepted up to the limit, and refused above it`,
    { timeout: 300_000 },
    async (t) => {
      const { stdout } = await promisify(execFile)("prlimit", [...caps, ...program, name]);
      t.match(JSON.parse(stdout), { below: /^accepted$/, above: refusal, farAbove: refusal });
    },
  );
}
