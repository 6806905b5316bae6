import { execFileSync } from "node:child_process";
import { chmodSync, rmSync, symlinkSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import t from "tap";
import {
  canPackVolume,
  packDirectory,
} from "../../../../src/agent/runtime/io/docker/volumes/pack-directory.ts";
import { verifyTarComplete } from "../../../../src/agent/runtime/io/docker/volumes/tar-entries.ts";

const { signal } = new AbortController();
/** Larger than the buffers between tar and its reader, so tar waits within this file. */
const large = "x".repeat(8 * 2 ** 20);

/** Changes the directory while tar reads its first file. */
async function packDuring(directory: string, change: () => void): Promise<Buffer> {
  const archive = packDirectory("Cannot read volume data", directory, { signal });
  const first = await archive.next();
  change();
  return Buffer.concat([first.value, await buffer(archive)]);
}

t.test("files may vanish, and a link that replaces a directory is not followed", async (t) => {
  const root = t.testdir({ outside: { secret: "" }, data: { a: large, gone: "", swapped: {} } });
  const data = join(root, "data");
  const input = await packDuring(data, () => {
    for (const name of ["gone", "swapped"]) rmSync(join(data, name), { recursive: true });
    symlinkSync(join(root, "outside"), join(data, "swapped"));
  });
  // Without the option, tar may exit before the archive's padding is written.
  const names = execFileSync("tar", ["-t", "--ignore-zeros"], { input });
  t.equal(String(names), "./\n./a\n./swapped\n");
});

t.test("a file that shrinks fails the archive, since tar pads it with zeros", async (t) => {
  const data = t.testdir({ a: large });
  await t.rejects(
    packDuring(data, () => truncateSync(join(data, "a"))),
    /Cannot read volume data: .*File shrank/,
  );
});

t.test("the archive of a tar that fails has no end, so no import accepts it", async (t) => {
  const data = t.testdir({ a: large });
  const received: Uint8Array[] = [];
  await t.rejects(async () => {
    for await (const chunk of packDirectory("Cannot read volume data", data, { signal })) {
      if (received.length === 0) truncateSync(join(data, "a"));
      received.push(chunk);
    }
  });
  await t.rejects(Array.fromAsync(verifyTarComplete(Readable.from(received))), /is truncated/);
});

t.test("files that vanish while their attributes are read hide no failure", async (t) => {
  const vanished = "tar: l: Warning: Cannot llistxattrat: No such file or directory\n".repeat(100);
  // The race cannot be arranged, so a script prints what tar does.
  const root = t.testdir({
    tar: "#!/bin/sh\ncat warnings >&2; exit 1\n",
    busy: { warnings: vanished },
    shrunk: { warnings: `${vanished}tar: a: File shrank by 1 byte; padding with zeros\n` },
  });
  chmodSync(join(root, "tar"), 0o755);
  const path = process.env["PATH"];
  process.env["PATH"] = `${root}:${path}`;
  t.teardown(() => {
    process.env["PATH"] = path;
  });
  const pack = (name: string) => buffer(packDirectory("Cannot read", join(root, name), { signal }));
  await t.resolves(pack("busy"));
  await t.rejects(pack("shrunk"), /File shrank/);
});

t.test("the engine reads volumes that are mounted, remapped or out of sight", async (t) => {
  const root = t.testdir({ plain: {}, "100000.100000": { volumes: { a: {} } } });
  const volume = { name: "a", driver: "local", options: {}, labels: {} };
  const canPack = (path: string, options = {}) =>
    canPackVolume({ ...volume, options, mountpoint: join(root, path) });
  t.equal(await canPack("plain"), process.getuid?.() === 0);
  t.notOk(await canPack("plain", { type: "nfs", device: ":/data" }));
  t.notOk(await canPack("100000.100000/volumes/a"));
  t.notOk(await canPack("missing"));
});
