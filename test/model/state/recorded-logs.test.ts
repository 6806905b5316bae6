import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import t from "tap";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import {
  ClusterStore,
  clusterVersionOf,
  maxClusterVersion,
} from "../../../src/model/state/index.ts";
import { applyAll, upgrade } from "../../builders.ts";

/**
 * Logs that earlier releases wrote with `record-log.ts`, with their state hash after each entry.
 * `0.2-random.gz` holds commands of `random-commands.ts` as release 0.2 applied them.
 *
 * The frozen rules apply them, so no change to the source of `apply` can affect these tests. They
 * guard what the frozen rules share with this release: the maps, the snapshot and the choice of rules.
 */
const directory = join(import.meta.dirname, "logs");

function readLines(file: string): readonly string[] {
  return gunzipSync(readFileSync(join(directory, file)))
    .toString()
    .trim()
    .split("\n");
}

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
      const upgraded = applyAll(upgrade, store.state.get());
      t.equal(clusterVersionOf(upgraded), maxClusterVersion, "its state can be upgraded");
      t.end();
    },
  );
}
