// A node's disks, for tests on real btrfs.

import { execFileSync, spawnSync } from "node:child_process";
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Test } from "tap";
import { findMissingSupport } from "../../../../src/features/replication/io/btrfs/host-support.ts";
import { createPoolStore } from "../../../../src/features/replication/io/btrfs/pool-store.ts";
import type { Pool, PoolStore, Snapshot } from "../../../../src/features/replication/pool.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import { createDisk, cutPower, whenDetached } from "../../../disk.ts";
import { options, type PoolHost } from "../pool.contract.ts";

/**
 * Restarts this process in a mount namespace of its own, or returns why pools cannot be tested. Its
 * mounts and loop devices then end with it, and the hosts of other tests inherit none.
 */
export async function isolateMounts(): Promise<string | false> {
  const missing = await findMissingSupport(true, options);
  if (missing !== undefined || process.env["SKEIN_OWN_MOUNTS"]) return missing ?? false;
  const argv = [
    "unshare",
    "--mount",
    process.execPath,
    ...process.execArgv,
    ...process.argv.slice(1),
  ];
  process.execve?.("/usr/bin/unshare", argv, { ...process.env, SKEIN_OWN_MOUNTS: "1" });
  return "needs process.execve";
}

export function sh(cwd: string, script: string): string {
  return execFileSync("sh", ["-ec", script], { cwd, encoding: "utf8", stdio: "pipe" }).trim();
}

/** A checksum of contents, owners, modes, times, links and extended attributes. */
export function digest(directory: string): string {
  const times = "--pax-option=exthdr.name=x,delete=atime,delete=ctime";
  return sh(directory, `tar --sort=name --numeric-owner --xattrs ${times} -cf - . | cksum`);
}

export class BtrfsHost implements PoolHost {
  readonly directory = mkdtempSync(join(tmpdir(), "skein-pool-"));
  /** An ext4 disk. */
  readonly dataDirectory = join(this.directory, "data");
  readonly poolDirectory: string | undefined;
  readonly mountPoint = join(this.dataDirectory, "skein-pools", "g");
  readonly image = `${this.mountPoint}.img`;
  readonly #disk = join(this.directory, "disk");

  constructor(t: Test, { hasBtrfs = false, size = "1G" } = {}) {
    t.teardown(() => {
      for (const name of ["data", "btrfs"])
        spawnSync("umount", ["--lazy", join(this.directory, name)]);
      rmSync(this.directory, { recursive: true });
    });
    mkdirSync(this.dataDirectory);
    createDisk(this.#disk, size);
    sh(this.directory, "mount -o loop,noinit_itable disk data");
    if (!hasBtrfs) return;
    this.poolDirectory = join(this.directory, "btrfs");
    sh(
      this.directory,
      `mkdir btrfs; truncate -s ${size} second; mkfs.btrfs -q second; mount -o loop second btrfs`,
    );
  }

  startStore(): PoolStore {
    return createPoolStore(this, { clock });
  }

  /** Also clones large files, so that streams clone from their base and from themselves. */
  write(pool: Pool, volume: string, value: string): void {
    appendFileSync(join(pool.pathOf(volume), "writes"), `${value}\n`);
    const script = `[ ! -e old ] || { cp --reflink old copy; mv copy old; }
      head -c 128K /dev/urandom >new; cp --reflink new twin
      [ -e old ] || cp --reflink=never new old`;
    sh(pool.pathOf(volume), script);
  }

  read(pool: Pool, volume: string, snapshot?: Snapshot): readonly string[] | undefined {
    const file = join(pool.pathOf(volume, snapshot), "writes");
    return existsSync(file) ? readFileSync(file, "utf8").trim().split("\n") : undefined;
  }

  createDirectory(writes: readonly string[]): string {
    const directory = mkdtempSync(join(this.dataDirectory, "plain-"));
    writeFileSync(join(directory, "writes"), `${writes.join("\n")}\n`);
    return directory;
  }

  cutPower(): void {
    cutPower(this.#disk, this.dataDirectory);
  }

  async reboot(): Promise<void> {
    sh(this.directory, "umount --lazy data");
    await whenDetached(this.#disk);
    sh(this.directory, "mount -o loop,noinit_itable disk data");
  }
}
