// The annotation by which an object confirms that it is meant to be open to everyone.

import type { KubeObject } from "../object.ts";

export const publicAnnotation = "skein.internal/public";

export function isConfirmedPublic({ metadata }: Pick<KubeObject, "metadata">): boolean {
  return metadata?.annotations?.[publicAnnotation] === "true";
}
