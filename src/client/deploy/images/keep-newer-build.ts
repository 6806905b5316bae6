// Keeps a deploy from replacing an image with an older build, or with a build of an older commit.

import { text } from "node:stream/consumers";
import type { DeployContext } from "../../../api/client/deploy-context.ts";
import type { BuildCommit } from "../../../api/contract/storage/images.ts";
import { formatDuration } from "../../../lib/units.ts";
import type { ContainerImage } from "../../../model/spec/images/platform-images.ts";
import { withoutPin } from "../../../model/spec/index.ts";
import { findBuildCommit, isOlderCommit } from "./build-commit.ts";
import { type LocalVariant, readDocker } from "./docker-command.ts";

type LocalBuild = {
  readonly namespace: string;
  readonly service: string;
  /** Pinned by content. */
  readonly image: string;
  /** The image that this deploy has found in the engine. Undefined if it has built it itself. */
  readonly reused: LocalVariant | undefined;
  /** The build context, unless it is remote. */
  readonly directory: string | undefined;
  /** The user has asked for this build, so it is only recorded. */
  readonly isRequested: boolean;
  readonly isDryRun: boolean;
};

/** Returns the deployed image if it is newer than the local one, and says so. */
export async function findNewerDeployedBuild(
  context: DeployContext,
  { namespace, service, image, reused, directory, isRequested, isDryRun }: LocalBuild,
): Promise<ContainerImage | undefined> {
  const { client, signal } = context;
  const ageMs = reused === undefined ? 0 : await readAge(context, reused);
  if (ageMs === undefined) return undefined;
  const commit =
    directory === undefined ? undefined : await findBuildCommit(context, directory, ageMs);
  const body = { namespace, image, ageMs, ...(commit && { commit }), dryRun: isDryRun };
  const { newer, commits } = await client.call("compareBuild", { body, signal });
  if (isRequested) return undefined;
  const noteKept = (reason: string) =>
    context.note(formatKeptNotice(service, `the local ${withoutPin(image)} ${reason}`));
  if (newer !== null) {
    const { ageMs: deployedAgeMs, ...kept } = newer;
    noteKept(`is older (${formatDuration(ageMs)}, against ${formatDuration(deployedAgeMs)})`);
    return kept;
  }
  if (directory === undefined || commit === undefined) return undefined;
  for (const { commit: deployed, ...kept } of commits) {
    if (!(await isOlderCommit(context, directory, { local: commit, deployed }))) continue;
    noteKept(
      `is from an older commit (${describeCommit(commit)}, against ${describeCommit(deployed)})`,
    );
    return kept;
  }
  return undefined;
}

export function formatKeptNotice(service: string, cause: string): string {
  return `notice: ${service} keeps the deployed image, because ${cause}. To build and deploy this folder instead, add --build.\n`;
}

/** For example, `3f2a9c1 of 2026-01-05`. */
function describeCommit({ id, committedAtMs }: BuildCommit): string {
  const [day] = new Date(committedAtMs).toISOString().split("T");
  return `${id.slice(0, 7)} of ${day}`;
}

/** Measures by the engine's clock, which may be that of a virtual machine or a remote builder. */
export async function readAge(
  context: DeployContext,
  { builtAtMs }: LocalVariant,
): Promise<number | undefined> {
  if (builtAtMs === undefined) return undefined;
  const info = JSON.parse(await readDocker(context, ["info", "--format={{json .}}"], text));
  const nowMs = Date.parse(info.SystemTime) || context.now();
  return Math.max(0, nowMs - builtAtMs);
}
