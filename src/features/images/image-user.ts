import type { Abortable } from "../../lib/index.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";

/**
 * Returns the `USER` of an image, which is empty for root. If no node has the image, it is pulled
 * with the credentials of the service `pullsFor`. Throws if the image cannot be had.
 */
export type ReadImageUser = (
  image: string,
  options: Abortable & { readonly pullsFor?: ServiceSpec },
) => Promise<string>;
