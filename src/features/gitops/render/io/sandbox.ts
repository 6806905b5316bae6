// Runs Helm, Kustomize and SOPS under bubblewrap.

import type { Abortable } from "../../../../lib/index.ts";
import { formatBytes } from "../../../../lib/units.ts";
import { maxMemoryBytes, maxOutputBytes } from "../limits.ts";
import { RenderError } from "../rendered.ts";
import { findProgram, runLimited } from "./run-limited.ts";

/** Where a program sees the checkout. */
export const sandboxRoot = "/repository";

type Options = Abortable & {
  /** The file or directory that errors name. */
  readonly subject: string;
  readonly checkout?: string;
  /** Contents by absolute path. They exist only in the sandbox's memory, and may cover a file. */
  readonly files: ReadonlyMap<string, string | Uint8Array>;
  readonly env?: Readonly<Record<string, string>>;
};

/**
 * The program sees itself, its libraries, the checkout and `files`, all read-only. It has no
 * network, no capabilities, and none of the daemon's variables.
 */
export async function runSandboxed(
  [name, ...args]: readonly [string, ...string[]],
  { subject, checkout, files, env, signal }: Options,
): Promise<Buffer> {
  const program = await findProgram(name);
  const command = [
    await findProgram("bwrap", "bubblewrap"),
    ["--unshare-all", "--die-with-parent", "--cap-drop", "ALL"],
    ["--ro-bind", program, `/bin/${name}`],
    (await listLibraries(program, signal)).flatMap((path) => ["--ro-bind", path, path]),
    checkout === undefined ? [] : ["--ro-bind", checkout, sandboxRoot],
    [...files.keys()].flatMap((path, index) => ["--ro-bind-data", `${3 + index}`, path]),
    ["--remount-ro", "/", "--setenv", "PATH", "/bin", "--", name, ...args],
  ].flat();
  const outcome = await runLimited(command, {
    env: { HOME: "/nonexistent", GOMAXPROCS: "2", GOTRACEBACK: "none", ...env },
    inputs: [...files.values()],
    signal,
  });
  if (outcome.kind === "done") return outcome.stdout;
  const failure = (cause: string) =>
    new RenderError("render_failed", `${subject}: ${name} ${cause}`);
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
    `failed: ${stderr.replaceAll(`${sandboxRoot}/`, "").replaceAll(/^Error: |\s*Use --debug .*/gm, "")}`,
  );
}

/** Empty for a static program. The shell adds the loader, which `ldd` omits if it is all that is needed. */
async function listLibraries(program: string, signal: AbortSignal): Promise<readonly string[]> {
  const outcome = await runLimited(["ldd", program, "/bin/sh"], { env: {}, signal });
  return (outcome.kind === "done" && outcome.stdout.toString().match(/\/\S+(?= \(0x)/g)) || [];
}
