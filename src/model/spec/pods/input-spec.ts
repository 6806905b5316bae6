// The variables and files of a sandboxed pod, which its node resolves at each container start.

import { z } from "zod";

const text = z.string();
const optionalTrue = z.literal(true).optional();
const mode = z.int().min(0).max(0o777);

/** A value set in the pod's namespace. If it is optional, it or its keys may be missing. */
const set = z.strictObject({
  kind: z.enum(["ConfigMap", "Secret"]),
  name: text,
  isOptional: optionalTrue,
});

const source = z.discriminatedUnion("kind", [
  /** In a variable, it may refer to earlier ones as `$(NAME)`. */
  z.strictObject({ kind: z.literal("text"), text }),
  z.strictObject({ kind: z.literal("key"), set, key: text }),
  /** A fact about the pod, such as `status.podIP`. */
  z.strictObject({ kind: z.literal("field"), path: text }),
  /** The node's capacity, divided and rounded up. */
  z.strictObject({
    kind: z.literal("capacity"),
    of: z.enum(["cpuMillis", "memoryBytes"]),
    divisor: z.number().positive(),
  }),
  /** A token of the pod's service account. By default it is for the Kubernetes API. */
  z.strictObject({ kind: z.literal("token"), audience: text.optional() }),
  /** One variable or file for each key. The entry's name is their prefix. */
  z.strictObject({ kind: z.literal("all"), set }),
]);

/** A variable, or a file with its relative path. Of two with one name, the later one counts. */
const entry = z.strictObject({ name: text, source });

/** A read-only directory that follows its sources. A subpath of it is fixed until a restart. */
const projection = z.strictObject({
  target: text,
  subpath: text.optional(),
  expandsSubpath: optionalTrue,
  files: z.array(entry.extend({ mode })),
});

export const containerInputFields = {
  variables: z.array(entry).optional(),
  projections: z.array(projection).optional(),
};

export const sandboxInputFields = {
  /** Without one, the pod gets nothing for the Kubernetes API. */
  serviceAccount: text.optional(),
  /** Overrides the setting of the service account. */
  mountsToken: z.boolean().optional(),
  /** Secrets with registry credentials. They replace those of the service account. */
  pullSecrets: z.array(text).optional(),
  /** Adds variables with the addresses of the namespace's frontends. */
  hasServiceLinks: optionalTrue,
};

export type SetReference = z.infer<typeof set>;
export type InputSource = z.infer<typeof source>;
export type InputEntry = z.infer<typeof entry>;
export type ProjectionSpec = z.infer<typeof projection>;
