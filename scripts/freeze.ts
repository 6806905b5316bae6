// `node scripts/freeze.ts COMMIT`: writes what later releases need of the release at this commit.
// See docs/contributing/releasing.md#freeze-a-release.

import { writeFileSync } from "node:fs";
import { frozenFileOf } from "./freeze/frozen-files.ts";
import { generateOutline, outlinePath } from "./freeze/outline.ts";
import { freezeStateMachine } from "./freeze/state-machine.ts";

const [commit, ...rest] = process.argv.slice(2);
if (commit === undefined || rest.length > 0) {
  console.error("usage: node scripts/freeze.ts COMMIT");
  process.exit(2);
}
const { clusterVersion, text } = await freezeStateMachine(commit);
writeFileSync(frozenFileOf(clusterVersion), text);
writeFileSync(outlinePath, await generateOutline(commit));
console.log(`wrote ${frozenFileOf(clusterVersion)}\nwrote ${outlinePath}`);
