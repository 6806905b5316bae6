// A disk image that can lose power.

import { execFileSync } from "node:child_process";
import { until } from "./until.ts";

/** EXT4_IOC_SHUTDOWN with NOLOGFLUSH, after checking that the file system is the image's. */
const shutdown = `
import fcntl, os, struct, sys
directory = os.open(sys.argv[1], os.O_RDONLY)
if os.fstat(directory).st_dev != os.stat(sys.argv[2]).st_rdev: sys.exit("not the test's disk")
fcntl.ioctl(directory, 0x8004587D, struct.pack("I", 2))`;

/** Creates a sparse image with ext4. Mount it with `-o loop,noinit_itable`. */
export function createDisk(image: string, size: string): void {
  execFileSync("truncate", ["--size", size, image]);
  execFileSync("mkfs.ext4", ["-q", "-b4096", "-m0", "-E", "lazy_journal_init=1", image]);
}

export function listLoopDevices(image: string): readonly string[] {
  const output = execFileSync("losetup", ["-nO", "NAME", "-j", image], { encoding: "utf8" });
  return output.split("\n").filter(Boolean);
}

/** Drops all data and journal entries that were not synced. Later reads and writes fail. */
export function cutPower(image: string, mountPoint: string): void {
  execFileSync("python3", ["-c", shutdown, mountPoint, ...listLoopDevices(image)]);
}

/** The kernel releases an image some time after its last unmount, and sends no event. */
export async function whenDetached(image: string): Promise<void> {
  await until(`${image} is detached`, () => listLoopDevices(image).length === 0);
}
