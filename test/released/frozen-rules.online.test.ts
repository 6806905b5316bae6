// Checks each frozen state machine against the commit of its release. It installs the libraries and
// the bundler that the release has pinned, and so needs the npm registry.

import { readFileSync } from "node:fs";
import t from "tap";
import { frozenFileOf, listFrozenFiles } from "../../scripts/freeze/frozen-files.ts";
import { freezeStateMachine } from "../../scripts/freeze/state-machine.ts";
import { compareWithRelease } from "../../src/lib/releases.ts";
import { releases } from "./release.ts";

t.test("each release since 0.6 has the frozen rules that its commit generates", async (t) => {
  const files: string[] = [];
  for (const { version, commit } of Object.values(releases)) {
    // The rules of 0.6 include those of the releases before it.
    if (compareWithRelease(version, "0.6") < 0) continue;
    const { clusterVersion, text } = await freezeStateMachine(commit);
    const file = frozenFileOf(clusterVersion);
    files.push(file);
    t.ok(readFileSync(file, "utf8") === text, `${file} has not changed`);
  }
  t.strictSame(listFrozenFiles(), files.sort());
});
