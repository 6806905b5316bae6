// Lists this node's images and garbage-collects the unused ones.

import type { LocalImageInfo } from "../../../agent/runtime/image-store.ts";
import type { ImageCopy } from "../../../api/contract/index.ts";
import type { Abortable } from "../../../lib/index.ts";
import { isPinned, isPinTag } from "../../../model/spec/index.ts";
import { imageUses } from "../image-uses.ts";
import { type ImageRecord, overdue } from "../index.ts";
import { type ImageParts, ownName } from "./image-parts.ts";

/** Lists the local copies of images that services use or that Skein has fetched. */
export async function listCopies(parts: ImageParts, wanted: Abortable): Promise<ImageCopy[]> {
  const { state, ledger, own } = parts;
  const copies: ImageCopy[] = [];
  for (const image of new Set([
    ...imageUses(state.get()).keys(),
    ...ledger.all().map((each) => each.image),
  ])) {
    const found = await own.find(image, wanted);
    if (found === undefined) continue;
    const record = ledger.get(found.name);
    const origin = record?.id === found.id ? record.origin : "found";
    copies.push({ image, node: ownName(parts), size: found.size, origin });
  }
  return copies;
}

/**
 * Removes the names that Skein added and no revision needs. Returns the images deleted as a result.
 */
export async function cleanImages(
  parts: ImageParts,
  options: Abortable & { readonly which: "expired" | "unused"; readonly isDryRun?: boolean },
): Promise<ImageCopy[]> {
  const { ledger, clock, logger } = parts;
  if (ledger.all().length === 0) return [];
  await parts.catchUp(options);
  await markUnused(parts, options);
  const unused = ledger.all().filter(({ unusedSinceMs }) => unusedSinceMs !== undefined);
  const due = options.which === "unused" ? unused : overdue(unused, clock.now());
  const removed: ImageCopy[] = [];
  for (const records of Map.groupBy(due, ({ id }) => id).values()) {
    const last = await removeNames(parts, records, options);
    if (last === undefined) continue;
    const { image, size, origin } = last;
    if (!options.isDryRun) logger.info({ image, size }, "image removed");
    removed.push({ image, node: ownName(parts), size, origin });
  }
  return removed;
}

async function markUnused(
  { state, ledger, own, clock }: ImageParts,
  wanted: Abortable,
): Promise<void> {
  // Compared by id, because services may refer to one image by several names.
  const needed = new Set<string | undefined>();
  for (const image of imageUses(state.get()).keys())
    needed.add((await own.find(image, wanted))?.id);
  for (const record of ledger.all()) {
    const unusedSinceMs = needed.has(record.id)
      ? undefined
      : Math.min(record.unusedSinceMs ?? Infinity, clock.now());
    if (unusedSinceMs !== record.unusedSinceMs) ledger.put({ ...record, unusedSinceMs });
  }
}

/** Removes the names of one image. Returns the record whose removal deleted the image, if any. */
async function removeNames(
  { state, ledger, own }: ImageParts,
  records: readonly ImageRecord[],
  { isDryRun, signal }: Abortable & { readonly isDryRun?: boolean },
): Promise<ImageRecord | undefined> {
  const taken: string[] = [];
  for (const record of records) {
    const { name, id, image, origin } = record;
    const facts = await own.store.find(name, { signal });
    // The image may have been requested since it was marked.
    if (ledger.get(name) !== record || imageUses(state.get()).has(image)) return undefined;
    if (facts?.id !== id || isClaimed(name, facts)) {
      ledger.forget(name);
      continue;
    }
    taken.push(name);
    const isLast =
      tagsOf(facts).length <= (isDryRun ? taken : [name]).filter((each) => !isPinned(each)).length;
    if (isLast && origin === "found") return undefined;
    if (!isDryRun) {
      if (!(await own.store.remove(name, { withParents: origin === "built", signal })))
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
export function isClaimed(name: string, facts: LocalImageInfo): boolean {
  return isPinned(name) && tagsOf(facts).some((tag) => !isPinTag(tag));
}

/** Returns the tags without the digest references that containerd's store lists among them. */
export function tagsOf({ tags }: LocalImageInfo): readonly string[] {
  return tags.filter((tag) => !isPinned(tag));
}
