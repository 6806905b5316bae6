// Aggregates the load reports of all nodes into one autoscaler sample per service.

import type { NodeId } from "../../lib/index.ts";
import { wayPastProxy } from "../../model/spec/index.ts";
import {
  type ClusterState,
  isAlike,
  isServing,
  keyOf,
  type ListeningPorts,
  maxListeningPorts,
  nodeName,
  type Observations,
  replicasOf,
  type Service,
  standingOf,
  statusOf,
  type Task,
  type TaskStatus,
} from "../../model/state/index.ts";
import type { NodeFigures } from "./figures.ts";
import type { Reading } from "./scaler.ts";

/** The result of polling all nodes once. */
export type Round = {
  readonly state: ClusterState;
  readonly observations: Observations;
  /** The report of every relevant node, or undefined if the node did not respond. */
  readonly figures: ReadonlyMap<NodeId, NodeFigures | undefined>;
  /** Monotonic. */
  readonly atMs: number;
};

/** Builds the sample of one service. `tasks` are its tasks whose desired state is running. */
export function readingOf(
  round: Round,
  service: Service,
  tasks: readonly Task[],
): Reading & { readonly ports: ListeningPorts } {
  const key = keyOf(service.spec);
  const parts = [...round.figures.values()].flatMap((figures) => figures?.[key] ?? []);
  const serving = tasks
    .flatMap((task) => statusOf(round.observations, task) ?? [])
    .filter(isServing);
  const portsOf = (protocol: keyof ListeningPorts) =>
    [...new Set(serving.flatMap(({ network }) => network?.[protocol] ?? []))].slice(
      0,
      maxListeningPorts,
    );
  return {
    atMs: round.atMs,
    replicas: replicasOf(service),
    load: {
      concurrency: parts.reduce((sum, { concurrency }) => sum + concurrency, 0),
      cpuMillis: parts.reduce((sum, { cpuMillis }) => sum + cpuMillis, 0),
    },
    // Startup time does not count as idle time.
    isUsed: serving.length === 0 || parts.some(({ isUsed }) => isUsed),
    missing: whatIsMissing(round, key),
    whyNotFewer:
      serving.length === 0
        ? "No replica was serving at the last poll."
        : updateUnderWay(service, tasks),
    whyAwake: whyAwake(round, service, serving),
    ports: { tcp: portsOf("tcp"), udp: portsOf("udp") },
  };
}

function whatIsMissing({ state, figures }: Round, key: string): string | undefined {
  for (const [node, ofNode] of figures) {
    const why = ofNode === undefined ? "its daemon is not responding" : ofNode[key]?.missing;
    if (why !== undefined) return `Metrics from ${nodeName(state, node)} are missing: ${why}.`;
  }
  return undefined;
}

/**
 * Blocks scale-down during a rollout: old replicas would stop first, leaving only an unproven
 * revision.
 */
function updateUnderWay(service: Service, tasks: readonly Task[]): string | undefined {
  const isOver = tasks.every(({ revision }) => isAlike(service, revision, service.revision));
  return isOver ? undefined : "A rollout is in progress.";
}

function whyAwake(
  { state, observations }: Round,
  { spec }: Service,
  serving: readonly TaskStatus[],
): string | undefined {
  if (serving.some(({ holdsVolumes }) => holdsVolumes)) {
    return "Cannot scale to zero: its anonymous volumes would be lost. Replace them with a named volume or a tmpfs.";
  }
  const listens = serving.some(({ network }) => network?.tcp.length || network?.udp.length);
  if (!listens || wayPastProxy(spec.template) !== undefined) {
    return "Cannot scale to zero: it listens on no port through which the proxy could wake it.";
  }
  const away = state.nodes
    .values()
    .find(({ id }) => standingOf(observations.members.get(id)) === "ended");
  return (
    away &&
    `Cannot scale to zero: the daemon on ${away.name} is down and could not wake it. Start the daemon, or run: skein node rm ${away.name}`
  );
}
