// The service labels with which a user overrides a guard of data.

import { withoutPin } from "./images/image-reference.ts";
import type { ServiceSpec } from "./service-spec.ts";

/** Names a database's image that may start on the data without any check. */
export const forceImageLabel = "skein.force-image";
/** Lists the volumes and host paths whose data a deploy may leave behind, separated by commas. */
export const leaveDataLabel = "skein.leave-data";

export const overrideLabels: readonly string[] = [forceImageLabel, leaveDataLabel];

/** A Kubernetes workload takes an annotation, since its labels cannot hold such values. */
export function toAnnotation(label: string): string {
  return label.replace("skein.", "skein.internal/");
}

export function isImageForced({ labels }: ServiceSpec, image: string): boolean {
  return labels[forceImageLabel] === withoutPin(image);
}

export function listLeftData({ labels }: ServiceSpec): readonly string[] {
  return labels[leaveDataLabel]?.split(/,\s*/) ?? [];
}

/** Says how to set a label, as a clause. */
export function describeLabel({ owner }: ServiceSpec, label: string, value: string): string {
  return owner
    ? `give the ${owner.kind} the annotation \`${toAnnotation(label)}: ${value}\``
    : `add \`${label}: ${value}\` to its \`deploy.labels\``;
}

/** Says how to override a refusal of the image. */
export function describeOverride(spec: ServiceSpec, image: string): string {
  return `To start it on these files anyway, ${describeLabel(spec, forceImageLabel, withoutPin(image))}.`;
}
