import { startAgent } from "../agent/index.ts";
import { openNoteFile } from "../agent/io/note-file.ts";
import { networkProbes } from "../agent/io/probes.ts";
import { ProcSocketLook } from "../agent/io/socket-look.ts";
import { readCallers } from "../agent/io/socket-tables.ts";
import type { ContainerRuntime } from "../agent/runtime/index.ts";
import { chooseRuntime } from "../agent/runtime/io/choose-runtime.ts";
import { aboutTask } from "../features/events/index.ts";
import type { EventRecorder } from "../features/events/io/event-recorder.ts";
import type { ReadableCell } from "../lib/index.ts";
import { systemClock as clock } from "../lib/io/system.ts";
import { kernelCounters } from "../lib/stats/io/control-groups.ts";
import type { Observations } from "../model/state/index.ts";
import type { Base } from "../node/base.ts";
import { startFenceWatch } from "../node/fence-watch.ts";
import { everyAddress } from "../node/settings.ts";
import { startDrainWatch } from "../proxy/controller/drain-watch.ts";
import type { StartGate } from "../proxy/controller/start-gate.ts";
import type { ProxyClient } from "../proxy/io/control/proxy-client.ts";
import type { RaftRunner } from "../raft/index.ts";
import type { Supplies } from "./start-supplies.ts";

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
