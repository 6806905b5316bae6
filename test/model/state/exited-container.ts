import type { ContainerStatus } from "../../../src/model/state/index.ts";

/** The container `app` of a pod, which has failed with a termination message. */
export function exitedContainer(message: string): ContainerStatus {
  const exit = {
    containerId: "c",
    exitCode: 1,
    reason: "exited",
    startedAtMs: 0,
    finishedAtMs: 0,
    message,
  } as const;
  const lifecycle = { restarts: 0, isStarted: false, isReady: false, exit };
  return { name: "app", role: "main", state: "failed", health: "none", lifecycle };
}
