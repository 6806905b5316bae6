import { execFileSync } from "node:child_process";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import t from "tap";
import {
  emptyArchive,
  encodeRootEntry,
  fingerprintTar,
  prefixTarEntries,
  readTarOwner,
  verifyTarComplete,
} from "../../../../src/agent/runtime/io/docker/volumes/tar-entries.ts";
import { computeChecksum } from "../../../../src/agent/runtime/io/docker/volumes/tar-parser.ts";
import { randomBelow, seededRandom } from "../../../../src/lib/index.ts";

const [folder, name] = ["d".repeat(90), "f".repeat(90)];
const cwd = t.testdir({ [folder]: { [name]: "x".repeat(700) } });
const tar = (...options: readonly string[]) =>
  execFileSync("tar", ["-cb1", ...options, folder], { cwd });
const random = seededRandom(7);

async function* splitRandomly(bytes: Buffer): AsyncGenerator<Uint8Array> {
  for (let rest = bytes; rest.length > 0;) {
    const length = randomBelow(random, 700);
    yield rest.subarray(0, length);
    rest = rest.subarray(length);
  }
}

t.test("ustar, GNU and pax archives stay readable after their entries are prefixed", async (t) => {
  for (const format of ["ustar", "gnu", "pax"]) {
    const archive = tar(`--format=${format}`);
    t.ok(archive.equals(await buffer(verifyTarComplete(splitRandomly(archive)))));
    const input = await buffer(prefixTarEntries("in", splitRandomly(archive)));
    t.equal(
      execFileSync("tar", ["-xO", `in/${folder}/${name}`], { input }).toString(),
      "x".repeat(700),
    );
  }
});

t.test("rejects truncated and corrupt archives, and paths that escape the volume", async (t) => {
  const archive = tar();
  for (let end = 0; end <= archive.length - 1_024; end += 256) {
    await t.rejects(
      buffer(verifyTarComplete(splitRandomly(archive.subarray(0, end)))),
      /is truncated/,
    );
  }
  await t.rejects(
    buffer(verifyTarComplete(splitRandomly(archive.fill(1, 520, 521)))),
    /corrupt at byte 512/,
  );
  await t.rejects(
    buffer(prefixTarEntries("in", splitRandomly(tar("-P", "--transform=s,^,../,")))),
    /points outside/,
  );
});

t.test("rejects extended headers that are malformed or too large for memory", async (t) => {
  const verify = (archive: Buffer) => buffer(verifyTarComplete(Readable.from([archive])));
  const withRecord = (record: string) => {
    const archive = tar("--format=pax", "--pax-option=note:=xx");
    archive.write(record, archive.lastIndexOf("11 note=xx"));
    return archive;
  };
  await t.rejects(verify(withRecord("11 size=-1")), /has an entry with an invalid size/);
  await t.rejects(verify(withRecord("00 note=xx")), /has a corrupt name or attribute/);
  const large = tar("--format=pax");
  large.write((2 ** 30).toString(8), 124);
  large.write(computeChecksum(large).toString(8).padStart(6, "0"), 148);
  await t.rejects(verify(large), /larger than 1 MiB/);
});

t.test("many small files are passed on in few chunks", async (t) => {
  const files = Object.fromEntries(Array.from({ length: 300 }, (_, i) => [`f${i}`, "x"]));
  const archive = execFileSync("tar", ["-c", "."], { cwd: t.testdir(files) });
  const chunks = await Array.fromAsync(prefixTarEntries("in", Readable.from([archive])));
  t.ok(chunks.length < 5, "since each becomes a write to the engine");
  t.equal(String(execFileSync("tar", ["-xO"], { input: Buffer.concat(chunks) })), "x".repeat(300));
});

t.test("the fingerprint changes with the owner, mode or name", async (t) => {
  const archives = [tar(), tar("--owner=:7"), tar("--mode=1"), tar("--transform=s,f,g,")];
  const fingerprints = await Promise.all(
    archives.map((each) => fingerprintTar(Readable.from([each]))),
  );
  t.equal(new Set(fingerprints).size, archives.length);
});

t.test("the root entry's owner survives a round trip, even with a large id", async (t) => {
  const input = Buffer.concat([
    encodeRootEntry({ mode: 0o40700, uid: 3_000_000, gid: 70, mtimeMs: 0 }),
    emptyArchive(),
  ]);
  t.match(String(execFileSync("tar", ["-tv"], { input })), /^drwx------ 3000000\/70 .* \.\/\n$/);
  for (const archive of [input, tar("--format=gnu", "--owner=:3000000", "--group=:70", ".")]) {
    const owners: object[] = [];
    await buffer(
      prefixTarEntries(".", splitRandomly(archive), (root) => owners.push(readTarOwner(root))),
    );
    t.strictSame(owners, [{ uid: 3_000_000, gid: 70 }]);
  }
});
