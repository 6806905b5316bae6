// Ensures that other users cannot write to the directories that hold the daemon's keys and sockets.

import { chmodSync, lstatSync, readdirSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { createDirectorySync } from "../../lib/io/atomic-file.ts";

const writableByOthers = 0o022;
/** The sticky bit marks shared directories such as /tmp. */
const sticky = 0o1000;

/**
 * Creates the directory, or tightens the permissions of an existing one. Returns a message if it is
 * insecure and cannot be fixed here.
 */
export function ownDirectory(directory: string): string | undefined {
  createDirectorySync(resolve(directory));
  const { uid, mode } = statSync(directory);
  if (isStranger(uid)) {
    return problem(`${directory} belongs to user ${uid}`, `chown ${ownId()} ${directory}`);
  }
  if ((mode & writableByOthers) === 0) return undefined;
  const elsewhere = "choose a directory that only the daemon uses";
  if ((mode & sticky) !== 0) return problem(`${directory} is shared by all users`, elsewhere);
  const planted = readdirSync(directory).find((name) =>
    isStranger(lstatSync(join(directory, name)).uid),
  );
  if (planted !== undefined) {
    return problem(`${directory} contains ${planted}, which belongs to another user`, elsewhere);
  }
  if (uid !== ownId())
    return problem(`${directory} is writable by other users`, `chmod go-w ${directory}`);
  chmodSync(directory, mode & 0o777 & ~writableByOthers);
  return undefined;
}

/** Whether `uid` is neither the daemon's user nor root. */
function isStranger(uid: number): boolean {
  return uid !== 0 && uid !== ownId();
}

function ownId(): number {
  return process.getuid?.() ?? 0;
}

function problem(what: string, remedy: string): string {
  return `${what}: other users could replace the daemon's keys and sockets. To fix it: ${remedy}`;
}
