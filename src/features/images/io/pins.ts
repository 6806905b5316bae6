import { CodedError, messageOf } from "../../../lib/index.ts";
import {
  engineTagOf,
  fingerprintIn,
  neverPulls,
  pinnedByContent,
  refreshAfterMs,
} from "../../../model/spec/index.ts";
import { imageRules, rulesOf } from "../../../model/state/index.ts";
import type { PinOptions } from "../pin-images.ts";
import type { ImageParts } from "./image-parts.ts";
import type { OwnImage } from "./own-images.ts";

/**
 * Resolves an image tag to an immutable reference: the registry's digest, else the content of this
 * node's copy, else that of another node's.
 */
export async function pinImage(
  parts: ImageParts,
  image: string,
  options: PinOptions,
): Promise<string | undefined> {
  const { policy, running, signal } = options;
  const fresh = await refreshed(parts, image, options);
  if (fresh !== undefined) return fresh;
  const mayPull = !neverPulls(policy);
  const built = running !== undefined && fingerprintIn(running) !== undefined ? running : undefined;
  if (running !== undefined && built === undefined && mayPull) return running;
  const served = async () => (mayPull ? await parts.registries.pin(image, options) : undefined);
  if (rulesOf(parts.state.get()) < imageRules) return running ?? (await served());
  // An engine failure here must not prevent the service from running elsewhere.
  const own = await parts.own.find(image, { signal }).catch((error: unknown) => {
    if (built === undefined) return undefined;
    options.warn?.(
      `Keeping the running build, because this node cannot be checked for a newer ${image}. ${messageOf(error)}`,
    );
    return undefined;
  });
  if (own === undefined) return built ?? (await pinOfOthers(parts, image, { ...options, served }));
  const pinned = pinnedByContent(image, own.fingerprint);
  if (pinned === built) return built;
  if (built !== undefined && (await isLeftBehind(parts, own, { built, signal }))) return built;
  const digest = own.digests.length === 0 ? undefined : await served();
  if (digest !== undefined) return digest;
  if (!options.isDryRun) await parts.own.keep(pinned, { signal });
  return pinned;
}

/** Resolves the tag in its registry, if the pull policy requires a refresh now. */
async function refreshed(
  { registries, ledger, clock }: ImageParts,
  image: string,
  options: PinOptions,
): Promise<string | undefined> {
  const afterMs = refreshAfterMs(options.policy);
  if (afterMs === undefined) return undefined;
  const atMs = ledger.refreshedAtMs(options.running ?? "");
  if (atMs !== undefined && Math.abs(clock.now() - atMs) < afterMs) return undefined;
  const fresh = await registries.pin(image, { ...options, isFresh: true });
  if (fresh === undefined) {
    options.warn?.(
      `Cannot resolve ${image} in its registry, so the cluster's copy is used. The registry is unreachable, does not have the image, or rejects the credentials.`,
    );
  } else if (!options.isDryRun) ledger.noteRefresh(fresh, clock.now());
  return fresh;
}

/** Whether the local copy is an old push that a newer running build has superseded. */
async function isLeftBehind(
  { ledger, own, peers }: ImageParts,
  copy: OwnImage,
  { built, signal }: { readonly built: string; readonly signal: AbortSignal },
): Promise<boolean> {
  if (ledger.get(engineTagOf(copy.name))?.id !== copy.id) return false;
  const runs =
    (await own.find(built, { signal })) ?? (await peers.holders(built, { signal })).holders[0];
  return runs !== undefined && runs.createdAtMs > copy.createdAtMs;
}

async function pinOfOthers(
  { peers }: ImageParts,
  image: string,
  {
    served,
    policy,
    running,
    isDryRun,
    signal,
  }: PinOptions & { readonly served: () => Promise<string | undefined> },
): Promise<string | undefined> {
  const { holders, silent } = await peers.holders(image, { signal });
  const [newest] = holders;
  const digest = newest?.digests.length === 0 ? undefined : await served();
  if (digest !== undefined) return digest;
  if (newest === undefined) {
    // A dry run has built nothing, and a host program is not an image.
    if (running || !neverPulls(policy) || isDryRun || peers.machines().length === 0) return running;
    throw new CodedError(
      "not_found",
      `No node has the image ${image}, and the pull policy is \`${policy}\`.${silent} On a host that has it, run: skein image push ${image}`,
    );
  }
  const pinned = pinnedByContent(image, newest.fingerprint);
  if (!isDryRun) await peers.ask(newest.machine, { kind: "keep", image: pinned }, { signal });
  return pinned;
}
