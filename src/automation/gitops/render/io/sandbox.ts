// Runs Helm, Kustomize and SOPS under bubblewrap.

import type { Socket } from "node:net";
import type { Abortable } from "../../../../lib/index.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { maxMemoryBytes, maxOutputBytes } from "../limits.ts";
import { RenderError, renderFailure } from "../rendered.ts";
import { requireProgram, runLimited } from "./run-limited.ts";

/** Where a program sees the checkout. */
export const sandboxRoot = "/repository";
const serverPort = 8001;
/** Where a program reaches `onConnection`. The loopback interface is the sandbox's own. */
export const sandboxUrl = `http://127.0.0.1:${serverPort}`;

type Options = Abortable & {
  /** The file or directory that errors name. */
  readonly subject: string;
  readonly checkout?: string;
  /** Contents by absolute path. They exist only in the sandbox's memory, and may cover a file. */
  readonly files: ReadonlyMap<string, string | Uint8Array>;
  readonly env?: Readonly<Record<string, string>>;
  readonly onConnection?: (socket: Socket) => void;
};

/**
 * The program sees itself, its libraries, the checkout and `files`, all read-only. It has no
 * network but {@link sandboxUrl}, no capabilities, and none of the daemon's variables.
 */
export async function runSandboxed(
  [name, ...args]: readonly [string, ...string[]],
  { subject, checkout, files, env, onConnection, signal }: Options,
): Promise<Buffer> {
  const program = requireProgram(name);
  const programs = new Map([[name, program]]);
  if (onConnection) programs.set("node", process.execPath);
  const launcher = [
    "node",
    "--no-warnings",
    "--eval",
    `(${listenAndExecute})(${serverPort})`,
    "--",
  ];
  const libraries = await Promise.all(programs.values().map((path) => listLibraries(path, signal)));
  const command = [
    requireProgram("bwrap", "bubblewrap"),
    ["--unshare-all", "--die-with-parent", "--cap-drop", "ALL"],
    [...programs].flatMap(([alias, path]) => ["--ro-bind", path, `/bin/${alias}`]),
    [...new Set(libraries.flat())].flatMap((path) => ["--ro-bind", path, path]),
    checkout === undefined ? [] : ["--ro-bind", checkout, sandboxRoot],
    [...files.keys()].flatMap((path, index) => ["--ro-bind-data", `${3 + index}`, path]),
    ["--remount-ro", "/", "--setenv", "PATH", "/bin", "--"],
    onConnection ? launcher : [],
    [name, ...args],
  ].flat();
  const outcome = await runLimited(command, {
    env: { HOME: "/nonexistent", GOMAXPROCS: "2", GOTRACEBACK: "none", ...env },
    inputs: [...files.values()],
    onConnection,
    signal,
  });
  if (outcome.kind === "done") return outcome.stdout;
  const failure = (cause: string) => renderFailure(`${subject}: ${name} ${cause}`);
  if (outcome.kind === "overflow")
    throw failure(
      `exceeds the limit of ${formatBytes(maxOutputBytes)} of output. Split the source.`,
    );
  const { stderr, isKilled } = outcome;
  if (isKilled)
    throw new RenderError(
      "unavailable",
      `${subject}: ${name} was killed. Check the leader's free memory.`,
    );
  if (stderr.startsWith("bwrap: "))
    throw new RenderError(
      "unavailable",
      `Cannot run ${name} in a sandbox (${stderr}). The daemon must be allowed to create namespaces, and ${program} must be the program itself, not a script.`,
    );
  if (/^fatal error: .*(?:out of|allocate) memory/m.test(stderr))
    throw failure(
      `exceeds the limit of ${formatBytes(maxMemoryBytes)} of memory. Check for a loop.`,
    );
  throw failure(
    `failed: ${stderr.replaceAll(`${sandboxRoot}/`, "").replaceAll(/^Error: |\s*Use --debug .*|^(?:level=|[IWE]\d{4} ).*\n/gm, "")}`,
  );
}

/**
 * Runs in the sandbox, from its source text. A socket stays in the network namespace in which it
 * was created, so the daemon can serve this one without giving the program a way out.
 */
function listenAndExecute(port: number): void {
  const command = process.argv.slice(1);
  const listener = process.getBuiltinModule("node:net").createServer();
  listener.listen(port, "127.0.0.1", () =>
    process.send?.("listener", listener, () =>
      process.execve?.(`/bin/${command[0]}`, command, process.env),
    ),
  );
}

/** Empty for a static program. The shell adds the loader, which `ldd` omits if it is all that is needed. */
async function listLibraries(program: string, signal: AbortSignal): Promise<readonly string[]> {
  const outcome = await runLimited(["ldd", program, "/bin/sh"], { env: {}, signal });
  return (outcome.kind === "done" && outcome.stdout.toString().match(/\/\S+(?= \(0x)/g)) || [];
}
