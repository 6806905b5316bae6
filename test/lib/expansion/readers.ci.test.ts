// Runs the readers in a process that the kernel ends if it uses too much memory or CPU.

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import t from "tap";
import { readers } from "./readers.ts";

const caps = [`--data=${2 ** 30}`, "--cpu=120", "--core=0"];
const program = [
  process.execPath,
  "--max-old-space-size=256",
  join(import.meta.dirname, "readers.ts"),
];

t.setTimeout(600_000);

t.test(
  "each reader accepts input up to its limit, and refuses more",
  { timeout: 600_000 },
  async (t) => {
    const { stdout } = await promisify(execFile)("prlimit", [...caps, ...program]);
    const outcomes = stdout
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    for (const [name, { refusal }] of Object.entries(readers)) {
      const outcome = outcomes.find((found) => found.name === name);
      t.match(outcome, { below: /^accepted$/, above: refusal, farAbove: refusal }, name);
    }
  },
);
