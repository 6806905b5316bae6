// Keeps a deploy from replacing an image with one that an earlier build left on this host.

import { text } from "node:stream/consumers";
import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import { formatDuration } from "../../../lib/units.ts";
import { withoutPin } from "../../../model/spec/index.ts";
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

/** Records when the image was built. @throws DeployError if the deployed one was built later. */
export async function refuseStaleBuild(
  context: DeployContext,
  { namespace, service, image, reused, isDryRun }: LocalBuild,
): Promise<void> {
  const { client, signal } = context;
  const ageMs = reused === undefined ? 0 : await readAge(context, reused);
  if (ageMs === undefined) return;
  const body = { namespace, image, ageMs, dryRun: isDryRun };
  const { newer } = await client.call("compareBuild", { body, signal });
  if (newer === null) return;
  const ages = `${formatDuration(ageMs)}, against ${formatDuration(newer.ageMs)}`;
  throw staleBuildError(
    service,
    `the local ${withoutPin(image)} is older than the deployed one (${ages})`,
  );
}

export function staleBuildError(service: string, cause: string): DeployError {
  return new DeployError(
    "conflict",
    `Cannot deploy ${service}: ${cause}. Nothing was changed. To build and deploy this folder, add --build.`,
  );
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
