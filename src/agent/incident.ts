import type { TaskId } from "../lib/index.ts";
import type { TaskFailure } from "../model/reasons/schemas.ts";

/** A task event that does not show in the task's status. */
export type TaskIncident = {
  readonly taskId: TaskId;
  readonly reason:
    | "HookFailed"
    | "OOMKilled"
    | "NetworkDegraded"
    | "DependencyTimeout"
    | "EngineWarned";
  readonly message: string;
  readonly failure?: TaskFailure;
};
