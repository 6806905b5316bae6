import { startAgent } from "../agent/index.ts";
import { openNoteFile } from "../agent/io/note-file.ts";
import { networkProbes } from "../agent/io/probes.ts";
import { ProcSocketLook } from "../agent/io/socket-look.ts";
import { readCallers } from "../agent/io/socket-tables.ts";
import type { Observations } from "../cluster/index.ts";
import { aboutTask } from "../events/index.ts";
import { kernelCounters } from "../figures/io/control-groups.ts";
import type { ReadableCell } from "../kernel/index.ts";
import { systemClock as clock } from "../kernel/io/system.ts";
import type { ProxyClient } from "../proxy/io/proxy-client.ts";
import type { RaftRunner } from "../raft/index.ts";
import type { ContainerRuntime } from "../runtime/index.ts";
import { chooseRuntime } from "../runtime/io/choose-runtime.ts";
import type { Base } from "./base.ts";
import { startFenceWatch } from "./fence-watch.ts";
import type { EventRecorder } from "./history/event-recorder.ts";
import type { StartGate } from "./names/start-gate.ts";
import { everyAddress } from "./settings.ts";
import type { Supplies } from "./start-supplies.ts";
import { startDrainWatch } from "./traffic/drain-watch.ts";

export async function startRuntime(
  { settings, self, credentials, paths, logger, signal, openRuntime = chooseRuntime }: Base,
  starting: AsyncDisposableStack,
) {
  const { runtime, kind, reason } = await openRuntime(settings.runtime, {
    nodeId: self,
    clusterId: credentials.clusterId,
    dataDir: paths.containers,
    ...(settings.listen.host === everyAddress ? {} : { hostAddress: settings.listen.host }),
    ...(settings.dockerNetwork === undefined ? {} : { network: settings.dockerNetwork }),
    logger: logger.child({ part: "runtime" }),
    clock,
    signal,
  });
  starting.use(runtime);
  logger.info({ runtime: kind, reason }, "runtime chosen");
  return { runtime, kind };
}

export async function startNodeAgent(
  base: Base,
  parts: {
    readonly isSettled: ReadableCell<boolean>;
    /** When this daemon began to look for a leader, monotonic, ms. */
    readonly sinceMs: number;
    readonly log: Pick<RaftRunner, "barrier" | "saveApplied">;
    readonly observations: ReadableCell<Observations>;
    readonly proxy: ProxyClient;
    readonly events: Pick<EventRecorder, "note">;
    readonly supplies: Supplies;
    readonly gate: StartGate;
    readonly runtime: ContainerRuntime;
    readonly starting: AsyncDisposableStack;
  },
) {
  const { isSettled, sinceMs, log, observations, proxy, runtime, starting } = parts;
  const { self, credentials, store } = base;
  const logger = base.logger.child({ part: "agent" });
  const draining = starting.use(
    startDrainWatch({
      self,
      state: store.state,
      observations,
      inUse: (tasks, wanted) => proxy.inUse(tasks, wanted),
      readCallers,
      clock,
      logger,
    }),
  );
  const fence = starting.use(
    startFenceWatch({
      self,
      state: store.state,
      barrier: (wanted) => log.barrier(wanted),
      sinceMs,
      clock,
      logger,
    }),
  );
  return starting.use(
    await startAgent({
      self,
      clusterId: credentials.clusterId,
      state: store.state,
      saveState: () => log.saveApplied(),
      runtime,
      ensureImage: parts.supplies.ensureImage,
      run: async (planned, wanted) => {
        let request = planned;
        for (const prepare of parts.supplies.preparations) request = await prepare(request, wanted);
        return await parts.gate.run(runtime, request, wanted);
      },
      probes: networkProbes,
      counters: kernelCounters,
      notes: {
        hooks: openNoteFile(base.paths.hookNotes, logger),
        kills: openNoteFile(base.paths.killNotes, logger),
      },
      onIncident: ({ taskId, ...what }) => {
        const { placedAtMs: _, ...about } = aboutTask(store.state.get(), taskId);
        parts.events.note({
          ...what,
          ...about,
          node: store.state.get().nodes.get(self)?.name ?? base.settings.name,
        });
      },
      lookAtSockets: () => new ProcSocketLook(),
      observations,
      isSettled,
      drained: (task) => draining.drained.get().has(task.id),
      drainChanged: draining.drained,
      fencedOff: fence.fencedOff,
      clock,
      logger,
    }),
  );
}
