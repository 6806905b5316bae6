import { accessVerdicts } from "./access.ts";
import { clusterVerdicts } from "./cluster.ts";
import { sandboxVerdicts } from "./sandbox.ts";
import type { Verdicts } from "./verdict.ts";

/** The verdicts of all areas. */
export const verdicts: Verdicts = {
  ...accessVerdicts,
  ...clusterVerdicts,
  ...sandboxVerdicts,
};
