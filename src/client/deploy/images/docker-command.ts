// Runs the `docker` CLI on the user's host.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import type { LocalImageInfo } from "../../../agent/runtime/image-store.ts";
import {
  parseImageInspection,
  readPodmanFingerprint,
} from "../../../agent/runtime/io/image-fingerprint.ts";
import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import { codeOf } from "../../../lib/index.ts";
import { isPlatformCompatible, normalizePlatform } from "../../../model/spec/images/platform.ts";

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

/** One platform of an image in the user's engine. */
export type LocalVariant = LocalImageInfo & {
  /** The `--platform` that selects it, if the engine would otherwise choose another. */
  readonly selector?: string;
  /** When a build last produced it, even from the cache, by the engine's clock. */
  readonly builtAtMs?: number | undefined;
};

/**
 * Returns what a local image has for each of the platforms, in their order. If it has none of them,
 * the only item is the engine's default variant. The list is empty if the image does not exist.
 */
export async function findLocalVariants(
  context: DeployContext,
  image: string,
  platforms: readonly string[],
): Promise<readonly LocalVariant[]> {
  const found = await inspectLocalImage(context, image);
  if (found === undefined) return [];
  const { info, isIndex } = found;
  const variants: LocalVariant[] = [];
  for (const platform of platforms) {
    if (info.platform === normalizePlatform(platform)) variants.push(info);
    else if (isIndex) variants.push(...(await inspectVariant(context, info, platform)));
  }
  return variants.length > 0 ? variants : [info];
}

/** Whether a variant runs on one of the platforms. Every variant fits an empty list. */
export function fitsAny({ platform }: LocalVariant, platforms: readonly string[]): boolean {
  const fits = (written: string) => {
    const wanted = normalizePlatform(written);
    return wanted.endsWith("/") || isPlatformCompatible(platform, wanted);
  };
  return platforms.length === 0 || platforms.some(fits);
}

/** Returns nothing if the image lacks the platform, or if Docker is older than 28.1. */
async function inspectVariant(
  context: DeployContext,
  { id, builtAtMs }: LocalVariant,
  selector: string,
): Promise<LocalVariant[]> {
  try {
    const args = ["image", "inspect", `--platform=${selector}`, id];
    const [inspection] = JSON.parse(await readDocker(context, args, text));
    // The engine reports an id for the variant, but `docker save` accepts only that of the image.
    return [{ ...parseImageInspection(inspection), id, builtAtMs, selector }];
  } catch (error) {
    if (error instanceof DeployError) return [];
    throw error;
  }
}

/** Reproducible builds are dated 1970 or 1980, and an image that was never tagged has the year 1. */
const earliestRealTimeMs = Date.UTC(2000, 0);

/** A cached build keeps `Created`, but sets the tag again. */
function readBuildTime(inspection: {
  Created?: string;
  Metadata?: { LastTagTime?: string };
}): number | undefined {
  const times = [inspection.Created, inspection.Metadata?.LastTagTime]
    .map((time) => Date.parse(time ?? ""))
    .filter((ms) => ms > earliestRealTimeMs);
  return times.length === 0 ? undefined : Math.max(...times);
}

async function inspectLocalImage(context: DeployContext, image: string) {
  try {
    const [inspection] = JSON.parse(await readDocker(context, ["image", "inspect", image], text));
    const info = { ...parseImageInspection(inspection), builtAtMs: readBuildTime(inspection) };
    // Only the containerd store has descriptors, and only it keeps several platforms.
    const isIndex = /index|list/.test(inspection.Descriptor?.mediaType ?? "");
    // Podman's default storage driver. Docker's are `overlay2` and `overlayfs`.
    if (inspection.GraphDriver?.Name !== "overlay") return { info, isIndex };
    const fingerprint = await readDocker(
      context,
      ["image", "save", info.id],
      readPodmanFingerprint,
    );
    return { info: { ...info, fingerprint }, isIndex };
  } catch (error) {
    if (error instanceof DeployError && /no such image|image not known/i.test(error.message))
      return undefined;
    throw error;
  }
}
