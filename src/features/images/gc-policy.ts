// Decides which unused images are garbage-collected.

import { z } from "zod";

const hourMs = 3_600_000;
const retentionMs = 24 * hourMs;
const maxUnusedBytes = 5 * 2 ** 30;

/** An image name that Skein added to this node's engine. */
export const imageRecordSchema = z.object({
  name: z.string(),
  /** The image id at that time. If the name has been retagged since, Skein no longer owns it. */
  id: z.string(),
  /** The reference that services use. */
  image: z.string(),
  /** `found`: the image already existed, and Skein owns only the name. */
  origin: z.enum(["pulled", "received", "built", "found"]).catch("found"),
  size: z.number(),
  /** If it was pushed together with other platforms: the pinned image of each. */
  variants: z.record(z.string(), z.string()).optional(),
  /** Wall clock, ms; absent while a service may need it. */
  unusedSinceMs: z.number().optional(),
});

export type ImageRecord = z.infer<typeof imageRecordSchema>;

/**
 * Returns the images unused for a day and, above the size limit, the least recently used ones. Each
 * is kept for at least an hour, since it may have been fetched for a service about to be deployed.
 * The day is counted on the expiry clock. The hour is not, so that a wrong clock fills no disk.
 */
export function selectExpiredImages(
  records: readonly ImageRecord[],
  nowMs: number,
  expiryNowMs: number,
): readonly ImageRecord[] {
  const ageOf = ({ unusedSinceMs = nowMs }: ImageRecord) => nowMs - unusedSinceMs;
  const unused = records.filter(({ unusedSinceMs }) => unusedSinceMs !== undefined);
  const seen = new Set<string>();
  const due: ImageRecord[] = [];
  let bytes = 0;
  for (const record of unused.sort((a, b) => ageOf(a) - ageOf(b))) {
    if (record.origin !== "found" && !seen.has(record.id)) bytes += record.size;
    seen.add(record.id);
    const isExpired = expiryNowMs - (record.unusedSinceMs ?? nowMs) >= retentionMs;
    const isEvicted = bytes > maxUnusedBytes && ageOf(record) >= hourMs;
    if (isExpired || isEvicted) due.push(record);
  }
  return due;
}
