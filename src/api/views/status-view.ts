import { type NodeId, type ServiceKey, serviceKey } from "../../lib/index.ts";
import { timeText } from "../../lib/time-text.ts";
import {
  compareText,
  defaultMaxVoters,
  fullDiskPercent,
  isAsleep,
  memberStatus,
  nodeName,
  type PauseCause,
  type Service,
  tasksOf,
} from "../../model/state/index.ts";
import type { StatusView } from "../contract/cluster/cluster.ts";
import { isWanted } from "./rollout/replica-failures.ts";
import {
  type Facts,
  hasCompleted,
  isServingNow,
  serviceViews,
  taskView,
} from "./views-of-state.ts";

export function statusView(facts: Facts): StatusView {
  const closed = closedPorts(facts);
  const { state, observations, log, self } = facts;
  const nodes = [...state.nodes.keys()];
  const statusOfNode = (node: NodeId) => memberStatus(observations, node);
  const isAlive = (node: NodeId) => statusOfNode(node) === "alive";
  const wanted = [...state.tasks.values()].filter(
    (task) => isWanted(task) && !hasCompleted(facts, task),
  );
  const asleep = [...state.services.values()].filter(isAsleep).length;
  return {
    version: facts.version,
    clusterId: state.clusterId,
    ...(state.name !== undefined && { clusterName: state.name }),
    node: { id: self, name: nodeName(state, self) },
    leader: log.leader === undefined ? null : nodeName(state, log.leader),
    feeder: log.feeder === undefined ? null : nodeName(state, log.feeder),
    term: log.term,
    commitIndex: log.commitIndex,
    appliedIndex: log.appliedIndex,
    quorum: quorumView(facts),
    nodes: {
      total: nodes.length,
      alive: nodes.filter(isAlive).length,
      suspect: nodes.filter((node) => statusOfNode(node) === "suspect").length,
      // One that was never heard of counts as failed here as everywhere.
      failed: nodes.filter((node) => statusOfNode(node) === "failed").length,
      left: nodes.filter((node) => statusOfNode(node) === "left").length,
      draining: [...state.nodes.values()]
        .filter(({ eligibility }) => eligibility === "drain")
        .map(({ name }) => name)
        .sort(compareText),
    },
    warnings: [
      ...(facts.warnings ?? []),
      ...closed.map(({ node, message }) => `${node}: ${message}`),
      ...othersWarnings(facts),
      ...silentEngines(facts),
      ...fullDisks(facts),
    ],
    closedPorts: closed,
    ...portAddresses(facts),
    unsettled: unsettledServices(facts),
    certificateExpiresAt:
      facts.certificateExpiresAtMs === undefined ? null : timeText(facts.certificateExpiresAtMs),
    services: state.services.size,
    ...(asleep > 0 && { asleep }),
    tasks: {
      desired: wanted.length,
      running: wanted.filter((task) => isServingNow(facts, task)).length,
    },
  };
}

export function quorumView({ state, observations, log }: Facts): StatusView["quorum"] {
  return {
    hasQuorum: log.hasQuorum,
    votersAlive: log.voters.filter((node) => memberStatus(observations, node) === "alive").length,
    voters: log.voters.length,
    maxVoters: state.maxVoters ?? defaultMaxVoters,
  };
}

function unsettledServices(facts: Facts): StatusView["unsettled"] {
  return serviceViews(facts)
    .filter(
      ({ running, desired, rollout, pending, troubles }) =>
        running < desired || rollout !== "normal" || pending.length > 0 || troubles !== undefined,
    )
    .map(({ namespace, name, running, desired, rollout, pauseCause, pending, troubles = [] }) => {
      const service = serviceKey(namespace, name);
      const halted = rolloutText(service, { rollout, pauseCause });
      // What is missing is missing for a reason of its own, whatever became of the last update.
      const missing =
        pending.length > 0 || running >= desired ? pending : notServing(facts, service);
      const causes = troubles
        .filter(({ message }) => !missing.some((line) => line.includes(message)))
        .map(({ task, node, message }) => `${task} on ${node}: ${message}`);
      const remedies = new Set(troubles.flatMap(({ remedy }) => remedy ?? []));
      const reasons = [...(halted === "" ? [] : [halted]), ...missing, ...causes, ...remedies];
      return { service, running, desired, reasons };
    });
}

