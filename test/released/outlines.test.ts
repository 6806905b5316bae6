// Checks the committed outlines, and what is derived from them, against the releases' own code.

import { mkdirSync, readdirSync, readFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { gunzipSync } from "node:zlib";
import t from "tap";
import { generateOutlines, outlinesPath } from "../../scripts/outlines/generate.ts";
import { releaseSources } from "../../scripts/outlines/releases.ts";
import { serializeBackup } from "../../src/features/cluster-backup/io/state/backup-format.ts";
import { frozenRelease } from "../../src/model/spec/releases/frozen-releases.ts";
import { decodeCommand } from "../../src/model/state/index.ts";
import { contentOf03, contentOf04, storageOf04 } from "../features/cluster-backup/newer-content.ts";
import { emptyBackup } from "../features/cluster-backup/scripted-api.ts";
import { startSingleStore } from "../node/consensus/single-store.ts";
import { checkOutRelease } from "./release.ts";

await using directory = await mkdtempDisposable(join(tmpdir(), "skein-outlines-"));
const programs = new Map<string, string | undefined>();
for (const { name, commit } of releaseSources) {
  mkdirSync(join(directory.path, name));
  programs.set(name, checkOutRelease(join(directory.path, name), commit));
}
const skip = [...programs.values()].includes(undefined) && "this checkout lacks a release's commit";

function importFrom(release: string, file: string) {
  return import(join(String(programs.get(release)), "../../src", file));
}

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

await t.test("the committed outlines are those of the releases", { skip }, async (t) => {
  const isCurrent = readFileSync(outlinesPath, "utf8") === (await generateOutlines());
  t.ok(isCurrent, "run `node scripts/outlines/generate.ts`");
});

await t.test("an outline allows just the commands that its release reads", { skip }, async (t) => {
  const entries = readRecordedEntries();
  for (const {
    name,
    command: [codecFile],
  } of releaseSources) {
    const codec = await importFrom(name, codecFile);
    const wrong = new Set<string>();
    for (const data of entries) {
      const command = decodeCommand(data);
      if (command === undefined) continue;
      const isRead = isDeepStrictEqual(codec.decodeCommand(data), command);
      if (frozenRelease(name).command.allows(command) !== isRead) wrong.add(command.kind);
    }
    t.strictSame([...wrong], [], name);
  }
});

await t.test("a restore at cluster version 7 gives 0.3 the same state", { skip }, async (t) => {
  const { ClusterStore } = await importFrom("0.3", "model/state/fsm/cluster-store.ts");
  for (const [field, body] of Object.entries(storageOf04)) {
    const { store, entries, restoreStorage } = startSingleStore(7);
    await restoreStorage(body);
    const third = new ClusterStore();
    for (const entry of entries) third.apply(entry);
    t.equal(third.state.get().storage?.size, 1, `0.3 has the record that had ${field}`);
    t.ok(Buffer.from(third.snapshot()).equals(store.snapshot()), "the snapshots are identical");
  }
});

await t.test("0.3 restores a backup, or asks for a newer version", { skip }, async (t) => {
  const file = "features/cluster-backup/io/state/backup-format.ts";
  const [third, fourth] = [await importFrom("0.3", file), await importFrom("0.4", file)];
  const toFile = (content: object) => Buffer.from(serializeBackup({ ...emptyBackup, ...content }));
  for (const [name, content] of Object.entries(contentOf03))
    t.has(third.parseBackup(toFile(content), "file"), content, `0.3 reads ${name}`);
  for (const [name, content] of Object.entries(contentOf04)) {
    t.throws(() => third.parseBackup(toFile(content), "file"), /Use that version/, name);
    t.has(fourth.parseBackup(toFile(content), "file"), content, `0.4 reads ${name}`);
  }
});
