// Runs a faulty test file as the runner does.

import { basename, join } from "node:path";
import type { Test } from "tap";
import { TapLines } from "../../scripts/tap-lines.ts";
import { runJob } from "../../scripts/test-jobs.ts";

const header = `import t from "${import.meta.resolve("tap")}";`;
const passingCase = (name: string) => `
  t.test("a case", async (t) => {
    await new Promise((resolve) => setTimeout(resolve, 1));
    t.pass("reached ${name}");
  });`;

/**
 * Runs `source`, and a case after it, as the second of four files or `isAlone`. Returns the cases
 * that passed, the failed files with their failures, and what the runner prints.
 */
export async function runAmongOthers(
  t: Test,
  source: string,
  { caseTimeoutSeconds = 600, isAlone = false } = {},
) {
  const sources = {
    "a.mjs": header + passingCase("a"),
    "faulty.mjs": header + source + passingCase("its next case"),
    "b.mjs": header + passingCase("b"),
    "c.mjs": header + passingCase("c"),
  };
  const directory = t.testdir(sources);
  const names = isAlone ? ["faulty.mjs"] : Object.keys(sources);
  const files = names.map((name) => join(directory, name));
  const output: string[] = [];
  const results = new Map<string, readonly string[]>();
  await runJob(
    { name: "job", files, timeoutSeconds: 600, caseTimeoutSeconds },
    {
      env: {},
      signal: new AbortController().signal,
      onOutput: (lines) => output.push(...lines),
      onResult: ({ file, failures }) => results.set(basename(file), failures),
    },
  );
  const printed: string[] = [];
  const printer = new TapLines((line) => printed.push(line));
  for (const line of output) printer.push(line);
  return {
    reached: output.flatMap((line) => /^ +ok \d+ - reached (.*)/.exec(line)?.slice(1) ?? []),
    failed: names.filter((name) => results.get(name)?.length !== 0),
    failures: [...results.values()].flat(),
    printed: printed.join("\n"),
  };
}
