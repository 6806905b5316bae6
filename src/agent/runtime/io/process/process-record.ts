// The on-disk record and state files of a process runtime container.

import { readdir, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { codeOf, ignoreCodes, taskId } from "../../../../lib/index.ts";
import { writeFileAtomic } from "../../../../lib/io/atomic-file.ts";
import type { Container } from "../../container-runtime.ts";
import { isAlive, readIdentity, readIfPresent } from "./process-supervisor.ts";

export const containerIdPattern = /^[0-9a-f]{16}$/;
export const recordFile = "container.json";
const unknownExitCode = 255;

const recordSchema = z.object({
  version: z.literal(1),
  id: z.string().regex(containerIdPattern),
  name: z.string(),
  taskId: z.string(),
  labels: z.record(z.string(), z.string()),
  /** Process ids are only valid within one boot. */
  bootId: z.string(),
  argv: z.array(z.string()),
  environment: z.record(z.string(), z.string()),
  workingDirectory: z.string(),
  stopSignal: z.string().optional(),
  /** Service discovery: the commands that create and enter its mount namespace. */
  names: z
    .object({ create: z.array(z.string()), enter: z.array(z.string()), env: z.string() })
    .optional(),
  /** Whether it shares another container's ports, as a sidecar does. */
  isGuest: z.literal(true).optional(),
  endpoints: z.array(z.object({ target: z.number(), address: z.string(), port: z.number() })),
  hostPorts: z.array(
    z.object({ target: z.number(), hostPort: z.number(), protocol: z.enum(["tcp", "udp"]) }),
  ),
});

/** The resolved configuration of a container, written before it starts. */
export type ProcessRecord = z.infer<typeof recordSchema>;

export function toProcessContainer(
  state: Container["state"],
  { record, processId }: { readonly record: ProcessRecord; readonly processId: number | undefined },
): Container {
  const { id, labels, endpoints, hostPorts, isGuest } = record;
  const base = { id, taskId: taskId(record.taskId), labels, state };
  if (state.kind !== "running") return { ...base, endpoints: [], hostPorts: [] };
  const ports = endpoints.map(({ target }) => target);
  const declared = { tcp: ports, udp: ports };
  return {
    ...base,
    endpoints,
    hostPorts,
    ...(processId !== undefined && { pid: processId }),
    ...(!isGuest && { network: { declared, ...(record.names && { hasNames: true }) } }),
  };
}

export async function writeProcessRecord(folder: string, record: ProcessRecord): Promise<void> {
  await writeFileAtomic(join(folder, recordFile), JSON.stringify(record));
}

/** Returns undefined if the directory has no valid record. */
export async function readProcessRecord(folder: string): Promise<ProcessRecord | undefined> {
  const text = await readIfPresent(join(folder, recordFile));
  if (text === undefined) return undefined;
  try {
    return recordSchema.safeParse(JSON.parse(text)).data;
  } catch {
    return undefined; // Invalid JSON was not written by this runtime.
  }
}

export async function listContainerIds(containersFolder: string): Promise<readonly string[]> {
  const names = await readdir(containersFolder);
  return names.filter((name) => containerIdPattern.test(name)).toSorted();
}

/** Derives the state from the container's files and /proc, without any cache. */
export async function readProcessState(
  folder: string,
  record: ProcessRecord,
  bootId: string,
): Promise<Container["state"]> {
  const ended = await readExit(folder);
  if (ended !== undefined) return ended;
  const supervisor = await readIdentity(folder, "supervisor");
  if (supervisor === undefined) return { kind: "created" };
  const program = await readIdentity(folder, "program");
  const isSameBoot = record.bootId === bootId;
  if (isSameBoot && program !== undefined && (await isAlive(program))) {
    const startedAtMs = (await modifiedAtMs(join(folder, "program"))) ?? 0;
    return { kind: "running", startedAtMs };
  }
  if (isSameBoot && (await isAlive(supervisor))) {
    // The program has not started yet, or its exit code is about to be written.
    const startedAtMs = (await modifiedAtMs(join(folder, "supervisor"))) ?? 0;
    return program === undefined ? { kind: "created" } : { kind: "running", startedAtMs };
  }
  const late = await readExit(folder); // It may have been written since the first read.
  if (late !== undefined) return late;
  try {
    await writeFile(join(folder, "exit"), `${unknownExitCode} lost\n`);
  } catch (error) {
    if (codeOf(error) === "ENOENT") return { kind: "created" }; // Removed in the meantime.
    // Probably a full disk. Report the exit anyway, since callers wait for it.
    return unknownExitState((await modifiedAtMs(join(folder, "supervisor"))) ?? 0);
  }
  return (await readExit(folder)) ?? { kind: "created" };
}

/** Deletes the state files of the last run. The program's files and logs are kept. */
export async function clearRun(folder: string): Promise<void> {
  // Delete `exit` last: while it exists, the other files are ignored.
  for (const file of ["program", "supervisor", "exit"]) {
    await rm(join(folder, file), { force: true });
  }
}

/** Marks a container as exited again after a failed restart. */
export async function markRestartFailed(folder: string): Promise<void> {
  await writeFile(join(folder, "exit"), `${unknownExitCode}\n`, { flag: "wx" }).catch(
    ignoreCodes("EEXIST"),
  );
}

function unknownExitState(finishedAtMs: number): Container["state"] {
  return {
    kind: "exited",
    exitCode: unknownExitCode,
    finishedAtMs,
    isOomKilled: false,
    error: "The exit code is unknown, because the host rebooted or the supervisor shell died.",
    isInterrupted: true,
  };
}

async function readExit(folder: string): Promise<Container["state"] | undefined> {
  const path = join(folder, "exit");
  const found = /^(\d{1,3})( lost)?\n/.exec((await readIfPresent(path)) ?? "");
  if (found === null) return undefined;
  const finishedAtMs = (await modifiedAtMs(path)) ?? 0;
  if (found[2] !== undefined) return unknownExitState(finishedAtMs);
  return {
    kind: "exited",
    exitCode: Number(found[1]),
    finishedAtMs,
    isOomKilled: false,
    error: "",
  };
}

async function modifiedAtMs(path: string): Promise<number | undefined> {
  return (await stat(path).catch(ignoreCodes("ENOENT")))?.mtimeMs;
}
