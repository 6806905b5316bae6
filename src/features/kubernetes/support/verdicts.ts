import { accessVerdicts } from "./access.ts";
import { clusterVerdicts } from "./cluster.ts";
import { policyVerdicts } from "./policies.ts";
import { routeVerdicts } from "./routes.ts";
import { sandboxVerdicts } from "./sandbox.ts";
import { schedulingVerdicts } from "./scheduling.ts";
import { serviceVerdicts } from "./services.ts";
import { storageVerdicts } from "./storage.ts";
import { valueVerdicts } from "./values.ts";
import type { Verdicts } from "./verdict.ts";
import { workloadVerdicts } from "./workloads.ts";

/** The verdicts of all areas. */
export const verdicts: Verdicts = {
  ...workloadVerdicts,
  ...accessVerdicts,
  ...valueVerdicts,
  ...serviceVerdicts,
  ...clusterVerdicts,
  ...schedulingVerdicts,
  ...policyVerdicts,
  ...routeVerdicts,
  ...sandboxVerdicts,
  ...storageVerdicts,
};
