// The probe on a real ext4 file system.

import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { FileSystemFinder } from "../../../src/node/disks/find-file-systems.ts";
import { probeFileSystem } from "../../../src/node/disks/probe.ts";
import { shortDirectory } from "../../e2e/directory.ts";

const skip = process.getuid?.() !== 0 && "needs root, to mount a file system";

t.test("the probe tells why a file system takes no writes", { skip }, async (t) => {
  const base = shortDirectory(t);
  const sh = (script: string) => execFileSync("sh", ["-ec", script], { cwd: base, stdio: "pipe" });
  const directory = join(base, "disk");
  mkdirSync(directory);
  using mounts = new DisposableStack();
  sh("truncate -s 16M image; mkfs.ext4 -q -N 64 -m 10 image; mount -o loop image disk");
  mounts.defer(() => void spawnSync("umount", [directory]));
  sh("mkdir view; mount --bind -o ro disk view");
  mounts.defer(() => void spawnSync("umount", [join(base, "view")]));
  symlinkSync(directory, join(base, "link"));

  const finder = new FileSystemFinder();
  const [fileSystem, ...others] = await finder.find([
    { path: join(base, "view"), content: "state" },
    { path: directory, content: "containers" },
    { path: join(base, "link"), content: "images" },
    { path: join(base, "missing"), content: "volumes" },
  ]);
  t.match(fileSystem, { device: /^\/dev\/loop/, directory });
  t.strictSame(fileSystem?.contents, ["containers", "images"], "a read-only view is left out");
  t.strictSame(others, []);
  const findFault = async () => fileSystem && (await probeFileSystem(fileSystem)).fault;

  t.equal(await findFault(), undefined);
  t.strictSame(readdirSync(directory), ["lost+found"], "it leaves no file");

  sh("fallocate -l $(($(df --output=avail -B1 disk | tail -1) + 65536)) disk/filler");
  t.equal(await findFault(), "no_space", "although root could still write");
  rmSync(join(directory, "filler"));

  sh("i=0; while touch disk/f$i; do i=$((i+1)); done");
  t.equal(await findFault(), "no_inodes");
  sh("rm disk/f*");
  t.equal(await findFault(), undefined);

  sh("mount -o remount,ro disk");
  t.equal(await findFault(), "read_only");
});
