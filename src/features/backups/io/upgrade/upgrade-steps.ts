// The steps that only an upgrade of PostgreSQL has. See docs/design/storage.md#upgrading-postgresql.

import { createReadStream } from "node:fs";
import { readFile, rm, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { HookExitError, runHook } from "../../../../agent/hooks.ts";
import {
  type Abortable,
  abortOnDispose,
  assert,
  messageOf,
  splitServiceKey,
} from "../../../../lib/index.ts";
import { createAtomic, createDirectorySync } from "../../../../lib/io/atomic-file.ts";
import {
  findDataPath,
  parseDatabaseVersion,
  resolveMountedPath,
} from "../../../../model/spec/database-server.ts";
import { withoutPin } from "../../../../model/spec/index.ts";
import { dumpCommand } from "../../../../model/state/backups/database-tools/commands.ts";
import { listUpgradeCommands } from "../../../../model/state/backups/database-tools/postgres-upgrade.ts";
import { findServer } from "../../../../model/state/databases/database-data.ts";
import { listPortsLeadingTo } from "../../../../model/state/network/published-ports.ts";
import { streamDump } from "../../../volumes/io/databases/stream-dump.ts";
import { BackupError } from "../../errors.ts";
import type { BackupDeps, Reporting } from "../backup-deps.ts";
import { findContainer } from "../databases/load-dump.ts";
import { findScratchPath, type Subject } from "../databases/restore-files.ts";
import { partialSuffix } from "../download.ts";
import { requireSpace, watchRoom } from "../restore-room.ts";
import { findVolumeFiles, removeFence } from "./upgrade-files.ts";

const quickTimeoutMs = 600_000;
/** For a command that reads every row. */
const slowTimeoutMs = 7 * 86_400_000;

/** Refuses what would fail later, and fetches the image. The clients still run. */
export async function inspectServer(deps: BackupDeps, subject: Subject, options: Reporting) {
  const server = await openServer(deps, subject, options);
  const { key, service, refuse } = server;
  const output = await server.run(server.commands.inspect).catch((error: unknown) => {
    options.signal.throwIfAborted();
    throw refuse(describeFailure(error));
  });
  const files = await findVolumeFiles(deps, subject, options);
  if (files?.directories.length !== 1)
    throw refuse(
      `${deps.local.node} finds ${files?.directories.length ?? 0} data directories in ${subject.data.volume}, and needs exactly one.`,
    );
  const isPublished =
    listPortsLeadingTo(deps.state.get(), service).length > 0 ||
    service.spec.template.networkMode === "host";
  if (isPublished && readFact(output, "fence") === undefined)
    throw refuse(
      `Clients outside the cluster could write after the dump, because its pg_hba.conf is no file of its data directory. First deploy ${key} without its ports.`,
    );
  const problem = await checkImage(deps, subject, Number(readFact(output, "major")), options);
  if (problem !== undefined) throw refuse(problem);
  // The old files stay beside the dump and the new ones.
  const bytes = Number(readFact(output, "bytes"));
  const scratch = dirname(await findScratchPath(deps, subject, "dump", options));
  const isOneDisk = (await stat(scratch)).dev === (await stat(files.root)).dev;
  await requireSpace(deps, scratch, isOneDisk ? 2 * bytes : bytes);
  if (subject.data.group === undefined) await requireSpace(deps, files.root, bytes);
  reportWarnings(output, subject, options);
}

async function checkImage(deps: BackupDeps, subject: Subject, major: number, options: Abortable) {
  const { upgrade, databases } = subject.restore;
  const [database] = databases;
  assert(upgrade && database?.revision, "an upgrade has a revision");
  const { image } = database.revision;
  const { namespace } = splitServiceKey(database.key);
  const spec = deps.state.get().services.get(database.key)?.spec;
  const present = spec && findServer(spec)?.image;
  // As in a deploy, an unchanged tag keeps its image unless the policy says otherwise.
  const running = present && withoutPin(present) === image ? present : undefined;
  const request = { namespace, running, policy: upgrade.pullPolicy, signal: options.signal };
  const { environment, volumes = [] } = (await deps.fetchImage?.(image, request)) ?? {};
  const [next] = parseDatabaseVersion(image, environment)?.numbers ?? [];
  if (next !== undefined && next <= major)
    return `It runs PostgreSQL ${major}, and ${withoutPin(image)} has no later major version. Leave out --upgrade-postgres.`;
  const path = upgrade.path ?? findDataPath({ image, environment: {} }, environment);
  if (path === undefined || path.includes("$")) return undefined;
  const own = { target: upgrade.target };
  const mounts = [...volumes.map((target) => ({ target })), own];
  if (resolveMountedPath(mounts, path)?.mount === own) return undefined;
  const target = resolveMountedPath(mounts, path)?.mount.target ?? path;
  return `${withoutPin(image)} keeps its files in ${path}. Mount ${subject.data.volume} at ${target}, and not at ${own.target}.`;
}

/** The dump is committed last, so a node that has it has all the rest too. */
export async function dumpServer(deps: BackupDeps, subject: Subject, options: Reporting) {
  const path = await findScratchPath(deps, subject, "dump", options);
  const notes = await findScratchPath(deps, subject, "download", options);
  await rm(path, { force: true });
  createDirectorySync(notes);
  using watching = new DisposableStack();
  const lowSpace = watchRoom(deps, notes, { signal: abortOnDispose(watching) });
  const signal = AbortSignal.any([options.signal, lowSpace]);
  const { key, commands, run, read } = await openServer(deps, subject, { signal });
  const save = (file: string, content: AsyncIterable<Uint8Array | string>) =>
    createAtomic(file, (temporary) => writeFile(temporary, content, { mode: 0o600, signal }), {
      temporary: file + partialSuffix,
    });
  async function* dump(stamp: string) {
    yield* read(dumpCommand({ type: "postgres" }));
    yield* read(commands.grants);
    await save(join(notes, "summary"), read(commands.summarize));
    await save(join(notes, "settings"), read(commands.readSettings));
    await save(join(notes, "files"), read(commands.readFiles));
    await save(join(notes, "facts"), read(commands.inspect));
    if ((await run(commands.stamp)) !== stamp)
      throw new Error("It was reloaded or got a client meanwhile, so the dump may lack writes.");
  }
  options.report({ step: "dumping", volume: subject.data.volume });
  await explain(`${key} was not dumped.`, options, async () => {
    await save(path, dump(await run(commands.fence)));
  });
}

/** The settings take effect with the next start. */
export async function configureServer(deps: BackupDeps, subject: Subject, options: Reporting) {
  const notes = await findScratchPath(deps, subject, "download", options);
  const { key, commands, run } = await openServer(deps, subject, options);
  const files = await findVolumeFiles(deps, subject, options);
  if (files?.directories.length !== 1)
    throw new BackupError(
      "conflict",
      `The new version of ${key} has not put its files into ${subject.data.volume}. Mount that over its data directory.`,
    );
  await explain(`The settings of ${key} were not carried over.`, options, async () => {
    reportWarnings(await run(commands.writeSettings, join(notes, "settings")), subject, options);
    await run(commands.writeFiles, join(notes, "files"));
  });
}

export async function compareServer(deps: BackupDeps, subject: Subject, options: Reporting) {
  const notes = await findScratchPath(deps, subject, "download", options);
  const { key, commands, run } = await openServer(deps, subject, options);
  const major = Number(readFact(await readFile(join(notes, "facts"), "utf8"), "major"));
  options.report({ step: "checking", volume: subject.data.volume });
  await explain(`The new version of ${key} has failed the comparison.`, options, async () => {
    await run(commands.compare(major), join(notes, "summary"), slowTimeoutMs);
  });
}

/** Lets clients in. A server that is down by now reads the rules at its next start. */
export async function admitClients(deps: BackupDeps, subject: Subject, options: Reporting) {
  await removeFence(deps, subject, options);
  const server = await openServer(deps, subject, options).catch((error: unknown) => {
    if (!(error instanceof BackupError)) throw error;
  });
  await server?.run(server.commands.reload);
}

/** @throws BackupError unless the database's container is running. */
async function openServer(deps: BackupDeps, subject: Subject, { signal }: Abortable) {
  const { service: key } = subject.data;
  const refuse = (problem: string) =>
    new BackupError("conflict", `Cannot upgrade ${key}. ${problem}`);
  const service = key && deps.state.get().services.get(key);
  const id = await findContainer(deps, subject, { signal });
  if (!service || id === undefined) throw refuse(`It is not running. See: skein why ${key}`);
  const { pod, networkMode } = service.spec.template;
  const isShared =
    networkMode === "host" || (pod?.others ?? []).some(({ role }) => role !== "init");
  return {
    key,
    service,
    refuse,
    commands: listUpgradeCommands({ isShared }),
    read: (command: string[]) => streamDump(deps.runtime, { id, command }, { signal }),
    async run(command: string[], file?: string, timeoutMs = quickTimeoutMs) {
      await using input = file === undefined ? undefined : createReadStream(file);
      const limits = { timeoutMs, signal, ...(input && { input }) };
      return await runHook(deps, id, { command, environment: {} }, limits);
    },
  };
}

async function explain(summary: string, { signal }: Abortable, work: () => Promise<void>) {
  await work().catch((error: unknown) => {
    signal.throwIfAborted();
    throw new BackupError("conflict", `${summary} ${describeFailure(error)}`);
  });
}

/** The scripts word their own refusals. */
function describeFailure(error: unknown): string {
  const output = error instanceof HookExitError ? error.output : "";
  return output.startsWith("error: ") ? output.slice("error: ".length) : messageOf(error);
}

function readFact(output: string, name: string): string | undefined {
  return new RegExp(`^${name}=(\\w+)$`, "m").exec(output)?.[1];
}

function reportWarnings(output: string, { data }: Subject, { report }: Reporting): void {
  for (const [, text] of output.matchAll(/^warning: (.*)$/gm))
    report({ step: "working", volume: data.volume, warning: `${data.service}: ${text}` });
}
