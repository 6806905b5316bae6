import { chmodSync, lstatSync, readdirSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import { createDirectorySync } from "../../lib/io/atomic-file.ts";

const writableByOthers = 0o022;
/** Of directories such as /tmp, which are everybody's. */
const sticky = 0o1000;

/**
 * Makes a directory for keys and sockets, or sees to it that one made beforehand is the daemon's
 * own: who may write there can put other files in their place. Gives what is wrong with it and
 * cannot be mended here; undefined where nothing is.
 */
export function ownDirectory(directory: string): string | undefined {
  createDirectorySync(resolve(directory));
  const { uid, mode } = statSync(directory);
  if (isStranger(uid)) {
    return problem(`${directory} belongs to user ${uid}`, `chown ${ownId()} ${directory}`);
  }
  if ((mode & writableByOthers) === 0) return undefined;
  const elsewhere = "choose a directory that only the daemon uses";
  if ((mode & sticky) !== 0) return problem(`${directory} is everybody's`, elsewhere);
  const planted = readdirSync(directory).find((name) =>
    isStranger(lstatSync(join(directory, name)).uid),
  );
  if (planted !== undefined) {
    return problem(`${directory} has ${planted} in it, which is not the daemon's`, elsewhere);
  }
  if (uid !== ownId()) return problem(`${directory} is open to others`, `chmod go-w ${directory}`);
  chmodSync(directory, mode & 0o777 & ~writableByOthers);
  return undefined;
}

/** Neither the daemon's user nor root. */
function isStranger(uid: number): boolean {
  return uid !== 0 && uid !== ownId();
}

function ownId(): number {
  return process.getuid?.() ?? 0;
}

function problem(what: string, remedy: string): string {
  return `${what}: others could put keys and sockets of theirs there. To mend it: ${remedy}`;
}
