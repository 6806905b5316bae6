import { readdir, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { codeOf, taskId } from "../../../../lib/index.ts";
import { writeFileAtomic } from "../../../../lib/io/atomic-file.ts";
import type { Container } from "../../container-runtime.ts";
import { isAlive, readIdentity, readIfPresent } from "./process-supervisor.ts";

export const containerIdPattern = /^[0-9a-f]{16}$/;
export const recordFile = "container.json";
const lostExitCode = 255;

const recordSchema = z.object({
  version: z.literal(1),
  id: z.string().regex(containerIdPattern),
  name: z.string(),
  taskId: z.string(),
  labels: z.record(z.string(), z.string()),
  /** Process ids start anew with the machine. */
  bootId: z.string(),
  argv: z.array(z.string()),
  environment: z.record(z.string(), z.string()),
  workingDirectory: z.string(),
  stopSignal: z.string().optional(),
  /** The commands that make, and enter, the mount namespace in which it has the cluster's names. */
  names: z
    .object({ create: z.array(z.string()), enter: z.array(z.string()), env: z.string() })
    .optional(),
  /** It shares the ports of another. */
  isGuest: z.literal(true).optional(),
  endpoints: z.array(z.object({ target: z.number(), address: z.string(), port: z.number() })),
  hostPorts: z.array(
    z.object({ target: z.number(), hostPort: z.number(), protocol: z.enum(["tcp", "udp"]) }),
  ),
});

/** What a container of the process runtime was made of; written once, before it starts. */
export type ProcessRecord = z.infer<typeof recordSchema>;

export function containerOf(
  state: Container["state"],
  { record, processId }: { readonly record: ProcessRecord; readonly processId: number | undefined },
): Container {
  const { id, labels, endpoints, hostPorts, isGuest } = record;
  const known = { id, taskId: taskId(record.taskId), labels, state };
  if (state.kind !== "running") return { ...known, endpoints: [], hostPorts: [] };
  const ports = endpoints.map(({ target }) => target);
  const declared = { tcp: ports, udp: ports };
  return {
    ...known,
    endpoints,
    hostPorts,
    ...(processId !== undefined && { pid: processId }),
    ...(!isGuest && { network: { declared, ...(record.names && { hasNames: true }) } }),
  };
}

export async function writeRecord(folder: string, record: ProcessRecord): Promise<void> {
  await writeFileAtomic(join(folder, recordFile), JSON.stringify(record));
}

/** Absent when the folder is not (yet, or no longer) that of a container. */
export async function readRecord(folder: string): Promise<ProcessRecord | undefined> {
  const text = await readIfPresent(join(folder, recordFile));
  if (text === undefined) return undefined;
  try {
    return recordSchema.safeParse(JSON.parse(text)).data;
  } catch {
    return undefined; // Not JSON: not written by this runtime.
  }
}

export async function listContainerIds(containersFolder: string): Promise<readonly string[]> {
  const names = await readdir(containersFolder);
  return names.filter((name) => containerIdPattern.test(name)).toSorted();
}

/** Read anew from the files and /proc each time: nothing that is remembered can be wrong. */
export async function readState(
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
    // Between the program's end and the written exit code, or before the program's start.
    const startedAtMs = (await modifiedAtMs(join(folder, "supervisor"))) ?? 0;
    return program === undefined ? { kind: "created" } : { kind: "running", startedAtMs };
  }
  const late = await readExit(folder); // Written while we looked elsewhere.
  if (late !== undefined) return late;
  try {
    await writeFile(join(folder, "exit"), `${lostExitCode} lost\n`);
  } catch (error) {
    if (codeOf(error) === "ENOENT") return { kind: "created" }; // Removed meanwhile.
    // A full disk, most likely. It has ended all the same, and somebody waits for that.
    return lostExit((await modifiedAtMs(join(folder, "supervisor"))) ?? 0);
  }
  return (await readExit(folder)) ?? { kind: "created" };
}

/** Forgets that it ran; what it has written and printed stays. */
export async function clearRun(folder: string): Promise<void> {
  // The end last: as long as it is there nothing else is looked at.
  for (const file of ["program", "supervisor", "exit"]) {
    await rm(join(folder, file), { force: true });
  }
}

/** Of one that could not be started again: it has ended, as before. */
export async function noteNotStarted(folder: string): Promise<void> {
  await writeFile(join(folder, "exit"), `${lostExitCode}\n`, { flag: "wx" }).catch(
    (error: unknown) => {
      if (codeOf(error) !== "EEXIST") throw error;
    },
  );
}

function lostExit(finishedAtMs: number): Container["state"] {
  return {
    kind: "exited",
    exitCode: lostExitCode,
    finishedAtMs,
    isOomKilled: false,
    error: "The exit code is not known: the machine or the supervising shell ended first.",
    isInterrupted: true,
  };
}

async function readExit(folder: string): Promise<Container["state"] | undefined> {
  const path = join(folder, "exit");
  const found = /^(\d{1,3})( lost)?\n/.exec((await readIfPresent(path)) ?? "");
  if (found === null) return undefined;
  const finishedAtMs = (await modifiedAtMs(path)) ?? 0;
  if (found[2] !== undefined) return lostExit(finishedAtMs);
  return {
    kind: "exited",
    exitCode: Number(found[1]),
    finishedAtMs,
    isOomKilled: false,
    error: "",
  };
}

async function modifiedAtMs(path: string): Promise<number | undefined> {
  try {
    return (await stat(path)).mtimeMs;
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    throw error;
  }
}
