// Checks the committed outline against the previous release's own code.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { gunzipSync } from "node:zlib";
import t from "tap";
import { generateOutline, outlinePath } from "../../scripts/freeze/outline.ts";
import { minClusterVersion } from "../../src/model/state/fsm/upgrade-path.ts";
import { compareWithClusterVersion } from "../../src/model/state/fsm/version-gate.ts";
import { decodeCommand, emptyClusterState, encodeCommand } from "../../src/model/state/index.ts";
import { shortDirectory } from "../e2e/directory.ts";
import { previousRelease, requireRelease } from "./release.ts";

/** The entries of all recorded logs, which have every kind of command. */
function readRecordedEntries(): Buffer[] {
  const logs = join(import.meta.dirname, "../model/state/logs");
  return readdirSync(logs)
    .flatMap((file) =>
      gunzipSync(readFileSync(join(logs, file)))
        .toString()
        .trim()
        .split("\n"),
    )
    .map((line) => Buffer.from(line.split(" ")[1] ?? "", "base64"));
}

t.test("the committed outline is that of the previous release", async (t) => {
  const isCurrent =
    readFileSync(outlinePath, "utf8") === (await generateOutline(previousRelease.commit));
  t.ok(isCurrent, `run: node scripts/freeze.ts ${previousRelease.commit}`);
});

t.test("the outline allows just the commands that its release reads", async (t) => {
  const program = requireRelease(shortDirectory(t), previousRelease);
  const codec = await import(join(program, "../../src/model/state/fsm/command-codec.ts"));
  const state = { ...emptyClusterState, rules: minClusterVersion };
  const wrong = new Set<string>();
  for (const data of readRecordedEntries()) {
    const command = decodeCommand(data);
    if (command === undefined) continue;
    // The recorded entry may have fields that this release no longer sends.
    const isRead = isDeepStrictEqual(codec.decodeCommand(encodeCommand(command)), command);
    const isAllowed = compareWithClusterVersion(command, state).unknown.length === 0;
    if (isAllowed !== isRead) wrong.add(command.kind);
  }
  t.strictSame([...wrong], []);
});
