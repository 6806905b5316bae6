// Schemas of the request that opens an exec session: exec, attach, file copy or port forwarding.

import { z } from "zod";
import { taskId } from "../../../lib/index.ts";

const maxArguments = 4_096;

export const terminalSizeSchema = z.object({
  columns: z.number().int().min(1).max(65_535),
  rows: z.number().int().min(1).max(65_535),
});

const target = {
  taskId: z.string().min(1).max(64).transform(taskId),
  /** Selects a container of a pod. */
  container: z.string().min(1).max(255).optional(),
  stdin: z.boolean(),
  /** The size of the client's terminal, if it has one. */
  size: terminalSizeSchema.optional(),
};

export const execRequestSchema = z.discriminatedUnion("kind", [
  /** Runs a command in a running container. */
  z.object({
    kind: z.literal("exec"),
    ...target,
    command: z.array(z.string()).min(1).max(maxArguments),
    environment: z.record(z.string().min(1), z.string()),
    workingDirectory: z.string().min(1).max(4_096).optional(),
    user: z.string().min(1).max(255).optional(),
    tty: z.boolean(),
  }),
  /** Attaches to a container's process, from its start if the container waits for a client. */
  z.object({ kind: z.literal("attach"), ...target }),
  /**
   * Accesses the files of a container, even a stopped one. `stat` describes the path, `download`
   * outputs it as a tar archive, and `upload` extracts its input into that directory.
   */
  z.object({
    kind: z.enum(["stat", "download", "upload"]),
    ...target,
    path: z.string().min(1).max(4_096),
  }),
  /** A TCP connection to a port of the task. */
  z.object({ kind: z.literal("connect"), ...target, port: z.number().int().min(1).max(65_535) }),
]);

/** The JSON output of `stat`. Null if the path does not exist. */
export const pathStatSchema = z
  .object({
    kind: z.enum(["file", "folder", "link", "other"]),
    /** The absolute path that a symbolic link resolves to. */
    target: z.string().optional(),
  })
  .nullable();

export type ExecTerminalSize = z.infer<typeof terminalSizeSchema>;
export type ExecSessionRequest = z.infer<typeof execRequestSchema>;
