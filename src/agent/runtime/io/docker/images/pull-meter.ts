import { z } from "zod";
import type { PullProgress } from "../../../container-runtime.ts";
import { progressLineSchema } from "./progress-line.ts";

export const pullLineSchema = progressLineSchema.extend({
  id: z.string().optional(),
  status: z.string().optional(),
  progressDetail: z
    .object({ current: z.number().optional(), total: z.number().optional() })
    .nullish(),
});

export type PullLine = z.infer<typeof pullLineSchema>;

type Layer = { readonly bytes: number; readonly size: number; readonly isDownloaded: boolean };

/**
 * Sums the per-layer progress of an image pull. A layer's size is known only once its download
 * starts.
 */
export class PullMeter {
  readonly #layers = new Map<string, Layer>();

  read({ id = "", status, progressDetail }: PullLine): PullProgress {
    const { current = 0, total = 0 } = progressDetail ?? {};
    const before = this.#layers.get(id);
    switch (status) {
      case "Pulling fs layer":
      case "Waiting":
      case "Downloading":
        this.#layers.set(id, { bytes: current, size: total, isDownloaded: false });
        break;
      case "Download complete":
      case "Already exists":
      case "Pull complete":
        if (before) this.#layers.set(id, { ...before, bytes: sizeOf(before), isDownloaded: true });
        break;
    }
    const layers = [...this.#layers.values()];
    return {
      step:
        layers.length > 0 && layers.every(({ isDownloaded }) => isDownloaded)
          ? "unpacking"
          : "pulling",
      bytes: layers.reduce((sum, { bytes }) => sum + bytes, 0),
      totalBytes: layers.reduce((sum, layer) => sum + sizeOf(layer), 0),
      isTotalOpen: layers.some(({ size, isDownloaded }) => size <= 0 && !isDownloaded),
    };
  }
}

function sizeOf({ size, bytes }: Layer): number {
  return Math.max(size, bytes);
}
