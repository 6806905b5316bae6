// Builds the cluster status that `skein status` shows.

import { formatIsoTime } from "../../lib/format-time.ts";
import { type NodeId, type ServiceKey, serviceKey } from "../../lib/index.ts";
import type { Steps } from "../../lib/steps.ts";
import { type Audience, redactWarning } from "../../model/reasons/redact.ts";
import type { WarningFields } from "../../model/reasons/warning.ts";
import {
  type ClusterState,
  compareText,
  defaultMaxVoters,
  fullDiskPercent,
  isScaledToZero,
  memberStatus,
  nodeName,
  type PauseCause,
  type Service,
  type Task,
  tasksOf,
} from "../../model/state/index.ts";
import {
  findActiveAddress,
  listAddressHolders,
} from "../../model/state/network/address-holders.ts";
import { isDownStatus } from "../../model/state/observations.ts";
import { findMembership } from "../../model/state/releases/release.ts";
import type { StatusView } from "../contract/cluster/cluster.ts";
import type { ServiceView } from "../contract/workloads/services.ts";
import type { TaskView } from "../contract/workloads/tasks.ts";
import { oldProxiesField } from "./old-proxies.ts";
import { redactMessage, redactService } from "./redact.ts";
import { shouldRun } from "./rollout/replica-failures.ts";
import {
  type ClusterFacts,
  hasCompleted,
  isServingNow,
  serviceViewsInSteps,
  taskView,
} from "./service-views.ts";

/** With an `audience`, messages are built from redacted failures and warnings. */
export function* statusView(
  facts: ClusterFacts,
  audience?: Audience,
): Steps<Omit<StatusView, "attention">> {
  const services = yield* serviceViewsInSteps(facts);
  const unsettled = unsettledServices(facts, services, audience);
  yield;
  const closed = closedPorts(facts, audience);
  const { state, observations, log, self } = facts;
  const nodes = [...state.nodes.keys()];
  const nodeStatus = (node: NodeId) => memberStatus(observations, node);
  const isAlive = (node: NodeId) => nodeStatus(node) === "alive";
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
      suspect: nodes.filter((node) => nodeStatus(node) === "suspect").length,
      // A node that has never reported counts as failed, as it does elsewhere.
      failed: nodes.filter((node) => nodeStatus(node) === "failed").length,
      left: nodes.filter((node) => nodeStatus(node) === "left").length,
      draining: [...state.nodes.values()]
        .filter(({ eligibility }) => eligibility === "drain")
        .map(({ name }) => name)
        .sort(compareText),
    },
    warnings: [
      ...(facts.warnings?.() ?? []).map((warning) => formatWarning(warning, audience)),
      ...closed.map(({ node, message }) => `${node}: ${message}`),
      ...peerWarnings(facts, audience),
      ...engineWarnings(facts),
      ...diskWarnings(facts),
    ],
    closedPorts: closed,
    ...portAddresses(facts),
    ...publicAddress(facts),
    ...oldProxiesField(facts),
    ...(state.addresses && { addressRange: state.addresses.range }),
    unsettled,
    certificateExpiresAt:
      facts.certificateExpiresAtMs === undefined
        ? null
        : formatIsoTime(facts.certificateExpiresAtMs),
    ...countWorkloads(facts),
    ...(state.volumeGroups && { hasPools: true }),
    ...(state.automations?.source && { hasSources: true }),
  };
}

export function countWorkloads(
  facts: ClusterFacts,
): Pick<StatusView, "services" | "asleep" | "tasks"> {
  const { state } = facts;
  const desired = [...state.tasks.values()].filter(
    (task) => shouldRun(task) && !hasCompleted(facts, task),
  );
  const asleep = [...state.services.values()].filter(isScaledToZero).length;
  return {
    services: state.services.size,
    ...(asleep > 0 && { asleep }),
    tasks: {
      desired: desired.length,
      running: desired.filter((task) => isServingNow(facts, task)).length,
    },
  };
}

export function quorumView({ state, observations, log }: ClusterFacts): StatusView["quorum"] {
  return {
    hasQuorum: log.hasQuorum,
    votersAlive: log.voters.filter((node) => memberStatus(observations, node) === "alive").length,
    voters: log.voters.length,
    maxVoters: state.maxVoters ?? defaultMaxVoters,
  };
}

function unsettledServices(
  facts: ClusterFacts,
  services: readonly ServiceView[],
  audience: Audience | undefined,
): StatusView["unsettled"] {
  return services
    .filter(
      ({ running, desired, rollout, pending, troubles: problems }) =>
        running < desired || rollout !== "normal" || pending.length > 0 || problems !== undefined,
    )
    .map((view) => (audience ? redactService(view, audience) : view))
    .map(
      ({
        namespace,
        name,
        running,
        desired,
        rollout,
        pauseCause,
        pending,
        troubles: problems = [],
      }) => {
        const service = serviceKey(namespace, name);
        const halted = describeHaltedRollout(service, { rollout, pauseCause }, facts.state);
        // Missing replicas need their own explanation, whatever the outcome of the last update.
        const isExplained = pending.length > 0 || running >= desired;
        const tasks = isExplained ? [] : findUnreadyTasks(facts, service);
        const named = tasks
          .slice(0, maxNamedTasks)
          .map((task) => taskView(facts, task))
          .map((view) => (audience ? redactMessage(view, audience) : view));
        const more = tasks.length - named.length;
        const missing = [
          ...pending,
          ...named.map(formatTask),
          ...(more > 0 ? [`and ${more} more`] : []),
        ];
        const causes = problems
          .filter(({ message }) => !named.some((task) => task.message === message))
          .map(({ task, node, message }) => `${task} on ${node}: ${message}`);
        const remedies = new Set(problems.flatMap(({ remedy }) => remedy ?? []));
        const reasons = [...(halted === "" ? [] : [halted]), ...missing, ...causes, ...remedies];
        return { service, running, desired, reasons };
      },
    );
}

