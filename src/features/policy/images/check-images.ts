import type { Abortable } from "../../../lib/index.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";
import type { ImageFinding } from "../../../model/state/automation/image-checks.ts";

/**
 * Checks the pinned images of a spec against the stored policy of that name. A check that outlasts
 * `waitMs` is reported as unavailable, and continues so that the next attempt finds its verdict.
 */
export type CheckImages = (
  policy: string,
  spec: ServiceSpec,
  options: Abortable & { readonly waitMs: number },
) => Promise<readonly ImageFinding[]>;
