import type { ServiceSpec } from "../service-spec.ts";

export const runOnceAgainRemedy = "To run it again, delete it and apply its manifest.";

export const podExitRemedy = "A container that exits is restarted: to run it only once, use a Job.";

/** Whether it is a Kubernetes Job, or a Pod that ends. Neither can have a second run. */
export function runsOnlyOnce({ batch, schedule }: ServiceSpec): boolean {
  return batch !== undefined && schedule === undefined;
}

/** Running such a job by hand would repeat its previous version. */
export const withheldJobRemedy =
  "It went back with its project. To run its new version, deploy again.";
