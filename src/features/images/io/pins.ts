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
 * What a name is to stand for from now on: the digest that a registry served, else the content
 * that this machine has under it, else that of another member.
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
  // An engine that is down here keeps nothing from running elsewhere.
  const own = await parts.own.find(image, { signal }).catch((error: unknown) => {
    if (built === undefined) return undefined;
    options.warn?.(
      `The build that runs stays, though this machine may have a newer ${image}. ${messageOf(error)}`,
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

/** The registry's word, where the policy asks for it now. */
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
      `No registry says what ${image} stands for now, so it is what the cluster has under that name. Its registry does not answer, does not have it, or refuses the login.`,
    );
  } else if (!options.isDryRun) ledger.noteRefresh(fresh, clock.now());
  return fresh;
}

/** Whether it was pushed here once, and a later build runs by now: nobody means to go back to it. */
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
    // What a dry run has not built is nowhere, and a program of the machine is no image.
    if (running || !neverPulls(policy) || isDryRun || peers.machines().length === 0) return running;
    throw new CodedError(
      "not_found",
      `No machine has the image ${image}, and the pull policy is \`${policy}\`.${silent} Where it is, run: skein image push ${image}`,
    );
  }
  const pinned = pinnedByContent(image, newest.fingerprint);
  if (!isDryRun) await peers.ask(newest.machine, { kind: "keep", image: pinned }, { signal });
  return pinned;
}
