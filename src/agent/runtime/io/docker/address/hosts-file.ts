import { constants } from "node:fs";
import { openFile } from "../../../../../lib/io/open-file.ts";

/** The container can write to the file, so it must not decide how much the daemon reads. */
const maxHostsFileBytes = 1 << 20;

/** Changes the address of the container's host name. In place, because the file is mounted. */
export async function replaceInHostsFile(path: string, from: string, to: string): Promise<void> {
  await using file = await openFile(path, constants.O_RDWR | constants.O_NOFOLLOW);
  if ((await file.stat()).size > maxHostsFileBytes) throw new Error(`${path} is too large`);
  const before = await file.readFile("latin1");
  const after = before.replaceAll(new RegExp(`^${RegExp.escape(from)}(?=\\s)`, "gm"), to);
  if (after === before) return;
  await file.write(after, 0, "latin1");
  await file.truncate(after.length);
}
