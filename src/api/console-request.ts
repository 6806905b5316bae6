import { z } from "zod";
import { taskId } from "../kernel/index.ts";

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
]);

export type ConsoleSize = z.infer<typeof sizeSchema>;
export type ConsoleRequest = z.infer<typeof requestSchema>;
