import { z } from "zod";

const hourMs = 3_600_000;
const keptForMs = 24 * hourMs;
const maxUnusedBytes = 5 * 2 ** 30;

/** A name that Skein has put into the engine of this machine. */
export const imageRecordSchema = z.object({
  name: z.string(),
  /** What it stood for then: a name that somebody has moved since is theirs. */
  id: z.string(),
  /** As services call it. */
  image: z.string(),
  /** `found`: the image was there, and only the name is Skein's. */
  origin: z.enum(["pulled", "received", "built", "found"]).catch("found"),
  size: z.number(),
  /** Wall clock, ms; absent while a service may need it. */
  unusedSinceMs: z.number().optional(),
});

export type ImageRecord = z.infer<typeof imageRecordSchema>;

/**
 * Those that have been unused for a day; and where the unused ones take too much room, those
 * unused longest. Each has an hour: it may have been brought for a service that is still to come.
 */
export function overdue(records: readonly ImageRecord[], nowMs: number): readonly ImageRecord[] {
  const ageOf = ({ unusedSinceMs = nowMs }: ImageRecord) => nowMs - unusedSinceMs;
  const unused = records.filter(({ unusedSinceMs }) => unusedSinceMs !== undefined);
  const seen = new Set<string>();
  const due: ImageRecord[] = [];
  let bytes = 0;
  for (const record of unused.sort((a, b) => ageOf(a) - ageOf(b))) {
    if (record.origin !== "found" && !seen.has(record.id)) bytes += record.size;
    seen.add(record.id);
    if (ageOf(record) >= (bytes > maxUnusedBytes ? hourMs : keptForMs)) due.push(record);
  }
  return due;
}
