// Replaces the inconsistent files of a restored database with its dump.

import { createReadStream } from "node:fs";
import { chmod, chown, lstat, realpath, rm, stat } from "node:fs/promises";
import { basename, join } from "node:path";
import { HookExitError, runHook } from "../../../../agent/hooks.ts";
import { containerLabels } from "../../../../agent/runtime/index.ts";
import { isSandbox } from "../../../../agent/runtime/sandbox.ts";
import { ApiError } from "../../../../api/contract/index.ts";
import {
  type Abortable,
  abortOnDispose,
  backoffMs,
  codeOf,
  messageOf,
} from "../../../../lib/index.ts";
import { runProgram } from "../../../../lib/io/run-program.ts";
import { backupCommandOf } from "../../../../model/state/backups/backup-command.ts";
import {
  loadCommand,
  probeCommand,
} from "../../../../model/state/backups/database-tools/commands.ts";
import { missingProgramStatus } from "../../../../model/state/backups/database-tools/shell.ts";
import { perNodeSlot, statusOf, tasksOf } from "../../../../model/state/index.ts";
import { findDatabases } from "../../../volumes/io/databases/find-database.ts";
import { BackupError } from "../../errors.ts";
import type { BackupDeps, Reporting } from "../backup-deps.ts";
import { openRepository } from "../open-repository.ts";
import { watchRoom } from "../restore-room.ts";
import { markers, maxMarkerDepth, selectOutermost } from "./dumped-files.ts";
import {
  emptyDirectory,
  findScratchPath,
  listRoots,
  type SourcedSubject,
  type Subject,
} from "./restore-files.ts";

const probeBackoff = { initialMs: 250, maxMs: 2_000 };
const probeTimeoutMs = 30_000;
const startTimeoutMs = 600_000;
const loadTimeoutMs = 7 * 86_400_000;
/** A task with this many restarts is not expected to come up. */
const maxRestarts = 3;

/** The image's entrypoint then creates an empty database, as at the first start. */
export async function prepareDump(deps: BackupDeps, subject: Subject, options: Abortable) {
  const { restore, data } = subject;
  const { dump } = data;
  if (dump === undefined) return;
  if (!dump.isSeparate) {
    const roots = await listRoots(deps, data, options);
    const root = roots.find(({ target }) => target === dump.target)?.path;
    const path = root && (await findRegularFile(root, dump.file));
    if (!root || !path) throw describeMissingDump(data);
    const saved = await findScratchPath(deps, subject, "dump", options);
    await runProgram(["mv", "--no-target-directory", path, saved], options);
    if (dump.type === "sqlite")
      await replaceSqliteFile(await findSqliteFile(deps, subject, root, options), saved, options);
  }
  if (dump.type === "sqlite") return;
  const own = restore.data.filter(
    ({ service, slot }) => service === data.service && slot === data.slot,
  );
  for (const sibling of own) {
    for (const { path: top } of await listRoots(deps, sibling, options)) {
      for (const directory of await findDataDirectories(top, dump.type, options))
        await emptyDirectory(directory, options);
      await runProgram(["sync", "-f", top], options);
    }
  }
}

export async function findDataDirectories(
  top: string,
  type: keyof typeof markers,
  options: Abortable,
) {
  const tests = markers[type].flatMap((name) => ["-o", "-name", name]).slice(1);
  const search = ["find", "-H", top, "-maxdepth", `${maxMarkerDepth}`, "(", ...tests, ")"];
  const found = await runProgram([...search, "-printf", "%h\\0"], options);
  return selectOutermost(found.split("\0").filter(Boolean));
}

function describeMissingDump({ id, dump }: Subject["data"]): BackupError {
  return new BackupError("invalid", `Backup ${id} lacks its dump ${dump?.file}. Choose another.`);
}

/** Follows no link, because a task has written these files. */
async function findRegularFile(root: string, file: string): Promise<string | undefined> {
  const top = await realpath(root);
  const path = join(top, file);
  try {
    const isInside = path.startsWith(`${top}/`) && (await realpath(path)) === path;
    return isInside && (await lstat(path)).isFile() ? path : undefined;
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    throw error;
  }
}

