// Runs the `docker` CLI on the user's host.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import type { LocalImageInfo } from "../../../../agent/runtime/image-store.ts";
import {
  parseImageInspection,
  readPodmanFingerprint,
} from "../../../../agent/runtime/io/image-fingerprint.ts";
import { type DeployContext, DeployError } from "../../../../api/client/deploy-context.ts";
import { codeOf } from "../../../../lib/index.ts";

export type DockerCommand = {
  readonly args: readonly string[];
  readonly input?: string | undefined;
  readonly variables?: Readonly<Record<string, string>>;
};

const permissionHint =
  "\nImages are built with your local Docker. To get access, run this and log in again: sudo usermod -aG docker $(whoami)";

/** Spawns `docker` with the user's own context, credentials and builders. */
function start(context: DeployContext, { args, input, variables }: DockerCommand) {
  const { workingDirectory: cwd, environment, signal } = context;
  const child = spawn("docker", args, { cwd, env: { ...environment, ...variables }, signal });
  // If it exits before reading its input, it reports the cause itself.
  child.stdin.on("error", () => undefined).end(input);
  const succeeded = once(child, "close").then(
    ([status]) => status === 0,
    (error: unknown) => {
      if (codeOf(error) !== "ENOENT") throw error;
      throw new DeployError(
        "failed",
        "Cannot build: the `docker` command was not found on this host. Install it; or, to run the cluster's images: skein up --no-build",
      );
    },
  );
  return { child, succeeded };
}

/** Passes the command's output to `read`. @throws DeployError with its stderr if it fails. */
export async function readDocker<Result>(
  context: DeployContext,
  args: readonly string[],
  read: (output: AsyncIterable<Uint8Array>) => Promise<Result>,
): Promise<Result> {
  const { child, succeeded } = start(context, { args });
  const result = read(child.stdout);
  const [isSuccess, stderr] = await Promise.all([
    succeeded,
    text(child.stderr),
    result.catch(() => child.stdout.destroy()),
  ]);
  if (isSuccess) return await result;
  // A failure without stderr means that the reader failed first, so throw the reader's error.
  if (stderr === "") await result;
  throw new DeployError(
    "failed",
    `docker ${args.join(" ")}: ${stderr.trim()}${dockerErrorHint(stderr)}`,
  );
}

/** Returns a hint to append to an error of `docker`, or "" if there is none. */
export function dockerErrorHint(stderr: string): string {
  return /permission denied while trying to connect/i.test(stderr) ? permissionHint : "";
}

/** Runs the command and returns whether it succeeded. All of its output goes to `onOutput`. */
export async function runDocker(
  context: DeployContext,
  command: DockerCommand,
  onOutput: (text: string) => void,
): Promise<boolean> {
  const { child, succeeded } = start(context, command);
  for (const output of [child.stdout, child.stderr])
    output.setEncoding("utf8").on("data", onOutput);
  return await succeeded;
}

export async function findLocalImage(
  context: DeployContext,
  image: string,
): Promise<LocalImageInfo | undefined> {
  try {
    const [inspection] = JSON.parse(await readDocker(context, ["image", "inspect", image], text));
    const info = parseImageInspection(inspection);
    // Podman's default storage driver. Docker's are `overlay2` and `overlayfs`.
    if (inspection.GraphDriver?.Name !== "overlay") return info;
    const fingerprint = await readDocker(
      context,
      ["image", "save", info.id],
      readPodmanFingerprint,
    );
    return { ...info, fingerprint };
  } catch (error) {
    if (error instanceof DeployError && /no such image|image not known/i.test(error.message))
      return undefined;
    throw error;
  }
}
