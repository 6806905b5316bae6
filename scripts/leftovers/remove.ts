// Removes what tests have left on the host. It discovers what exists by name, so it works however
// far a test got and however it ended.

import { spawnSync } from "node:child_process";
import {
  existsSync,
  globSync,
  lstatSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { findAbandonedPrefixes, isRunnerJob } from "./owner.ts";
import { stopOwnedProcesses } from "./processes.ts";

/** Engines keep their data here: tests mount /tmp, and Docker restricts mounts of its own data. */
export const engineDataParent = "/var/tmp";

const isRoot = process.getuid?.() === 0;

/** Removes everything whose name begins with `prefix`. */
export async function removeLeftovers(prefix: string): Promise<void> {
  thawControlGroups(prefix);
  await stopOwnedProcesses(prefix);
  removeNetworkNamespaces(prefix);
  removeControlGroups(prefix);
  for (const directory of listDirectories(prefix)) {
    unmountBelow(directory);
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** Cleans up after runs that were killed, and so could not do it themselves. */
export async function removeAbandoned(): Promise<void> {
  // The runner has done this for its jobs. In a sandbox, the runner itself would seem to be gone.
  if (isRunnerJob) return;
  const paths = [...listDirectories(""), ...listNetworkNamespaces(""), ...listControlGroups("")];
  const names = paths.map((path) => basename(path));
  for (const prefix of findAbandonedPrefixes(names)) await removeLeftovers(prefix);
}

export function removeNetworkNamespaces(prefix: string): void {
  for (const path of listNetworkNamespaces(prefix)) {
    spawnSync("ip", ["netns", "del", basename(path)]);
  }
}

/** Removes the control groups that engines have created, except those in use. */
export function removeControlGroups(prefix: string): void {
  for (const group of listControlGroups(prefix)) {
    spawnSync("find", [group, "-depth", "-type", "d", "-exec", "rmdir", "{}", "+"]);
  }
}

/** With cgroup v1, not even SIGKILL ends the processes of a paused container. */
function thawControlGroups(prefix: string): void {
  const states = listControlGroups(prefix)
    .filter((group) => basename(dirname(group)) === "freezer")
    .flatMap((group) => globSync(join(group, "**", "freezer.state")));
  for (const state of states) {
    try {
      writeFileSync(state, "THAWED");
    } catch {
      // Its container has just been removed.
    }
  }
}

function unmountBelow(directory: string): void {
  const mountPoints = readFileSync("/proc/self/mounts", "utf8")
    .split("\n")
    .map((line) => line.split(" ")[1] ?? "")
    // The kernel escapes spaces and backslashes as octal numbers.
    .map((path) =>
      path.replace(/\\(\d{3})/g, (_, code) => String.fromCharCode(Number(`0o${code}`))),
    )
    .filter((path) => path === directory || path.startsWith(`${directory}/`));
  for (const mountPoint of mountPoints.toReversed()) {
    const { status, stderr } = spawnSync("umount", ["--lazy", mountPoint]);
    // Removing the directory would now delete the files of whatever is mounted there.
    if (status !== 0) throw new Error(`Cannot unmount ${mountPoint}: ${stderr}`);
  }
}

/** Skips the directories of other users, which this one could not remove. */
function listDirectories(prefix: string): readonly string[] {
  const paths = [tmpdir(), engineDataParent].flatMap((parent) => listEntries(parent, prefix));
  const isMine = (path: string) =>
    lstatSync(path, { throwIfNoEntry: false })?.uid === process.getuid?.();
  return paths.filter(isMine);
}

function listNetworkNamespaces(prefix: string): readonly string[] {
  return isRoot ? listEntries("/run/netns", prefix) : [];
}

function listControlGroups(prefix: string): readonly string[] {
  if (!isRoot) return [];
  const mount = "/sys/fs/cgroup";
  const isUnified = existsSync(join(mount, "cgroup.controllers"));
  const hierarchies = isUnified ? [mount] : listEntries(mount, "");
  return hierarchies.flatMap((hierarchy) => listEntries(hierarchy, prefix));
}

function listEntries(parent: string, prefix: string): readonly string[] {
  if (!existsSync(parent)) return [];
  return readdirSync(parent)
    .filter((name) => name.startsWith(prefix))
    .map((name) => join(parent, name));
}