/** Of several files, the one that the volume's command names. */
async function findSqliteFile(
  deps: BackupDeps,
  { data }: Subject,
  root: string,
  options: Abortable,
) {
  const files = (await findDatabases(root, options)).map(({ file }) => file);
  const { command = "" } = backupCommandOf(deps.state.get(), data.source) ?? {};
  const words = [command].flat().flatMap((text) => text.split(/[\s'"/]/));
  const [file, other] =
    files.length > 1 ? files.filter((name) => words.includes(basename(name))) : files;
  if (file !== undefined && other === undefined) return join(root, file);
  throw new BackupError(
    "invalid",
    `Cannot tell which SQLite file of ${data.volume} the dump is of.`,
  );
}

/** The dump is a consistent copy of the file, so the log of the inconsistent one must go. */
async function replaceSqliteFile(path: string, dump: string, options: Abortable): Promise<void> {
  const [copy] = await findDatabases(dump, options);
  if (copy?.type !== "sqlite")
    throw new BackupError("invalid", "The dump is no copy of a SQLite file.");
  const { uid, gid, mode } = await stat(path);
  for (const suffix of ["-wal", "-shm", "-journal"]) await rm(path + suffix, { force: true });
  await runProgram(["mv", "--no-target-directory", dump, path], options);
  await chown(path, uid, gid);
  await chmod(path, mode);
  await runProgram(["sync", "-f", path], options);
}

/** A container without a health check counts as healthy while its server is still recovering. */
export async function awaitConnections(deps: BackupDeps, subject: Subject, options: Reporting) {
  const { data } = subject;
  const type = data.dump?.type ?? (await findServerType(deps, subject, options));
  if (type === undefined || type === "sqlite") return;
  // Nothing of it runs if it is scaled to zero.
  if (data.dump === undefined && findTask(deps, subject).task === undefined) return;
  const hook = { command: probeCommand({ type }), environment: {} };
  const { signal } = options;
  const untilMs = deps.clock.monotonic() + startTimeoutMs;
  let problem = "Its container is not running.";
  for (let retry = 0; deps.clock.monotonic() < untilMs; retry += 1) {
    const id = await findContainer(deps, subject, options);
    try {
      if (id !== undefined) {
        await runHook(deps, id, hook, { timeoutMs: probeTimeoutMs, signal });
        return;
      }
    } catch (error) {
      signal.throwIfAborted();
      problem = messageOf(error);
      const lacksProgram =
        error instanceof HookExitError && error.exitCode === missingProgramStatus;
      if (data.dump === undefined && (lacksProgram || isUpAnyway(deps, subject, problem))) return;
      if (lacksProgram) throw new BackupError("conflict", problem);
    }
    await deps.clock.sleep(backoffMs(retry, probeBackoff), { signal });
  }
  throw new ApiError("timed_out", `${data.service} accepts no connection yet. ${problem}`);
}

/** The probe may lack the port or the password. Only PostgreSQL listens while it recovers. */
function isUpAnyway(deps: BackupDeps, subject: Subject, problem: string): boolean {
  if (/starting up|not yet accepting/.test(problem)) return false;
  const ports = findTask(deps, subject).status?.network?.tcp ?? [];
  return ports.length > 0 || /denied|authentication|does not exist/i.test(problem);
}

async function findServerType(deps: BackupDeps, { data }: Subject, options: Abortable) {
  for (const { path } of await listRoots(deps, data, options)) {
    const [found] = await findDatabases(path, options);
    if (found !== undefined) return found.type;
  }
  return undefined;
}

export async function loadDump(
  deps: BackupDeps,
  subject: SourcedSubject,
  { signal, report }: Reporting,
) {
  const { volume, service, dump } = subject.data;
  if (dump === undefined || dump.type === "sqlite") return;
  const id = await findContainer(deps, subject, { signal });
  if (id === undefined) throw new BackupError("conflict", `${service} is not running.`);
  report({ step: "loading", volume });
  const hook = { command: loadCommand(dump), environment: {} };
  using watching = new DisposableStack();
  // A pool grows by itself.
  const roots = deps.local.isPooled(volume) ? [] : await listRoots(deps, subject.data, { signal });
  const lowSpace = roots.map(({ path }) =>
    watchRoom(deps, path, { signal: abortOnDispose(watching) }),
  );
  const options = { signal: AbortSignal.any([signal, ...lowSpace]) };
  const load = (input: AsyncIterable<Uint8Array>) =>
    runHook(deps, id, hook, { ...options, timeoutMs: loadTimeoutMs, input });
  await readDump(deps, subject, load, options).catch((error: unknown) => {
    signal.throwIfAborted();
    throw new BackupError(
      "conflict",
      `The dump was not loaded into ${service}. ${messageOf(error)}`,
    );
  });
}

async function readDump(
  deps: BackupDeps,
  subject: SourcedSubject,
  load: (input: AsyncIterable<Uint8Array>) => Promise<unknown>,
  options: Abortable,
): Promise<void> {
  const { data, source } = subject;
  if (!data.dump?.isSeparate) {
    await using input = createReadStream(await findScratchPath(deps, subject, "dump", options));
    return void (await load(input));
  }
  const id = source?.backup.command?.snapshot;
  if (source === undefined || id === undefined) throw describeMissingDump(data);
  const repository = await openRepository(deps, source.access, options);
  // The database reads nothing while it builds an index.
  await repository.read(id, load, { signal: options.signal, stallMs: loadTimeoutMs });
}

function findTask({ state, observations, self }: BackupDeps, { data }: Subject) {
  const tasks = data.service === undefined ? [] : tasksOf(state.get(), data.service);
  const task = tasks.findLast(
    ({ nodeId, slot, desired }) =>
      nodeId === self && desired === "running" && [perNodeSlot, slot].includes(data.slot),
  );
  return { task, status: task && statusOf(observations.get(), task) };
}

/** @throws BackupError if the task keeps failing. */
export async function findContainer(deps: BackupDeps, subject: Subject, options: Abortable) {
  const { service, dump } = subject.data;
  const state = deps.state.get();
  const { task, status } = findTask(deps, subject);
  if (status && (status.phase === "failed" || status.restarts >= maxRestarts))
    throw new BackupError(
      "conflict",
      `${service} does not start on the restored data: ${status.message}. See: skein logs ${service}`,
    );
  const name =
    dump?.container ?? (task && state.services.get(task.service))?.spec.template.pod?.main;
  return (await deps.runtime.list(options)).find(
    (container) =>
      container.taskId === task?.id &&
      (container.labels[containerLabels.container] ?? name) === name &&
      !isSandbox(container) &&
      container.state.kind === "running",
  )?.id;
}
