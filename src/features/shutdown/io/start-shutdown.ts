import { dirname } from "node:path";
import type { Agent } from "../../../agent/index.ts";
import { readInboundConnections } from "../../../agent/io/socket-tables.ts";
import { bindHandlers } from "../../../api/server/handler.ts";
import { type Abortable, messageOf, startController } from "../../../lib/index.ts";
import { isHostStopping } from "../../../lib/io/systemd-state.ts";
import { tasksOnNode } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import { isStillUsed } from "../../../proxy/controller/open-connections.ts";
import { startShutdownEndLoop } from "../end-loop.ts";
import { shutdownHandlers } from "../shutdown-handlers.ts";
import { ShutdownRunner } from "../shutdown-runner.ts";
import { isSystemService, startShutdownUnit } from "./shutdown-unit.ts";
import { updateServiceUnit } from "./update-service-unit.ts";

/** Lets this node prepare for its host's shutdown, and return from it. */
export function startShutdown(node: NodeContext, agent: Agent) {
  const context = { ...node, logger: node.logger.child({ part: "shutdown" }) };
  const { shutdown, resources } = context;
  resources.use(startShutdownEndLoop(context));
  resources.use(startUnitLoop(context));
  const runner = resources.use(
    new ShutdownRunner({
      ...context,
      tasks: {
        areInUse: (waitedMs, options) => areTasksInUse(context, waitedMs, options),
        areStopped: () => agent.isSuspended || agent.isEngineDown.get(),
      },
      isHostStopping: async (options) =>
        (await isSystemService(options)) && (await isHostStopping(options)),
    }),
  );
  const isActive = () => shutdown.isActive.get();
  return { handlers: bindHandlers(shutdownHandlers, { runner, isActive }), runner };
}

/** A cancelled shutdown has used up the unit, so it is then started again. */
function startUnitLoop(context: NodeContext): AsyncDisposable {
  const { hasStarted, shutdown, mainPath, paths, settings, clock, logger } = context;
  return startController({
    watch: [hasStarted, shutdown.isActive],
    reconcile: async (options) => {
      if (!hasStarted.get() || shutdown.isActive.get()) return;
      if (!(await isSystemService(options))) return;
      const { poolDirectory } = settings;
      await startShutdownUnit({ mainPath, apiSocket: paths.apiSocket, poolDirectory }, options);
      await updateServiceUnit(dirname(dirname(mainPath)), options).catch((error: unknown) =>
        logger.warn(
          { error: messageOf(error) },
          "cannot update skein.service; run `sudo skein install`",
        ),
      );
    },
    retryMaxMs: 60_000,
    failureMessage: "cannot start skein-shutdown.service, so a reboot acts as a crash; will retry",
    clock,
    logger,
  });
}

async function areTasksInUse(
  { self, state, observations, proxy }: NodeContext,
  waitedMs: number,
  options: Abortable,
): Promise<boolean> {
  const inputs = { state: state.get(), observations: observations.get() };
  const tasks = tasksOnNode(inputs.state, self);
  const ids = tasks.map(({ id }) => id);
  const counts = await proxy.inUse(ids, options);
  for (const task of tasks) {
    const proxied = counts.get(task.id) ?? 0;
    const usage = { proxied, waitedMs, readConnections: readInboundConnections };
    if (await isStillUsed(task, inputs, usage)) return true;
  }
  return false;
}
