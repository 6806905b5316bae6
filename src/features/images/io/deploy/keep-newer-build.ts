// Keeps a deploy from replacing an image with an older build that was left on this host.

import { text } from "node:stream/consumers";
import type { DeployContext } from "../../../../api/client/deploy-context.ts";
import { codeOf } from "../../../../lib/index.ts";
import { formatDuration } from "../../../../lib/units.ts";
import type { ContainerImage } from "../../../../model/spec/images/platform-images.ts";
import { withoutPin } from "../../../../model/spec/index.ts";
import { type LocalVariant, readDocker } from "./docker-command.ts";

type LocalBuild = {
  readonly namespace: string;
  readonly service: string;
  /** Pinned by content. */
  readonly image: string;
  /** The image that this deploy has found in the engine. Undefined if it has built it itself. */
  readonly reused: LocalVariant | undefined;
  readonly isDryRun: boolean;
};

/** Returns the deployed image if it is newer than the local one, and says so. */
export async function findNewerDeployedBuild(
  context: DeployContext,
  { namespace, service, image, reused, isDryRun }: LocalBuild,
): Promise<ContainerImage | undefined> {
  const { client, signal } = context;
  const ageMs = reused === undefined ? 0 : await readAge(context, reused);
  if (ageMs === undefined) return undefined;
  const body = { namespace, image, ageMs, dryRun: isDryRun };
  const { newer } = await client.call("compareBuild", { body, signal }).catch((error: unknown) => {
    // A daemon before 0.5 lacks the route.
    if (codeOf(error) === "not_found") return { newer: null };
    throw error;
  });
  if (newer === null) return undefined;
  const { ageMs: deployedAgeMs, ...deployed } = newer;
  context.note(
    `notice: ${service} keeps the deployed image, because the local ${withoutPin(image)} is older (${formatDuration(ageMs)}, against ${formatDuration(deployedAgeMs)}). To build and deploy this folder instead, add --build.\n`,
  );
  return deployed;
}

/** Measures by the engine's clock, which may be that of a virtual machine or a remote builder. */
async function readAge(
  context: DeployContext,
  { builtAtMs }: LocalVariant,
): Promise<number | undefined> {
  if (builtAtMs === undefined) return undefined;
  const info = JSON.parse(await readDocker(context, ["info", "--format={{json .}}"], text));
  const nowMs = Date.parse(info.SystemTime) || context.now();
  return Math.max(0, nowMs - builtAtMs);
}
