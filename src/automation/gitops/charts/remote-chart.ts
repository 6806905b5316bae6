// A chart that a source downloads, and the limits on that.

import type { Abortable } from "../../../lib/index.ts";

export type RemoteChart = {
  /** An `https://`, `http://` or `oci://` URL, without a trailing slash. */
  readonly repository: string;
  readonly name: string;
  /** Never a range. */
  readonly version: string;
  /** The absolute path in the checkout at which Helm expects the archive. */
  readonly target: string;
};

/** A cached chart needs no request. @throws RenderError */
export type DownloadCharts = (charts: readonly RemoteChart[], options: Abortable) => Promise<void>;

const mebibyte = 2 ** 20;

export const maxRemoteCharts = 32;
export const maxArchiveBytes = 10 * mebibyte;
/** For all downloaded charts of a source together, with the archives inside them. */
export const maxUnpackedBytes = 100 * mebibyte;
export const maxIndexBytes = 50 * mebibyte;
export const maxCacheBytes = 256 * mebibyte;
export const maxCacheFiles = 2_000;
