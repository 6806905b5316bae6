// The pod-level settings of a task that runs in a sandbox.

import { z } from "zod";
import { sandboxInputFields } from "./input-spec.ts";
import { sandboxRuntimeFields } from "./lifecycle-spec.ts";
import { schedulingSpec } from "./scheduling-spec.ts";

const text = z.string();
const stringMap = z.record(text, text);

/**
 * A sandbox is an extra container that holds a pod's network, so that the other containers can
 * restart one at a time. A template with a sandbox always has `pod`, even for a single container.
 */
export const sandboxSpec = z.strictObject({
  /** The document that the template was compiled from. Only the Kubernetes API reads it. */
  source: text,
  /** Selectors match these. Read them through `podIdentity`. */
  labels: stringMap,
  annotations: stringMap,
  /** How pods are named. With `fixed`, the service's labels are the pod's, and can change. */
  naming: z.discriminatedUnion("kind", [
    z.strictObject({ kind: z.literal("fixed"), name: text }),
    /** `PREFIX-0` for slot 1, if `first` is 0. */
    z.strictObject({ kind: z.literal("ordinal"), prefix: text, first: z.int().nonnegative() }),
    /** `PREFIX-SUFFIX`, with a suffix from the task's id. */
    z.strictObject({ kind: z.literal("generated"), prefix: text }),
  ]),
  scheduling: schedulingSpec.optional(),
  /** Defaults to the pod's name. */
  hostname: text.optional(),
  /** The headless frontend under which the host name resolves. */
  subdomain: text.optional(),
  ...sandboxRuntimeFields,
  ...sandboxInputFields,
  /** The group that gets access to the files of the pod's volumes. */
  fsGroup: z.int().nonnegative().optional(),
  /** Applies `fsGroup` to a volume only if its root directory lacks it. */
  checksRootGroupOnly: z.literal(true).optional(),
  /** The ports that the containers declare. */
  ports: z.array(
    z.strictObject({
      name: text.optional(),
      port: z.int().min(1).max(65_535),
      protocol: z.enum(["tcp", "udp"]),
    }),
  ),
});

export type SandboxSpec = z.infer<typeof sandboxSpec>;

/** The API object that a service was compiled from. It is in the service's namespace. */
export const ownerSpec = z.strictObject({ kind: text, name: text, uid: text });
