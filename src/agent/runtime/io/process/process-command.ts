// Resolves a task template to the command line and environment of a host process.

import { constants } from "node:fs";
import { access, stat } from "node:fs/promises";
import { userInfo } from "node:os";
import { isAbsolute, join, resolve } from "node:path";
import { findProgram, listProgramPaths } from "../../../../lib/io/find-program.ts";
import { withRemedy } from "../../../../model/reasons/failure.ts";
import { type TaskTemplate, withoutPin } from "../../../../model/spec/index.ts";
import { RuntimeError } from "../../errors.ts";
import type { ProcessRecord } from "./process-record.ts";

/** The variables inherited from the daemon. Others may hold its secrets. */
const inherited = ["PATH", "HOME", "USER", "LOGNAME", "LANG", "LC_ALL", "TZ", "TMPDIR"];
export const defaultPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/** Shells drop variables whose names do not match this. */
const shellName = /^[A-Za-z_][A-Za-z0-9_]*$/;

export type ProcessImage =
  | { readonly kind: "folder"; readonly path: string; readonly program: string | undefined }
  | { readonly kind: "program"; readonly path: string };

/** Resolves an image name to a directory, an executable's path or a command on PATH. */
export async function resolveImage(image: string): Promise<ProcessImage> {
  if (isAbsolute(image)) {
    if (await isExecutableFile(image)) return { kind: "program", path: image };
    if (await isFolder(image)) {
      const program =
        (await findFirstExecutable([join(image, "run"), join(image, "start")])) ?? undefined;
      return { kind: "folder", path: image, program };
    }
  } else if (!image.includes("/")) {
    const path = findProgram(image, process.env["PATH"] ?? defaultPath);
    if (path !== undefined) return { kind: "program", path };
  }
  const cause = (name: string) =>
    `The process runtime has no container images, and ${name} is neither a directory nor an executable on this node`;
  const remedy = "give an absolute path or a command on PATH, or run a container engine";
  const unpinned = withoutPin(image);
  throw new RuntimeError("image_not_found", `${cause(image)}: ${remedy}.`, {
    reason: "image_unavailable",
    details: { image: unpinned, summary: cause(unpinned), remedy, isNodeSpecific: true },
  });
}

/**
 * Returns when an image's executable was last replaced, in wall-clock ms, or 0 if it is missing.
 */
export async function readImageChangedAtMs(image: string): Promise<number> {
  try {
    const found = await resolveImage(image);
    const path = found.kind === "folder" ? (found.program ?? found.path) : found.path;
    // Use ctime, because copy tools preserve mtime.
    return (await stat(path)).ctimeMs;
  } catch {
    return 0;
  }
}

export const attachUnsupportedMessage =
  "The process runtime does not support attaching. Add -d and read the logs, or run a container engine.";

/**
 * Rejects options that cannot be ignored safely. The runtime documents those that it does not
 * enforce.
 */
export function assertSupportedByProcess({
  mounts,
  user,
  engine,
  volumesFrom,
  volumeSources,
  startsAttached,
  networkMode,
}: Pick<
  TaskTemplate,
  "mounts" | "user" | "engine" | "volumesFrom" | "volumeSources" | "startsAttached" | "networkMode"
>): void {
  if (startsAttached) throw new RuntimeError("invalid_request", attachUnsupportedMessage);
  if (networkMode === "none") {
    throw new RuntimeError(
      "invalid_request",
      ...withRemedy(
        "The process runtime cannot disable networking (network_mode: none)",
        "leave it out, or run a container engine",
      ),
    );
  }
  // Disabling the TTY or stdin is fine: processes never have them.
  const { tty, openStdin, ...others } = engine ?? {};
  const [option] = Object.keys({ ...others, ...(tty && { tty }), ...(openStdin && { openStdin }) });
  if (option !== undefined) {
    const optionName = option.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
    throw new RuntimeError(
      "invalid_request",
      ...withRemedy(
        `The process runtime does not support container engine options (${optionName})`,
        "leave it out, or run a container engine",
      ),
    );
  }
  const mount = mounts[0];
  if (mount !== undefined) {
    throw new RuntimeError(
      "invalid_request",
      ...withRemedy(
        `The process runtime cannot mount ${mount.target}, because its programs use the host's filesystem`,
        "name the host path directly, or run a container engine",
      ),
    );
  }
  if (volumesFrom !== undefined || volumeSources !== undefined) {
    throw new RuntimeError(
      "invalid_request",
      ...withRemedy(
        "The process runtime does not support inheriting mounts (volumes_from)",
        "leave it out, or run a container engine",
      ),
    );
  }
  const name = user?.split(":")[0];
  const { uid, username } = userInfo();
  if (name !== undefined && name !== String(uid) && name !== username) {
    throw new RuntimeError(
      "invalid_request",
      ...withRemedy(
        `The process runtime runs programs as ${username}, not as ${user}`,
        "leave the user out, or run a container engine",
      ),
    );
  }
}

