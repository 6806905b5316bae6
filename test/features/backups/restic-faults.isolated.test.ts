import { writeFileSync } from "node:fs";
import { buffer } from "node:stream/consumers";
import t from "tap";
import { Repository } from "../../../src/features/backups/io/repository.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import {
  fail,
  failAsAbsent,
  print,
  printSummary,
  ScriptedRestic,
  storedId,
} from "./scripted-restic.ts";

const options = { signal: new AbortController().signal };
const labels = { host: "data", tags: {}, atMs: 0 };
const lock = async () => new AsyncDisposableStack();
const reportUnread = (item: string) => `${print({ message_type: "error", item })} >&2`;

t.test("a backup has failed if restic has, whatever it has printed", async (t) => {
  const restic = new ScriptedRestic(t);
  const request = { ...labels, path: shortDirectory(t) };
  for (const ending of [fail("disk full"), "kill -KILL $$"]) {
    restic.on("backup", `${reportUnread("deleted")}; ${printSummary}; ${ending}`);
    await t.rejects(restic.repository.backup(request, options), /restic failed/);
    await t.rejects(
      restic.repository.write(labels, () => [], options),
      /restic failed/,
    );
  }
});

t.test("an incomplete backup counts only if the missing files were deleted", async (t) => {
  const restic = new ScriptedRestic(t);
  const path = shortDirectory(t);
  writeFileSync(`${path}/rows`, "");
  const backUp = (warning: string) => {
    restic.on("backup", `${warning}; ${printSummary}; exit 3`);
    return restic.repository.backup({ ...labels, path }, options);
  };
  t.has(await backUp(reportUnread(`${path}/deleted`)), { id: storedId });
  await t.rejects(backUp(reportUnread(`${path}/rows`)), /rows, so backup \w+ was discarded/);
  t.strictSame(restic.callsOf("forget"), [`forget ${storedId}`]);
  restic.on("forget", fail("access denied"));
  await t.rejects(backUp("echo an unknown format >&2"), /Cannot read a file .* is incomplete/);
});

t.test("each command reports restic's failure, without the password", async (t) => {
  const restic = new ScriptedRestic(t);
  const { repository } = restic;
  const commands: Record<string, () => Promise<unknown>> = {
    cat: () => repository.open(options),
    snapshots: () => repository.list({}, options),
    dump: () => repository.read(storedId, buffer, options),
    restore: () => repository.restore(storedId, shortDirectory(t), options),
    forget: () => repository.forget([storedId], options),
    prune: () => repository.prune(options),
    check: () => repository.check({ part: 1, parts: 1 }, options),
  };
  for (const [command, run] of Object.entries(commands)) {
    restic.on(command, `echo []; ${fail("refused hunter22")}`);
    await t.rejects(run(), { code: "unreachable", message: /\(refused \*\*\*\)/ }, command);
  }
});

t.test("no repository is created in place of one that fails, or is gone", async (t) => {
  const restic = new ScriptedRestic(t);
  const ensure = (knownId?: string) => restic.repository.ensure({ knownId, lock }, options);
  await t.rejects(ensure("earlier"), /was replaced/);
  restic.on("cat", fail("unable to open config file: timeout"));
  await t.rejects(ensure(), /timeout/);
  restic.on("cat", fail("wrong password"));
  await t.rejects(ensure(), /password is wrong/);
  restic.on("cat", failAsAbsent);
  await t.rejects(ensure("first"), /has disappeared/);
  t.strictSame(restic.callsOf("init"), []);
});

t.test("a deletion that has no effect is an error, although restic exits with 0", async (t) => {
  const restic = new ScriptedRestic(t);
  restic.on("list", `echo ${storedId.padEnd(64, "0")}`);
  await t.rejects(restic.repository.forget([storedId], options), /could not delete/);
  restic.on("prune", "echo unable to remove data/1 >&2");
  await t.rejects(restic.repository.prune(options), /could not delete/);
});

t.test("a listing that fails on its second attempt is not taken for a short one", async (t) => {
  const restic = new ScriptedRestic(t);
  restic.on("list", `echo ${storedId.padEnd(64, "0")}`);
  restic.on("snapshots", fail("cannot load snapshot ffffffff"));
  await t.rejects(restic.repository.list({}, options), /restic failed/);
});

t.test("the failure of a stream's source or reader is that of the command", async (t) => {
  const { repository } = new ScriptedRestic(t);
  const failure = () => {
    throw new Error("I/O error");
  };
  await t.rejects(repository.write(labels, failure, options), /I\/O error/);
  await t.rejects(
    repository.read(storedId, async () => failure(), options),
    /I\/O error/,
  );
});

t.test("an address of an unsupported kind never reaches restic", async (t) => {
  const settings = { address: "rclone:remote:path", secret: "key", clock: systemClock };
  t.throws(() => new Repository(settings), { code: "invalid" });
});
