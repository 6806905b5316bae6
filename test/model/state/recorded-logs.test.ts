import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { gunzipSync } from "node:zlib";
import t from "tap";
import { emptyClusterState } from "../../../src/model/state/cluster-state.ts";
import { apply, applyAuthorized, applyUnreadable } from "../../../src/model/state/fsm/apply.ts";
import { decodeCommand, decodeEntry } from "../../../src/model/state/fsm/command-codec.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import { ClusterStore } from "../../../src/model/state/index.ts";
import { commandKinds } from "./every-command.ts";

/**
 * Logs that earlier releases wrote with `record-log.ts`, with their state hash after each entry.
 * `0.2-random.gz` holds commands of `random-commands.ts` as release 0.2 applied them.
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

t.test("raising any state of 0.3 to cluster version 8 changes nothing that it has", async (t) => {
  const store = new ClusterStore();
  const changedKeys = new Set<string>();
  for (const line of readLines("0.3.gz")) {
    const index = store.state.get().index + 1;
    store.apply({ index, data: Buffer.from(line.split(" ")[1] ?? "", "base64") });
    const before = decodeState(encodeState(store.state.get())).state;
    const { state } = apply(before, index + 1, { kind: "raise_rules", rules: 8 });
    const after = decodeState(encodeState(state)).state;
    for (const [key, value] of Object.entries(before))
      if (!isDeepStrictEqual(value, Reflect.get(after, key))) changedKeys.add(key);
  }
  t.strictSame([...changedKeys].sort(), ["index", "rules"]);
});

/**
 * The indexes of each log's rejected entries, by error code. Clients act on the code, so it must
 * not change. The message is not part of the state and may.
 */
const expectedRejections = {
  "0.1.gz": {
    token_invalid: [6],
    not_found: [9],
    quota_exceeded: [15],
    conflict: [16, 29, 84],
    invalid: [89, 90, 91],
  },
  "0.2-rules-2.gz": {
    token_invalid: [6],
    not_found: [9],
    quota_exceeded: [15],
    conflict: [16, 29, 85],
    invalid: [90, 91, 92],
  },
  "0.2-rules-4.gz": {
    token_invalid: [6],
    not_found: [9],
    quota_exceeded: [15],
    conflict: [16, 29, 85],
    invalid: [90, 91, 92],
  },
  "0.2-rules-5.gz": {
    token_invalid: [6],
    not_found: [9],
    quota_exceeded: [15],
    conflict: [16, 29, 78],
    invalid: [83, 84, 85],
  },
  "0.2-rules-6.gz": {
    token_invalid: [6],
    not_found: [9],
    quota_exceeded: [15],
    conflict: [16, 29, 73, 74, 113],
    invalid: [118, 119, 120],
  },
  "0.3.gz": {
    token_invalid: [6],
    not_found: [9],
    quota_exceeded: [15],
    conflict: [16, 29, 76, 77, 161],
    invalid: [166, 167, 168],
  },
};

for (const [file, expected] of Object.entries(expectedRejections)) {
  t.test(`replaying ${file} rejects the same entries with the same codes`, async (t) => {
    const rejections: Record<string, number[]> = {};
    let state = emptyClusterState;
    for (const line of readLines(file)) {
      const index = state.index + 1;
      const entry = decodeEntry(Buffer.from(line.split(" ")[1] ?? "", "base64"));
      const { state: next, outcome } =
        entry === undefined
          ? applyUnreadable(state, index)
          : applyAuthorized(
              entry.authority && "tokenId" in entry.authority ? entry.authority : undefined,
              state,
              index,
              entry.command,
            );
      state = next;
      if (outcome.kind === "accepted") continue;
      rejections[outcome.code] = [...(rejections[outcome.code] ?? []), index];
    }
    t.strictSame(rejections, expected);
  });
}