/** Returns the command line, with the executable as an absolute path. */
export async function resolveArgv(
  { image, entrypoint, command = [] }: TaskTemplate,
  environment: Readonly<Record<string, string>>,
): Promise<{ readonly argv: readonly string[]; readonly imageFolder: string | undefined }> {
  const found = await resolveImage(image);
  const imageFolder = found.kind === "folder" ? found.path : undefined;
  const ownProgram = found.kind === "folder" ? found.program : found.path;
  const executable = entrypoint ?? (ownProgram === undefined ? [] : [ownProgram]);
  const [name, ...rest] = [...executable, ...command];
  if (name === undefined) {
    throw new RuntimeError(
      "invalid_request",
      `The directory ${image} has no executable named "run" or "start". Add one, or set a command.`,
    );
  }
  const path = await resolveProgram(name, imageFolder, environment["PATH"] ?? defaultPath);
  if (path === undefined) {
    // Users often pass a whole command line as the executable, and it may contain a password.
    throw new RuntimeError(
      "invalid_request",
      `The command ${name.replace(/\s.*/s, " …")} is not an executable file on this node.`,
      { reason: "command_not_found", details: { isNodeSpecific: true } },
    );
  }
  return { argv: [path, ...rest], imageFolder };
}

async function resolveProgram(
  name: string,
  imageFolder: string | undefined,
  path: string,
): Promise<string | undefined> {
  const inImage = imageFolder === undefined ? [] : [resolve(imageFolder, name)];
  if (isAbsolute(name)) return await findFirstExecutable([name]);
  if (name.includes("/")) return await findFirstExecutable(inImage);
  return await findFirstExecutable([...inImage, ...listProgramPaths(name, path)]);
}

/**
 * Builds a program's environment from the inherited variables, the template and its assigned ports.
 * With `sharesNetwork`, the ports are those of the pod's main program, so `PORT` gets no default.
 */
export function buildProcessEnvironment(
  template: TaskTemplate,
  ports: readonly { readonly target: number; readonly port: number }[],
  {
    listenAddress,
    sharesNetwork,
  }: { readonly listenAddress: string; readonly sharesNetwork: boolean },
): Readonly<Record<string, string>> {
  const base = Object.fromEntries(
    inherited.flatMap((name) => {
      const value = process.env[name];
      return value === undefined ? [] : [[name, value]];
    }),
  );
  const assigned = Object.fromEntries(
    ports.map(({ target, port }) => [`SKEIN_PORT_${target}`, String(port)]),
  );
  const environment = { ...base, ...template.environment, ...assigned };
  if (ports.length === 0) return environment;
  // A `PORT` that names an exposed port is mapped to the assigned one. Any other value is kept.
  const requestedPort = template.environment["PORT"];
  const first =
    requestedPort === undefined && !sharesNetwork
      ? ports[0]
      : ports.find(({ target }) => String(target) === requestedPort);
  const port = first === undefined ? {} : { PORT: String(first.port) };
  return { ...environment, ...port, SKEIN_ADDRESS: listenAddress };
}

/**
 * A Node script that execs the program in a record with its full environment. Node ignores SIGPIPE
 * and SIGXFSZ, which the program would inherit. Signals with a handler are reset by exec.
 */
const launcher = `
for (const name of ["SIGPIPE", "SIGXFSZ"]) process.on(name, () => {});
const { argv, environment } = JSON.parse(require("fs").readFileSync(process.argv[1], "utf8"));
process.execve(argv[0], argv, environment);
`;

/**
 * Returns the command for the supervisor shell. Shells drop variables with unusual names, and
 * arguments are visible to all users, so in that case the launcher reads them from the record.
 */
export function buildLaunchCommand(
  { argv, environment }: Pick<ProcessRecord, "argv" | "environment">,
  recordPath: string,
): Pick<ProcessRecord, "argv" | "environment"> {
  if (Object.keys(environment).every((name) => shellName.test(name))) return { argv, environment };
  return {
    argv: [process.execPath, "--no-warnings", "-e", launcher, recordPath],
    environment: { PATH: environment["PATH"] ?? defaultPath },
  };
}

/**
 * Unlike `findProgram`, does not block the daemon: a task's paths may be on a file server that hangs.
 */
async function findFirstExecutable(paths: readonly string[]): Promise<string | undefined> {
  for (const path of paths) if (await isExecutableFile(path)) return path;
  return undefined;
}

async function isExecutableFile(path: string): Promise<boolean> {
  try {
    await access(path, constants.X_OK);
    return (await stat(path)).isFile();
  } catch {
    return false;
  }
}

export async function isFolder(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory();
  } catch {
    return false;
  }
}
