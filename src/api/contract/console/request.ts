import { z } from "zod";
import { taskId } from "../../../lib/index.ts";

const maxArguments = 4_096;

export const sizeSchema = z.object({
  columns: z.number().int().min(1).max(65_535),
  rows: z.number().int().min(1).max(65_535),
});

const target = {
  taskId: z.string().min(1).max(64).transform(taskId),
  /** Of a task with several containers: which. */
  container: z.string().min(1).max(255).optional(),
  stdin: z.boolean(),
  /** Of the terminal at the client's end, where there is one. */
  size: sizeSchema.optional(),
};

export const requestSchema = z.discriminatedUnion("kind", [
  /** Runs a command in a container that runs. */
  z.object({
    kind: z.literal("exec"),
    ...target,
    command: z.array(z.string()).min(1).max(maxArguments),
    environment: z.record(z.string().min(1), z.string()),
    workingDirectory: z.string().min(1).max(4_096).optional(),
    user: z.string().min(1).max(255).optional(),
    tty: z.boolean(),
  }),
  /** Joins with the process of a container, from its start where that waits for it. */
  z.object({ kind: z.literal("attach"), ...target }),
  /**
   * The files of a container, also of one that has ended. The output of `stat` is what lies at the
   * path, and that of `download` a tar archive of it; `upload` unpacks its input into that folder.
   */
  z.object({
    kind: z.enum(["stat", "download", "upload"]),
    ...target,
    path: z.string().min(1).max(4_096),
  }),
  /** A TCP connection to a port of the task. */
  z.object({ kind: z.literal("connect"), ...target, port: z.number().int().min(1).max(65_535) }),
]);

/** The output of `stat`, as JSON; null where nothing lies there. */
export const pathFactsSchema = z
  .object({
    kind: z.enum(["file", "folder", "link", "other"]),
    /** Of a link: the absolute path at which it ends. */
    target: z.string().optional(),
  })
  .nullable();

export type ConsoleSize = z.infer<typeof sizeSchema>;
export type ConsoleRequest = z.infer<typeof requestSchema>;
