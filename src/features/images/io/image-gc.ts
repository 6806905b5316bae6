// Lists this node's images and garbage-collects the unused ones.

import type { LocalImageInfo } from "../../../agent/runtime/image-store.ts";
import type { ImageCopy } from "../../../api/contract/index.ts";
import type { Abortable } from "../../../lib/index.ts";
import { isPinned, isPinTag } from "../../../model/spec/index.ts";
import { imageUses } from "../image-uses.ts";
import { type ImageRecord, selectExpiredImages } from "../index.ts";
import { type ImageDeps, localNodeName } from "./image-deps.ts";

/** Lists the local copies of images that services use or that Skein has fetched. */
export async function listLocalImageCopies(
  deps: ImageDeps,
  options: Abortable,
): Promise<ImageCopy[]> {
  const { state, ledger, localImages } = deps;
  const copies: ImageCopy[] = [];
  for (const image of new Set([
    ...imageUses(state.get()).keys(),
    ...ledger.all().map((each) => each.image),
  ])) {
    const found = await localImages.find(image, options);
    if (found === undefined) continue;
    const record = ledger.get(found.name);
    const origin = record?.id === found.id ? record.origin : "found";
    copies.push({ image, node: localNodeName(deps), size: found.size, origin });
  }
  return copies;
}

/**
 * Removes the names that Skein added and no revision needs. Returns the images deleted as a result.
 */
export async function pruneLocalImages(
  deps: ImageDeps,
  options: Abortable & { readonly which: "expired" | "unused"; readonly isDryRun?: boolean },
): Promise<ImageCopy[]> {
  const { ledger, clock, expiryClock, logger } = deps;
  if (ledger.all().length === 0) return [];
  await deps.catchUp(options);
  await markUnused(deps, options);
  const unused = ledger.all().filter(({ unusedSinceMs }) => unusedSinceMs !== undefined);
  const due =
    options.which === "unused"
      ? unused
      : selectExpiredImages(unused, clock.now(), expiryClock.now());
  const removed: ImageCopy[] = [];
  for (const records of Map.groupBy(due, ({ id }) => id).values()) {
    const last = await removeNames(deps, records, options);
    if (last === undefined) continue;
    const { image, size, origin } = last;
    if (!options.isDryRun) logger.info({ image, size }, "image removed");
    removed.push({ image, node: localNodeName(deps), size, origin });
  }
  return removed;
}

async function markUnused(
  { state, ledger, localImages, clock }: ImageDeps,
  options: Abortable,
): Promise<void> {
  // Compared by id, because services may refer to one image by several names.
  const needed = new Set<string | undefined>();
  for (const image of imageUses(state.get()).keys())
    needed.add((await localImages.find(image, options))?.id);
  for (const record of ledger.all()) {
    const unusedSinceMs = needed.has(record.id)
      ? undefined
      : Math.min(record.unusedSinceMs ?? Infinity, clock.now());
    if (unusedSinceMs !== record.unusedSinceMs) ledger.put({ ...record, unusedSinceMs });
  }
}

/** Removes the names of one image. Returns the record whose removal deleted the image, if any. */
async function removeNames(
  { state, ledger, localImages }: ImageDeps,
  records: readonly ImageRecord[],
  { isDryRun, signal }: Abortable & { readonly isDryRun?: boolean },
): Promise<ImageRecord | undefined> {
  const removedNames: string[] = [];
  for (const record of records) {
    const { name, id, image, origin } = record;
    const info = await localImages.store.find(name, { signal });
    // The image may have been requested since it was marked.
    if (ledger.get(name) !== record || imageUses(state.get()).has(image)) return undefined;
    if (info?.id !== id || hasUserTag(name, info)) {
      ledger.forget(name);
      continue;
    }
    removedNames.push(name);
    const isLast =
      listPlainTags(info).length <=
      (isDryRun ? removedNames : [name]).filter((each) => !isPinned(each)).length;
    if (isLast && origin === "found") return undefined;
    if (!isDryRun) {
      if (!(await localImages.store.remove(name, { withParents: origin === "built", signal })))
        return undefined;
      ledger.forget(name);
    }
    if (isLast) return record;
  }
  return undefined;
}

/**
 * Whether a user has tagged an image that was pulled by digest. Containerd's store would remove
 * both.
 */
export function hasUserTag(name: string, info: LocalImageInfo): boolean {
  return isPinned(name) && listPlainTags(info).some((tag) => !isPinTag(tag));
}

/** Returns the tags without the digest references that containerd's store lists among them. */
export function listPlainTags({ tags }: LocalImageInfo): readonly string[] {
  return tags.filter((tag) => !isPinned(tag));
}
