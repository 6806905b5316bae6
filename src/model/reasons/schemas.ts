// Schemas of task failures, pending reasons and node warnings: a reason code, details and a
// message.

import { z } from "zod";
import { failureCodes, pendingCodes, warningCodes } from "./codes.ts";

/** A code of a later version decodes as `unknown` instead of failing the whole document. */
function codeSchema<Code extends string>(codes: Readonly<Record<Code | "unknown", string>>) {
  const schema: z.ZodType<Code | "unknown"> = z.literal(Object.keys(codes) as Code[]);
  return schema.catch("unknown");
}

const text = z.string().optional();
const integer = z.int().optional();
const ports = z.array(z.int()).readonly().optional();

export const failureSchema = z.object({
  reason: codeSchema(failureCodes),
  message: z.string(),
  details: z.object({
    /** The container's name within a pod. */
    container: text,
    /** The container's name in the engine. */
    engineName: text,
    /** The exit code of the container, or of the probe or hook that failed. */
    exitCode: integer,
    /** The duration of a run that exited with status 0, as the run before it did. */
    repeatedRunMs: integer,
    httpStatus: integer,
    hook: text,
    /** Counts from 1. */
    hookNumber: integer,
    /** The hook's program, without arguments. */
    program: text,
    ports,
    /** The ports that the container listens on instead of `ports`. */
    otherPorts: ports,
    image: text,
    imageProblem: z
      .enum(["denied", "unreachable", "timeout", "not_pushed", "rate_limited"])
      .optional()
      .catch(undefined),
    registry: text,
    /** The read-only host path that has lost its files. */
    lostPath: text,
    /** The awaited service, in the same namespace. */
    dependency: text,
    /** The text is about the node that reports it, but does not name it. */
    isNodeSpecific: z.boolean().optional(),
    /** The cause alone, if `message` also holds context or a remedy. */
    summary: text,
    remedy: text,
  }),
  /** The last output of the container, probe or hook. */
  output: text,
});

export const pendingReasonSchema = z.object({
  reason: codeSchema(pendingCodes),
  message: z.string(),
  details: z.object({
    /** The task that is missing: `shop/web.2`. */
    task: text,
    /** For `unplaceable`: the draining node on which the task keeps running. */
    node: text,
    image: text,
    /** The volume whose data ties the task to certain nodes. */
    volume: text,
    /** What a pod lacks: `Secret shop/db`. */
    object: text,
    /** The awaited service, in the same namespace. */
    dependency: text,
    condition: z.enum(["started", "healthy", "completed"]).optional().catch(undefined),
    /** The number of the awaited job's last run, if it failed. */
    failedRun: integer,
    /** The number of its run that an earlier deploy began, and that has to end first. */
    earlierRun: integer,
  }),
});

export const nodeWarningSchema = z.object({
  reason: codeSchema(warningCodes),
  message: z.string(),
  details: z.object({
    /** The cause alone, if it differs from `message`. It and `remedy` may hold `nodePlaceholder`. */
    summary: text,
    remedy: text,
    /** The command that applies the remedy, to be run on the node. */
    command: text,
    /** For a port problem, the service that publishes the port. */
    service: text,
    /** For a problem of a file system, its device. */
    device: text,
  }),
});

/** A node problem that an operator has to act on. */
export type NodeWarning = Readonly<z.infer<typeof nodeWarningSchema>>;

/** Why a task failed or does not serve. Code decides by `reason` and `details`, never by `message`. */
export type TaskFailure = Readonly<z.infer<typeof failureSchema>>;
export type FailureCode = TaskFailure["reason"];
export type FailureDetails = TaskFailure["details"];

/** Why the scheduler has not created a task yet. */
export type PendingReason = Readonly<z.infer<typeof pendingReasonSchema>>;
