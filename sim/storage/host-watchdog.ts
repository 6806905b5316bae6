import { nodeId } from "../../src/lib/index.ts";
import { startSimWatchdog } from "../watchdog.ts";
import type { StorageHost } from "./cluster.ts";
import type { StorageContext } from "./context.ts";

/** Starts a host's fence watchdog, in a process that outlives its daemons. */
export function startHostWatchdog(
  context: StorageContext,
  { name, engine }: Pick<StorageHost, "name" | "engine">,
) {
  const process = context.newProcess(nodeId(name));
  const watchdog = startSimWatchdog(process.clock, async () =>
    engine.backend.containers
      .filter(({ state }) => state.kind === "running")
      .map(({ id, request }) => ({
        taskId: request.taskId,
        kill: async () => {
          context.count("killed by the watchdog");
          engine.backend.crash(id, 137);
        },
      })),
  );
  return { process, watchdog };
}
