// Implements `skein cp`, which copies files between this host and a task's container.

import { lstat, realpath } from "node:fs/promises";
import { isAbsolute, posix, resolve } from "node:path";
import { pipeline } from "node:stream/promises";
import { isatty } from "node:tty";
import type { TaskView } from "../../../api/contract/index.ts";
import { codeOf, pluralize } from "../../../lib/index.ts";
import {
  type CopyEndpoint,
  copyBasename,
  namesFolder,
  resolveCopyDestination,
} from "../../exec/cp/destination.ts";
import { packPath } from "../../exec/cp/pack.ts";
import { TaskFiles } from "../../exec/cp/task-files.ts";
import { unpack } from "../../exec/cp/unpack.ts";
import { CliError } from "../../session/cli-error.ts";
import { resolveTaskTarget, selectTasks } from "../../session/find-task.ts";
import { type Session, show } from "../../session/session.ts";

type Flags = {
  readonly archive?: boolean;
  readonly followLink?: boolean;
  readonly all?: boolean;
  readonly quiet?: boolean;
  readonly container?: string;
};

/** A path in a task, as in `web:/etc/hosts`. */
type TaskPath = { readonly task: string; readonly path: string };

/** `skein cp SERVICE:PATH PATH`, or the reverse. */
export async function cp(session: Session, from: string, to: string, flags: Flags): Promise<void> {
  const [source, destination] = [parseTaskPath(from), parseTaskPath(to)];
  const remote = source ?? destination;
  if (remote === undefined || (source && destination) || [from, to, remote.path].includes("")) {
    throw new CliError(
      "usage",
      `One of "${from}" and "${to}" must be a path in a task, such as web:/etc/hosts, and the other a local path. Write ./ before a local name with a colon.`,
    );
  }
  if ((from === "-" && isatty(0)) || (to === "-" && isatty(1))) {
    throw new CliError(
      "usage",
      "- means a tar archive, which cannot go through a terminal. Redirect it, or name a file.",
    );
  }
  const named = await resolveTaskTarget(session, remote.task);
  const tasks = await selectTasks(session, named, { orEnded: true });
  const chosen = flags.all && destination ? tasks : tasks.slice(0, 1);
  if (from === "-" && chosen.length > 1) {
    throw new CliError("usage", `Standard input goes to one task: name it, as ${chosen[0]?.name}`);
  }
  const copies: { readonly from: string; readonly to: string }[] = [];
  for (const task of chosen) {
    const files = new TaskFiles(session, task, flags.container ?? named.sidecar);
    if (source) await download(session, files, { from: remote.path, to, ...flags });
    else await upload(session, files, { from, to: remote.path, ...flags });
    const remotePath = `${task.name}:${remote.path}`;
    copies.push(source ? { from: remotePath, to } : { from, to: remotePath });
  }
  if (to === "-" || flags.quiet) return;
  show(session, copies, () => copies.map((each) => `copied ${each.from} to ${each.to}\n`).join(""));
  if (destination) noteSkippedTasks(session, tasks.slice(chosen.length));
}

/** Parses `TASK:PATH`. As in Docker, an argument that starts like a path is local. */
function parseTaskPath(text: string): TaskPath | undefined {
  const colon = text.indexOf(":");
  if (colon < 1 || isAbsolute(text) || text.startsWith(".")) return undefined;
  return { task: text.slice(0, colon), path: text.slice(colon + 1) };
}

type Copy = Flags & { readonly from: string; readonly to: string };

async function download(session: Session, files: TaskFiles, copy: Copy): Promise<void> {
  if (copy.to === "-" && process.stdout.isTTY) {
    throw new CliError(
      "usage",
      "`-` writes a tar archive, which a terminal cannot show. Redirect the output, or name a file.",
    );
  }
  const follows = copy.followLink === true || namesFolder(copy.from);
  const from = asSource(await files.resolve(copy.from, { follows }), copy.from);
  const root = from.name === "." ? "." : copyBasename(from.path);
  const archive = files.read(root === "." ? `${posix.join(from.path, "/")}.` : from.path);
  if (copy.to === "-") return await pipeline(archive, process.stdout, { end: false });
  const destination = resolveCopyDestination(
    from,
    await statLocal(session, copy.to, { follows: true }),
  );
  requireFolder(await statLocal(session, destination.folder, { follows: true }));
  await unpack(archive, { ...destination, root, ...toArchiveOptions(session, copy) });
}

async function upload(session: Session, files: TaskFiles, copy: Copy): Promise<void> {
  const to = await files.resolve(copy.to, { follows: true });
  if (copy.from === "-") {
    requireFolder(to);
    // A pending read of stdin would keep the process alive.
    return await files.write(to.path, process.stdin).finally(() => process.stdin.destroy());
  }
  const follows = copy.followLink === true || namesFolder(copy.from);
  const from = asSource(await statLocal(session, copy.from, { follows }), copy.from);
  const { folder, name } = resolveCopyDestination(from, to);
  if (to.kind === undefined) requireFolder(await files.resolve(folder, { follows: true }));
  await files.write(folder, packPath(from.path, { name, ...toArchiveOptions(session, copy) }));
}

function toArchiveOptions({ note }: Session, { archive = false }: Flags) {
  const onSkipped = (path: string) => note(`skipped a device, pipe or socket: ${path}\n`);
  return { keepsOwners: archive, onSkipped };
}

async function statLocal(
  { workingDirectory }: Session,
  text: string,
  { follows }: { readonly follows: boolean },
): Promise<CopyEndpoint> {
  const typed = resolve(workingDirectory, text);
  try {
    const path = follows ? await realpath(typed) : typed;
    const stats = await lstat(path);
    if (stats.isDirectory()) return { text, path, kind: "folder" };
    if (stats.isSymbolicLink()) return { text, path, kind: "link" };
    return { text, path, kind: stats.isFile() ? "file" : "other" };
  } catch (error) {
    if (codeOf(error) !== "ENOENT") throw error;
    // Never replace a dangling link, or a link to a pipe such as /dev/stdout.
    const isLink = await lstat(typed).then(
      () => true,
      () => false,
    );
    return { text, path: typed, kind: isLink ? "other" : undefined };
  }
}

function asSource(endpoint: CopyEndpoint, typed: string): CopyEndpoint & { readonly name: string } {
  if (endpoint.kind === undefined)
    throw new CliError(
      "not_found",
      `No such file or folder: ${endpoint.text}. Check the source path.`,
    );
  if (endpoint.kind === "other")
    throw new CliError(
      "usage",
      `${endpoint.text} is neither a file nor a folder. Name a regular file, a link or a folder.`,
    );
  if (namesFolder(typed)) requireFolder(endpoint);
  return { ...endpoint, name: copyBasename(typed) };
}

function requireFolder({ kind, text }: CopyEndpoint): void {
  if (kind !== "folder")
    throw new CliError(
      "not_found",
      `There is no folder ${text}. Create it first, or check the path.`,
    );
}

function noteSkippedTasks({ note }: Session, others: readonly TaskView[]): void {
  if (others.length === 0) return;
  note(
    `not copied to ${pluralize(others.length, "other task")} of the service: add --all to include them\n`,
  );
}
