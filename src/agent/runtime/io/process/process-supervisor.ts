import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { codeOf, ignoreCodes } from "../../../../lib/index.ts";

/**
 * The supervisor: one shell per container (about 1 MB, against 45 MB for Node). It starts the
 * program, outlives the daemon and writes the exit code to a file.
 *
 * - The program runs in the foreground, because background jobs ignore SIGINT and SIGQUIT.
 * - It leads its own session, so that a signal to its group spares the supervisor.
 * - Its /proc stat line is saved before exec. Pid and start time identify it uniquely.
 * - Output goes to files, since a pipe would have no reader while the daemon is down. The daemon
 * adds the timestamps.
 * - When the program exits, the rest of its group is killed, as in a container.
 */
const supervisorScript = `
folder=$1; shift
read -r stat <"/proc/$$/stat" && printf '%s\\n' "$stat" >"$folder/supervisor" || exit 126
"$0" /bin/sh -c 'folder=$1; shift
read -r stat <"/proc/$$/stat" && printf "%s\\n" "$stat" >"$folder/program" || exit 126
exec "$@"' program "$folder" "$@" </dev/null >>"$folder/stdout" 2>>"$folder/stderr"
code=$?
read -r leader rest <"$folder/program" && kill -9 "-$leader"
printf '%s\\n' "$code" >"$folder/exit"
`;

/**
 * Parses the command line of a supervisor of any version. Returns undefined for other processes.
 */
export function parseSupervisorArgv(
  argv: readonly string[],
): { readonly folder: string; readonly service: string } | undefined {
  const [shell, , script = "", , folder] = argv;
  if (shell !== "/bin/sh" || folder === undefined || !script.includes('>"$folder/supervisor"')) {
    return undefined;
  }
  return { folder, service: /\n# (.+)\n$/.exec(script)?.[1] ?? "" };
}

/** Identifies a process even if its pid is later reused. */
export type ProcessIdentity = { readonly processId: number; readonly startTicks: number };

/** Spawns a container's supervisor. Does not wait for the program to start. */
export async function spawnSupervisor(options: {
  readonly setsidPath: string;
  readonly folder: string;
  /** Embedded in the command line, to identify an orphan whose directory is gone. */
  readonly service: string;
  /** A command prefix that execs the supervisor, such as in a new namespace. */
  readonly wrapper: readonly string[];
  readonly argv: readonly string[];
  readonly environment: Readonly<Record<string, string>>;
  readonly workingDirectory: string;
}): Promise<void> {
  const comment = `# ${options.service.replace(/[^\w./-]/g, "")}\n`; // Sanitized, so that it stays a shell comment.
  const argv = [
    "-c",
    supervisorScript + comment,
    options.setsidPath,
    options.folder,
    ...options.argv,
  ];
  const [command = "", ...rest] = [...options.wrapper, "/bin/sh", ...argv];
  const child = spawn(command, rest, {
    cwd: options.workingDirectory,
    env: options.environment,
    detached: true,
    stdio: "ignore",
  });
  await once(child, "spawn");
  child.unref();
}

/** Returns undefined if the process has not written the file. */
export async function readIdentity(
  folder: string,
  file: "supervisor" | "program",
): Promise<ProcessIdentity | undefined> {
  return parseStat(await readIfPresent(join(folder, file)))?.identity;
}

/** Whether this exact process exists and is not a zombie. */
export async function isAlive({ processId, startTicks }: ProcessIdentity): Promise<boolean> {
  const stat = parseStat(await readIfPresent(`/proc/${processId}/stat`));
  return stat?.identity.startTicks === startTicks && stat.state !== "Z" && stat.state !== "X";
}

/** Much cheaper than {@link isAlive}, but also true for a zombie or a reused pid. */
export function isPidInUse({ processId }: ProcessIdentity): boolean {
  try {
    return process.kill(processId, 0);
  } catch (error) {
    return codeOf(error) !== "ESRCH";
  }
}

/** Signals the program's process group. Returns false if it has already exited. */
export async function signalGroup(leader: ProcessIdentity, signal: string): Promise<boolean> {
  if (!(await isAlive(leader))) return false;
  try {
    process.kill(-leader.processId, signal);
    return true;
  } catch (error) {
    if (codeOf(error) === "ESRCH") return false;
    throw error;
  }
}

export async function readIfPresent(path: string): Promise<string | undefined> {
  return await readFile(path, "utf8").catch(ignoreCodes("ENOENT", "ESRCH", "ENOTDIR"));
}

/** Parses fields 3, 4 and 22 of /proc/PID/stat. The name before them can contain anything. */
export function parseStat(line: string | undefined):
  | {
      readonly identity: ProcessIdentity;
      readonly state: string;
      readonly parentId: number;
    }
  | undefined {
  if (line === undefined) return undefined;
  const processId = Number.parseInt(line, 10);
  const fields = line.slice(line.lastIndexOf(")") + 2).split(" ");
  const startTicks = Number(fields[19]);
  if (!Number.isInteger(processId) || processId <= 1 || !Number.isInteger(startTicks)) {
    return undefined;
  }
  return {
    identity: { processId, startTicks },
    state: fields[0] ?? "",
    parentId: Number(fields[1]),
  };
}
