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
export function ensureSecureDirectory(directory: string): string | undefined {
  createDirectorySync(resolve(directory));
  const { uid, mode } = statSync(directory);
  if (isOtherUser(uid)) {
    return formatProblem(
      `${directory} belongs to user ${uid}`,
      `chown ${daemonUid()} ${directory}`,
    );
  }
  if ((mode & writableByOthers) === 0) return undefined;
  const remedy = "choose a directory that only the daemon uses";
  if ((mode & sticky) !== 0) return formatProblem(`${directory} is shared by all users`, remedy);
  const foreignEntry = readdirSync(directory).find((name) =>
    isOtherUser(lstatSync(join(directory, name)).uid),
  );
  if (foreignEntry !== undefined) {
    return formatProblem(
      `${directory} contains ${foreignEntry}, which belongs to another user`,
      remedy,
    );
  }
  if (uid !== daemonUid())
    return formatProblem(`${directory} is writable by other users`, `chmod go-w ${directory}`);
  chmodSync(directory, mode & 0o777 & ~writableByOthers);
  return undefined;
}

/** Whether `uid` is neither the daemon's user nor root. */
function isOtherUser(uid: number): boolean {
  return uid !== 0 && uid !== daemonUid();
}

function daemonUid(): number {
  return process.getuid?.() ?? 0;
}

function formatProblem(cause: string, remedy: string): string {
  return `${cause}: other users could replace the daemon's keys and sockets. To fix it: ${remedy}`;
}
