import type { TaskId } from "../lib/index.ts";
import type { TaskFailure } from "../model/reasons/schemas.ts";

/** What has happened to a task that its status does not show. */
export type Incident = {
  readonly taskId: TaskId;
  readonly reason: "HookFailed" | "OOMKilled";
  readonly message: string;
  readonly failure?: TaskFailure;
};
