// How the node runs a sandboxed pod: probes, hooks, shared namespaces and name resolution.

import { z } from "zod";

const text = z.string();
const texts = z.array(text);
const natural = z.int().nonnegative();
const positive = z.int().positive();
const port = positive.max(65_535);
const optionalTrue = z.literal(true).optional();

/** The node connects to `address`, which defaults to the pod's. */
const destination = { port, address: text.optional() };

/** What a probe or hook does. */
const actionSpec = z.discriminatedUnion("kind", [
  z.strictObject({ kind: z.literal("command"), argv: texts }),
  z.strictObject({
    kind: z.literal("http"),
    ...destination,
    path: text,
    /** The certificate is not verified. */
    isTls: optionalTrue,
    headers: z.array(z.strictObject({ name: text, value: text })),
  }),
  z.strictObject({ kind: z.literal("tcp"), ...destination }),
  z.strictObject({ kind: z.literal("grpc"), ...destination, service: text }),
  z.strictObject({ kind: z.literal("sleep"), durationMs: natural }),
]);

const probeSpec = z.strictObject({
  action: actionSpec,
  /** Counts from the container's start. */
  initialDelayMs: natural,
  intervalMs: positive,
  timeoutMs: positive,
  successThreshold: positive,
  failureThreshold: positive,
  /** Overrides the stop grace period when this probe causes the stop. */
  graceMs: natural.optional(),
});

/** The settings of a container in a sandbox, which replace `healthCheck` and the Compose hooks. */
export const lifecycleSpec = z.strictObject({
  /** Delays the other probes until it passes, and stops the container if it fails. */
  startup: probeSpec.optional(),
  /** Decides whether the pod gets traffic. */
  readiness: probeSpec.optional(),
  /** Stops the container if it fails. */
  liveness: probeSpec.optional(),
  postStart: actionSpec.optional(),
  preStop: actionSpec.optional(),
  /** For a `companion`: it starts in order among the init containers, and stops last. */
  isSidecar: optionalTrue,
  /** The container does not start if its user would be root. */
  requiresNonRoot: optionalTrue,
  /** The primary group. The user may come from the image. */
  group: natural.optional(),
  /** Standard input is closed when the first attached client leaves. */
  closesStdin: optionalTrue,
  /** Absent in templates of release 0.3, so that an upgrade makes no HTTP probe begin to fail. */
  followsRedirects: optionalTrue,
  /** The file for the container's last message. Absent for the default path without a fallback. */
  terminationLog: z.strictObject({ path: text, fallsBackToLogs: z.boolean() }).optional(),
});

/** The fields of a sandbox spec that only the agent reads. */
export const sandboxRuntimeFields = {
  dns: z
    .strictObject({
      /** The settings that the others are added to. Without `dns`, they are the cluster's. */
      base: z.enum(["cluster", "host", "none"]),
      servers: texts,
      searches: texts,
      options: texts,
    })
    .optional(),
  hostAliases: z.array(z.strictObject({ address: text, names: texts })).optional(),
  /** The kernel's host name includes the domain. */
  isHostnameQualified: optionalTrue,
  sysctls: z.record(text, text).optional(),
  /** By default the containers share an IPC namespace, and each has its own PID namespace. */
  ipc: z.literal("host").optional(),
  pid: z.enum(["host", "shared"]).optional(),
  /** The pod fails this long after its creation. */
  deadlineMs: positive.optional(),
};

export type ActionSpec = z.infer<typeof actionSpec>;
export type ProbeSpec = z.infer<typeof probeSpec>;
export type LifecycleSpec = z.infer<typeof lifecycleSpec>;
