// Opens the node's container runtime and starts the agent on it.

import { type Agent, type AgentOptions, startAgent } from "../agent/index.ts";
import { networkProbes } from "../agent/io/probes.ts";
import { ProcSocketScanner } from "../agent/io/proc-socket-scanner.ts";
import { openRunCounterFile } from "../agent/io/run-counter-file.ts";
import { readInboundConnections } from "../agent/io/socket-tables.ts";
import { openSuspendedRunsFile } from "../agent/io/suspended-runs-file.ts";
import { chooseRuntime } from "../agent/runtime/io/choose-runtime.ts";
import { kernelCounters } from "../lib/stats/io/kernel-counters.ts";
import { startDrainWatch } from "../proxy/controller/drain-watch.ts";
import type { StartGate } from "../proxy/controller/start-gate.ts";
import type { LocalContext, NodeContext } from "./context.ts";
import type { PrestartHook } from "./feature.ts";
import { type FenceWatch, startFenceWatch } from "./fencing/fence-watch.ts";
import { runWithLease } from "./fencing/run-with-lease.ts";
import { connectWatchdog } from "./fencing/watchdog-client.ts";
import { wildcardHost } from "./settings.ts";

export async function startRuntime(
  context: LocalContext,
): Promise<Pick<NodeContext, "runtime" | "runtimeKind">> {
  const { self, settings, credentials, paths, clock, logger, signal, resources } = context;
  const { openRuntime = chooseRuntime } = context;
  const { runtime, kind, reason } = await openRuntime(settings.runtime, {
    nodeId: self,
    clusterId: credentials.clusterId,
    dataDir: paths.containers,
    ...(settings.listen.host === wildcardHost ? {} : { hostAddress: settings.listen.host }),
    ...(settings.dockerNetwork === undefined ? {} : { network: settings.dockerNetwork }),
    logger: logger.child({ part: "runtime" }),
    clock,
    signal,
  });
  resources.use(runtime);
  logger.info({ runtime: kind, reason }, "runtime selected");
  return { runtime, runtimeKind: kind };
}

type AgentHooks = Required<
  Pick<AgentOptions, "ensureImage" | "onIncident" | "readTerminationLog">
> & {
  readonly prestart: PrestartHook;
  readonly gate: StartGate;
};

/** Starts the agent on this node's runtime, with connection draining and fencing. */
export async function startNodeAgent(
  context: NodeContext,
  { ensureImage, onIncident, readTerminationLog, prestart, gate }: AgentHooks,
): Promise<{ readonly agent: Agent; readonly fence: FenceWatch }> {
  const { self, state, observations, isSettled, raft, proxy, runtime, clock, resources } = context;
  const logger = context.logger.child({ part: "agent" });
  const draining = resources.use(
    startDrainWatch({
      self,
      state,
      observations,
      confirmedIndex: context.confirmedRoutesIndex,
      inUse: (tasks, options) => proxy.inUse(tasks, options),
      readConnections: readInboundConnections,
      clock,
      logger,
    }),
  );
  const fence = resources.use(
    startFenceWatch({
      self,
      state,
      observations: context.observations,
      barrier: (options) => raft.barrier(options),
      submit: context.submit,
      watchdog: await connectWatchdog(context),
      sinceMs: context.settlingSinceMs,
      clock,
      logger,
    }),
  );
  const run = runWithLease(runtime, fence);
  const agent = resources.use(
    await startAgent({
      self,
      clusterId: context.credentials.clusterId,
      state,
      saveState: () => raft.saveApplied(),
      runtime,
      ensureImage,
      run: async (planned, options) => {
        const request = await prestart(planned, options);
        return await gate.run({ run }, request, options);
      },
      readTerminationLog,
      probes: networkProbes,
      counters: kernelCounters,
      runCounters: {
        hooks: openRunCounterFile(context.paths.hookCounters, logger),
        kills: openRunCounterFile(context.paths.oomKillCounters, logger),
      },
      taskMode: context.shutdown.taskMode,
      suspendedRuns: openSuspendedRunsFile(context.paths.suspendedRuns, logger),
      onIncident,
      createSocketScanner: () => new ProcSocketScanner(),
      observations,
      isSettled,
      drained: (task) => draining.drained.get().has(task.id),
      drainChanged: draining.drained,
      fencedOff: fence.fencedOff,
      clock,
      logger,
    }),
  );
  return { agent, fence };
}
