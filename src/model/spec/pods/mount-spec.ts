// The mount settings that only sandboxed pods have.

import { z } from "zod";

const optionalTrue = z.literal(true).optional();

/**
 * The node replaces these with mounts that an engine knows.
 * - `scratch`: a directory that a task's containers share by `source`, and that ends with the task.
 * - `claim`: the volume that the namespace's claim `source` is bound to.
 */
export const podMountKinds = ["scratch", "claim"] as const;

export const pathTypeSpec = z.enum([
  "directory",
  "file",
  "socket",
  "character device",
  "block device",
]);

export const podMountFields = {
  /** A scratch directory is a tmpfs, of at most `sizeBytes`. */
  isInMemory: optionalTrue,
  /** Each slot has its own claim, named `SOURCE-POD`. */
  isPerSlot: optionalTrue,
  /** What a bind mount's source must be. It is then created only with `createsSource`. */
  pathType: pathTypeSpec.optional(),
  /** `subpath` may refer to the container's environment, as `$(NAME)`. */
  expandsSubpath: optionalTrue,
};