/** Why the newest revision is not everywhere; empty where nothing holds it. */
export function rolloutText(
  key: ServiceKey,
  {
    rollout,
    pauseCause,
  }: Pick<Service, "rollout"> & { readonly pauseCause?: PauseCause | null | undefined },
): string {
  if (rollout === "rolled_back") return "the update was rolled back: new tasks failed";
  if (rollout !== "paused") return "";
  const goOn = `skein rollout resume ${key}`;
  if (pauseCause === "canary")
    return `the update waits after its canary; look at it, then: ${goOn}`;
  if (pauseCause === "asked") return `the update was paused by hand; it goes on with: ${goOn}`;
  return "the update was paused: new tasks failed";
}

const maxNamedTasks = 3;

/** What its tasks that do not serve are at, such as one whose health check fails. */
function notServing(facts: Facts, key: ServiceKey): string[] {
  const tasks = tasksOf(facts.state, key).filter(
    (task) => isWanted(task) && !isServingNow(facts, task) && !hasCompleted(facts, task),
  );
  const lines = tasks.slice(0, maxNamedTasks).map((task) => {
    const { name, node, status, health, message, restarts } = taskView(facts, task);
    const isBetweenStarts = status === "preparing" && restarts > 0;
    const phase = isBetweenStarts ? "to be started again" : status;
    const state = health === "unhealthy" ? "unhealthy" : phase;
    return `${name} on ${node} is ${state}${message === "" ? "" : `: ${message}`}`;
  });
  const more = tasks.length - lines.length;
  return more === 0 ? lines : [...lines, `and ${more} more`];
}

/** What other machines ask a person to look at: whoever looks may ask any of them. */
function othersWarnings(facts: Facts): string[] {
  return reporting(facts)
    .filter(({ report }) => report.nodeId !== facts.self)
    .flatMap(({ name, report }) => (report.warnings ?? []).map((text) => `${name}: ${text}`));
}

function closedPorts(facts: Facts): StatusView["closedPorts"] {
  return reporting(facts).flatMap(({ name, report }) =>
    (report.portProblems ?? []).map((problem) => ({
      node: name,
      ...problem,
      isHttp: problem.port === report.httpPort && !problem.protocol && !problem.address,
      ...(problem.port === report.httpsPort &&
        !problem.protocol &&
        !problem.address && { isHttps: true as const }),
    })),
  );
}

function portAddresses(facts: Facts): Pick<StatusView, "portAddresses"> {
  const nodes = reporting(facts).map(({ name, report }) => ({
    name,
    has: report.portAddresses ?? {},
  }));
  const known = Object.keys(nodes[0]?.has ?? {})
    .filter((address) => nodes.every(({ has }) => address in has))
    .map((address) => [address, nodes.flatMap(({ name, has }) => (has[address] ? name : []))]);
  return known.length === 0 ? {} : { portAddresses: Object.fromEntries(known) };
}

/** Members that are there, by name. What others said last may be true no more. */
function reporting({ state, observations }: Facts) {
  return [...state.nodes.values()]
    .sort((a, b) => compareText(a.name, b.name))
    .flatMap(({ id, name }) => {
      const report = observations.reports.get(id);
      const status = memberStatus(observations, id);
      if (report === undefined || status === "failed" || status === "left") return [];
      return [{ name, report }];
    });
}

function silentEngines(facts: Facts): string[] {
  return reporting(facts)
    .filter(({ report }) => report.isEngineSilent === true)
    .map(
      ({ name }) =>
        `The container engine of ${name} does not answer: nothing new is placed there, and what ran there starts elsewhere. Start it, for example: sudo systemctl restart docker`,
    );
}

function fullDisks(facts: Facts): string[] {
  return reporting(facts).flatMap(({ name, report }) => {
    const percent = fullDiskPercent(report);
    if (percent === undefined) return [];
    return [
      `The disk of ${name} is ${percent} % full. Free space there: a daemon whose log cannot be written ends.`,
    ];
  });
}
