import { z } from "zod";
import { type Logger, messageOf } from "../../../lib/index.ts";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { tryReadJson } from "../../../lib/io/read-file.ts";
import { type ImageRecord, imageRecordSchema } from "../index.ts";

const maxRefreshes = 1_000;
const maxBuilds = 1_000;

const fileSchema = z.object({
  images: z.array(imageRecordSchema),
  refreshes: z.array(z.tuple([z.string(), z.number()])),
  /** Absent in files from before 0.5. Those of 0.5 and 0.6 have a third item. */
  builds: z.array(z.tuple([z.string(), z.number()], z.unknown())).default([]),
});

/**
 * Records the images that Skein added to this node. Images that are not recorded are never removed.
 */
export class ImageLedger {
  readonly #file: string;
  readonly #logger: Logger;
  readonly #records = new Map<string, ImageRecord>();
  #refreshes: readonly (readonly [image: string, atMs: number])[];
  #builds: readonly (readonly [image: string, atMs: number, ...unknown[]])[];

  constructor(file: string, logger: Logger) {
    this.#file = file;
    this.#logger = logger;
    const stored = tryReadJson(file, fileSchema, (error) => this.#warn(error));
    for (const record of stored?.images ?? []) this.#records.set(record.name, record);
    this.#refreshes = stored?.refreshes ?? [];
    this.#builds = stored?.builds ?? [];
  }

  all(): readonly ImageRecord[] {
    return [...this.#records.values()];
  }

  get(name: string): ImageRecord | undefined {
    return this.#records.get(name);
  }

  put(record: ImageRecord): void {
    this.#records.set(record.name, record);
    this.#save();
  }

  forget(name: string): void {
    if (this.#records.delete(name)) this.#save();
  }

  /** Returns when a registry last resolved its tag to this pinned image; wall clock, ms. */
  refreshedAtMs(image: string): number | undefined {
    return this.#refreshes.find(([each]) => each === image)?.[1];
  }

  recordRefresh(image: string, atMs: number): void {
    const others = this.#refreshes.filter(([each]) => each !== image);
    this.#refreshes = [...others.slice(1 - maxRefreshes), [image, atMs]];
    this.#save();
  }

  /** Returns how long ago a client last built this pinned image, if one has told this node. */
  findBuild(image: string, nowMs: number) {
    const [, atMs] = this.#builds.find(([each]) => each === image) ?? [];
    if (atMs === undefined) return undefined;
    return { ageMs: Math.max(0, nowMs - atMs) };
  }

  /** Keeps the latest time, since several builds may have the same content. */
  recordBuild(image: string, atMs: number): void {
    const [, knownAtMs = atMs] = this.#builds.find(([each]) => each === image) ?? [];
    const latestMs = Math.max(atMs, knownAtMs);
    const others = this.#builds.filter(([each]) => each !== image);
    this.#builds = [...others.slice(1 - maxBuilds), [image, latestMs]];
    this.#save();
  }

  /** Only logs failures: a full disk must not prevent the removal of images. */
  #save(): void {
    try {
      writeFileAtomicSync(
        this.#file,
        JSON.stringify({
          version: 1,
          images: this.all(),
          refreshes: this.#refreshes,
          builds: this.#builds,
        }),
      );
    } catch (error) {
      this.#warn(error);
    }
  }

  #warn(error: unknown): void {
    this.#logger.warn(
      { file: this.#file, reason: messageOf(error) },
      "cannot access image ledger; some images may never be cleaned up; check the file and its disk",
    );
  }
}
