// Aggregates the load reports of all nodes into one autoscaler sample per service.

import type { NodeId } from "../../lib/index.ts";
import { findProxyBypass } from "../../model/spec/index.ts";
import {
  areRevisionsEquivalent,
  availabilityOf,
  type ClusterState,
  desiredReplicas,
  isServing,
  type ListeningPorts,
  maxListeningPorts,
  nodeName,
  type Observations,
  type Service,
  serviceKeyOf,
  statusOf,
  type Task,
  type TaskStatus,
} from "../../model/state/index.ts";
import { describeUnknownMemoryTarget } from "../../model/state/scaling.ts";
import type { NodeLoadReport, ServiceLoadReport } from "./load-report.ts";
import type { LoadSample } from "./scaler.ts";

/** The result of polling all nodes once. */
export type PollRound = {
  readonly state: ClusterState;
  readonly observations: Observations;
  /** The report of every relevant node, or undefined if the node did not respond. */
  readonly reports: ReadonlyMap<NodeId, NodeLoadReport | undefined>;
  /** Monotonic. */
  readonly atMs: number;
};

/** Builds the sample of one service. `tasks` are its tasks whose desired state is running. */
export function sampleService(
  round: PollRound,
  service: Service,
  tasks: readonly Task[],
): LoadSample & { readonly ports: ListeningPorts } {
  const key = serviceKeyOf(service.spec);
  const parts = [...round.reports.values()].flatMap((reports) => reports?.[key] ?? []);
  const serving = tasks
    .flatMap((task) => statusOf(round.observations, task) ?? [])
    .filter(isServing);
  const listPorts = (protocol: keyof ListeningPorts) =>
    [...new Set(serving.flatMap(({ network }) => network?.[protocol] ?? []))].slice(
      0,
      maxListeningPorts,
    );
  return {
    atMs: round.atMs,
    replicas: desiredReplicas(service),
    load: {
      concurrency: parts.reduce((sum, { concurrency }) => sum + concurrency, 0),
      cpuMillis: parts.reduce((sum, { cpuMillis }) => sum + cpuMillis, 0),
      memoryBytes: sumMemory(parts, desiredReplicas(service)),
    },
    // Startup time does not count as idle time.
    isUsed: serving.length === 0 || parts.some(({ isUsed }) => isUsed),
    missing: describeMissingReports(round, key),
    scaleDownBlocker:
      serving.length === 0
        ? "No replica was serving at the last poll."
        : (describeUnknownMemoryTarget(service.spec) ?? findRolloutBlocker(service, tasks)),
    sleepBlocker: findSleepBlocker(round, service, serving),
    ports: { tcp: listPorts("tcp"), udp: listPorts("udp") },
  };
}

/** Counts at most `desired` replicas: the extra ones of a rollout add memory, but are no load. */
function sumMemory(parts: readonly ServiceLoadReport[], desired: number): number {
  const bytes = parts.reduce((sum, { memory }) => sum + (memory?.bytes ?? 0), 0);
  const measured = parts.reduce((sum, { memory }) => sum + (memory?.replicas ?? 0), 0);
  return measured > desired ? (bytes * desired) / measured : bytes;
}

function describeMissingReports({ state, reports }: PollRound, key: string): string | undefined {
  for (const [node, report] of reports) {
    const reason = report === undefined ? "its daemon is not responding" : report[key]?.missing;
    if (reason !== undefined)
      return `Metrics from ${nodeName(state, node)} are missing: ${reason}.`;
  }
  return undefined;
}

/**
 * Blocks scale-down during a rollout: old replicas would stop first, leaving only an unproven
 * revision.
 */
function findRolloutBlocker(service: Service, tasks: readonly Task[]): string | undefined {
  const isComplete = tasks.every(({ revision }) =>
    areRevisionsEquivalent(service, revision, service.revision),
  );
  return isComplete ? undefined : "A rollout is in progress.";
}

function findSleepBlocker(
  { state, observations }: PollRound,
  { spec }: Service,
  serving: readonly TaskStatus[],
): string | undefined {
  if (serving.some(({ holdsVolumes }) => holdsVolumes)) {
    return "Cannot scale to zero: its anonymous volumes would be lost. Replace them with a named volume or a tmpfs.";
  }
  const listens = serving.some(({ network }) => network?.tcp.length || network?.udp.length);
  if (!listens || findProxyBypass(spec.template) !== undefined) {
    return "Cannot scale to zero: it listens on no port through which the proxy could wake it.";
  }
  const stoppedNode = state.nodes
    .values()
    .find(({ id }) => availabilityOf(observations.members.get(id)) === "ended");
  return (
    stoppedNode &&
    `Cannot scale to zero: the daemon on ${stoppedNode.name} is down and could not wake it. Start the daemon, or run: skein node rm ${stoppedNode.name}`
  );
}
