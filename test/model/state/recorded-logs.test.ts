import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import t from "tap";
import { decodeCommand } from "../../../src/model/state/fsm/command-codec.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import { ClusterStore } from "../../../src/model/state/index.ts";
import { commandKinds } from "./every-command.ts";

/**
 * Logs that earlier releases wrote with `record-log.ts`, with their state hash after each entry.
 * During a rolling upgrade, all versions must reach byte-identical states.
 */
const directory = join(import.meta.dirname, "logs");

function readLines(file: string): readonly string[] {
  return gunzipSync(readFileSync(join(directory, file)))
    .toString()
    .trim()
    .split("\n");
}

t.test("every kind of command occurs in a recorded log", async (t) => {
  const entries = readdirSync(directory)
    .flatMap(readLines)
    .map((line) => Buffer.from(line.split(" ")[1] ?? "", "base64"));
  const recorded = new Set<string | undefined>(entries.map((data) => decodeCommand(data)?.kind));
  t.strictSame(
    commandKinds.filter((kind) => !recorded.has(kind)),
    [],
    "record the log of the next release with record-log.ts",
  );
});

for (const file of readdirSync(directory)) {
  t.test(
    `replaying the log of version ${file.replace(".gz", "")} gives the recorded states`,
    (t) => {
      const store = new ClusterStore();
      const lines = readLines(file);
      t.ok(lines.length > 50);
      const mismatches = lines.flatMap((line, i) => {
        const [digest, data = ""] = line.split(" ");
        store.apply({ index: i + 1, data: Buffer.from(data, "base64") });
        const bytes = encodeState(store.state.get());
        const actual = createHash("sha256").update(bytes).digest("hex").slice(0, digest?.length);
        return actual === digest ? [] : [i + 1];
      });
      t.equal(mismatches[0], undefined, "the first entry after which the state differs");
      const snapshot = Buffer.from(encodeState(store.state.get()));
      t.ok(snapshot.equals(encodeState(decodeState(snapshot).state)), "the snapshot round-trips");
      t.end();
    },
  );
}
