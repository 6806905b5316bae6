// Labels that identify Docker Compose resources, and the services taken over from Compose.

import type { ServiceSpec } from "./service-spec.ts";

const originLabel = "skein.taken-from";

/** Compose sets these labels on its containers, and `project` also on its volumes. */
export const composeLabels = {
  project: "com.docker.compose.project",
  service: "com.docker.compose.service",
  number: "com.docker.compose.container-number",
  oneOff: "com.docker.compose.oneoff",
  directory: "com.docker.compose.project.working_dir",
} as const;

/** Whether a service belongs to a project that was taken over from Compose. */
export function isTakenOver({ labels }: ServiceSpec): boolean {
  return labels[originLabel] === "compose";
}

export function markTakenOver(spec: ServiceSpec): ServiceSpec {
  return { ...spec, labels: { ...spec.labels, [originLabel]: "compose" } };
}
