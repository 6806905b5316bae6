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

/** What the leader has after asking around once. */
export type Round = {
  readonly state: ClusterState;
  readonly observations: Observations;
  /** Of all nodes that count; undefined for one that has not answered. */
  readonly figures: ReadonlyMap<NodeId, NodeFigures | undefined>;
  /** Monotonic. */
  readonly atMs: number;
};

/** What a round says of one service, whose tasks that should run are `tasks`. */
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
    // The time that a start takes is no idle time.
    isUsed: serving.length === 0 || parts.some(({ isUsed }) => isUsed),
    missing: whatIsMissing(round, key),
    whyNotFewer:
      serving.length === 0 ? "No replica served at the last look." : updateUnderWay(service, tasks),
    whyAwake: whyAwake(round, service, serving),
    ports: { tcp: portsOf("tcp"), udp: portsOf("udp") },
  };
}

function whatIsMissing({ state, figures }: Round, key: string): string | undefined {
  for (const [node, ofNode] of figures) {
    const why = ofNode === undefined ? "its daemon does not answer" : ofNode[key]?.missing;
    if (why !== undefined) return `Figures of ${nodeName(state, node)} are missing: ${why}.`;
  }
  return undefined;
}

/** Old replicas would go first, and leave the service to a revision that has not been proven. */
function updateUnderWay(service: Service, tasks: readonly Task[]): string | undefined {
  const isOver = tasks.every(({ revision }) => isAlike(service, revision, service.revision));
  return isOver ? undefined : "An update is under way.";
}

function whyAwake(
  { state, observations }: Round,
  { spec }: Service,
  serving: readonly TaskStatus[],
): string | undefined {
  if (serving.some(({ holdsVolumes }) => holdsVolumes)) {
    return "It stays awake: its volumes without a name would be lost. Mount a named volume or a tmpfs in their place.";
  }
  const listens = serving.some(({ network }) => network?.tcp.length || network?.udp.length);
  if (!listens || wayPastProxy(spec.template) !== undefined) {
    return "It stays awake: it listens on no port at which the proxy could wake it.";
  }
  const away = state.nodes
    .values()
    .find(({ id }) => standingOf(observations.members.get(id)) === "ended");
  return (
    away &&
    `It stays awake: without its daemon, ${away.name} could not wake it. Start that, or: skein node rm ${away.name}`
  );
}
