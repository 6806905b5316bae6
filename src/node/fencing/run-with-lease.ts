import type { ContainerRuntime } from "../../agent/runtime/index.ts";
import type { FenceWatch } from "./fence-watch.ts";

/** The lease is checked last, because the daemon may have hung during any earlier step of a start. */
export function runWithLease(
  runtime: ContainerRuntime,
  fence: FenceWatch,
): ContainerRuntime["run"] {
  return (request, options) =>
    runtime.run(request, {
      ...options,
      mayStart: async () => {
        await options.mayStart?.();
        await fence.confirmLease(request.taskId, options);
      },
    });
}