/** Explains why a rollout was paused or rolled back. Empty if it was not. */
export function describeHaltedRollout(
  key: ServiceKey,
  {
    rollout,
    pauseCause,
  }: Pick<Service, "rollout"> & { readonly pauseCause?: PauseCause | null | undefined },
  state: ClusterState,
): string {
  if (rollout === "rolled_back") {
    const { failedService, skipsRun } = state.services.get(key)?.revisions?.at(-1) ?? {};
    if (failedService !== undefined)
      return `the update was rolled back with its release: ${failedService} failed`;
    return `the update was rolled back: ${skipsRun ? "its run" : "the new version"} failed`;
  }
  if (rollout !== "paused") return "";
  const resumeCommand = `skein rollout resume ${key}`;
  if (pauseCause === "canary")
    return `the update is paused after its canary; check the canary, then run: ${resumeCommand}`;
  if (pauseCause === "asked")
    return `the update was paused manually; resume it with: ${resumeCommand}`;
  const isDatabase = findMembership(state, key)?.member.exception === "database";
  const obstacle = isDatabase ? ", and a database that has run a new image is not rolled back" : "";
  return `the update was paused: the new version failed${obstacle}`;
}

const maxNamedTasks = 3;

function findUnreadyTasks(facts: ClusterFacts, key: ServiceKey): readonly Task[] {
  return tasksOf(facts.state, key).filter(
    (task) => shouldRun(task) && !isServingNow(facts, task) && !hasCompleted(facts, task),
  );
}

function formatTask({ name, node, status, health, message, restarts }: TaskView): string {
  const isBetweenStarts = status === "preparing" && restarts > 0;
  const phase = isBetweenStarts ? "waiting to restart" : status;
  const state = health === "unhealthy" ? "unhealthy" : phase;
  return `${name} on ${node} is ${state}${message === "" ? "" : `: ${message}`}`;
}

function formatWarning(
  warning: WarningFields & { readonly message: string },
  audience: Audience | undefined,
): string {
  return (audience ? redactWarning(warning) : warning).message;
}

/** Lists the warnings of the other nodes, so that the status is complete on any node. */
function peerWarnings(facts: ClusterFacts, audience: Audience | undefined): string[] {
  return liveReports(facts)
    .filter(({ report }) => report.nodeId !== facts.self)
    .flatMap(({ name, report }) =>
      (report.warnings ?? []).map((warning) => `${name}: ${formatWarning(warning, audience)}`),
    );
}

function closedPorts(
  facts: ClusterFacts,
  audience: Audience | undefined,
): StatusView["closedPorts"] {
  return liveReports(facts).flatMap(({ name, report }) =>
    (report.portProblems ?? []).map(({ reason, details: _, ...problem }) => ({
      node: name,
      ...problem,
      message: formatWarning({ ...problem, reason }, audience),
      isHttp: problem.port === report.httpPort && !problem.protocol && !problem.address,
      ...(problem.port === report.httpsPort &&
        !problem.protocol &&
        !problem.address && { isHttps: true as const }),
    })),
  );
}

function publicAddress(facts: ClusterFacts): Pick<StatusView, "publicAddress"> {
  const address = findActiveAddress(facts.state)?.spec.address;
  if (address === undefined) return {};
  return { publicAddress: { address, holders: listAddressHolders(facts).map(({ name }) => name) } };
}

function portAddresses(facts: ClusterFacts): Pick<StatusView, "portAddresses"> {
  const nodes = liveReports(facts).map(({ name, report }) => ({
    name,
    has: report.portAddresses ?? {},
  }));
  const known = Object.keys(nodes[0]?.has ?? {})
    .filter((address) => nodes.every(({ has }) => address in has))
    .map((address) => [address, nodes.flatMap(({ name, has }) => (has[address] ? name : []))]);
  return known.length === 0 ? {} : { portAddresses: Object.fromEntries(known) };
}

/** Lists the reports of live nodes, sorted by name. Those of other nodes may be stale. */
function liveReports({ state, observations }: ClusterFacts) {
  return [...state.nodes.values()]
    .sort((a, b) => compareText(a.name, b.name))
    .flatMap(({ id, name }) => {
      const report = observations.reports.get(id);
      const status = memberStatus(observations, id);
      if (report === undefined || isDownStatus(status)) return [];
      return [{ name, report }];
    });
}

function engineWarnings(facts: ClusterFacts): string[] {
  return liveReports(facts)
    .filter(({ report }) => report.isEngineSilent === true)
    .map(
      ({ name }) =>
        `The container engine of ${name} is not responding: no new tasks are scheduled there, and its tasks move to other nodes. Start it, for example: sudo systemctl restart docker`,
    );
}

function diskWarnings(facts: ClusterFacts): string[] {
  return liveReports(facts).flatMap(({ name, report }) => {
    const percent = fullDiskPercent(report);
    if (percent === undefined) return [];
    return [
      `The disk of ${name} is ${percent} % full. Free some space: the daemon exits if it cannot write its Raft log.`,
    ];
  });
}
