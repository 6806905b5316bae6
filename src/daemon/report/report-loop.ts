import {
  type ClusterState,
  encodeReport,
  type ImageAhead,
  isServing,
  maxImagesAhead,
  maxPendingReasons,
  maxPendingServices,
  maxPortProblems,
  maxReasonLength,
  maxWarnings,
  type NodeReport,
  onsetsOf,
  type PendingService,
  type PortProblem,
  sameValue,
  type TaskStatus,
} from "../../cluster/index.ts";
import type { Clock, NodeId, ReadableCell, ServiceKey, TaskId } from "../../kernel/index.ts";
import { onChange } from "../coalesce.ts";
import { isAwaitedHere } from "../traffic/awaited-tasks.ts";

/** Changes within this time travel as one report. */
const coalesceMs = 20;
/** What nobody decides by: how far a start is, and that there are new events to ask for. */
const progressDelayMs = 500;
/** Progress of the log alone is not worth a message to everybody each time. */
const quietIntervalMs = 5_000;

export type UpgradeNews = Pick<NodeReport, "isUpgrading" | "proxyPid" | "isDialOutOnly">;

type ReportOptions = {
  readonly self: NodeId;
  readonly fixed: Pick<
    NodeReport,
    | "skeinVersion"
    | "rules"
    | "runtime"
    | "runtimeVersion"
    | "platform"
    | "capacity"
    | "equipment"
    | "httpPort"
    | "httpsPort"
    | "issuer"
  >;
  readonly state: ReadableCell<ClusterState>;
  readonly statuses: ReadableCell<readonly TaskStatus[]>;
  /**
   * Whether this node has seen its containers. Until then it says nothing, and what it said
   * before holds: a report without tasks would tell that they have ended, unless it says too
   * that the engine is silent.
   */
  readonly hasLooked: ReadableCell<boolean>;
  readonly routesIndex: ReadableCell<number>;
  /** What a roll-out waits for and this node does not know to serve yet. */
  readonly awaited: ReadableCell<readonly TaskId[]>;
  readonly log: ReadableCell<{
    readonly appliedIndex: number;
    readonly feeder?: NodeId | undefined;
  }>;
  /** Travels with the next report that is due anyway. */
  readonly usage: ReadableCell<NodeReport["usage"]>;
  readonly isDialOutOnly: ReadableCell<boolean>;
  /** Whether the container engine has not answered for long. */
  readonly isEngineSilent: ReadableCell<boolean>;
  /** What updates wait for here. */
  readonly images: ReadableCell<readonly ImageAhead[]>;
  /** Whether this node has the external ones. */
  readonly volumes?: ReadableCell<NonNullable<NodeReport["volumes"]>>;
  readonly upgrade?: ReadableCell<UpgradeNews>;
  readonly digest: () => NodeReport["digest"];
  readonly portProblems: ReadableCell<readonly PortProblem[]>;
  readonly portAddresses: ReadableCell<NodeReport["portAddresses"]>;
  /** What a person has to look at on this machine. */
  readonly warnings: () => readonly string[];
  readonly eventsHead: ReadableCell<number>;
  /** Empty on others than the leader. */
  readonly pending: ReadableCell<ReadonlyMap<ServiceKey, readonly string[]>>;
  readonly publish: (body: Uint8Array) => void;
  readonly clock: Clock;
};

/**
 * Publishes this node's report: at once when a task runs, ends or fails, or when somebody waits
 * for this proxy's confirmation of new routes; a little later when a start has come further; else
 * now and then.
 */
export function startReportLoop(options: ReportOptions): Disposable {
  const {
    self,
    fixed,
    state,
    statuses,
    hasLooked,
    routesIndex,
    awaited,
    log,
    usage,
    images,
    digest,
    pending,
    isDialOutOnly,
    isEngineSilent,
    portProblems,
    portAddresses,
    warnings,
    eventsHead,
    publish,
    clock,
  } = options;
  let last: NodeReport | undefined;
  /** Whether it was sent or not. */
  let seen: NodeReport | undefined;
  let isProgressDue = false;
  const stopping = new AbortController();

  function current(): NodeReport {
    const report = facts();
    const isDraining = state.get().nodes.get(self)?.eligibility === "drain";
    const onsets = onsetsOf(report, seen, { nowMs: clock.now(), isDraining });
    seen = { ...report, ...optional("onsets", onsets) };
    return seen;
  }

  function facts(): NodeReport {
    const digested = digest();
    const addresses = portAddresses.get();
    const used = usage.get();
    const { appliedIndex, feeder } = log.get();
    return {
      nodeId: self,
      ...fixed,
      ...options.upgrade?.get(),
      routesIndex: routesIndex.get(),
      ...optional("awaited", awaited.get()),
      appliedIndex: state.get().index,
      logIndex: appliedIndex,
      ...(isDialOutOnly.get() ? { isDialOutOnly: true } : {}),
      ...(isEngineSilent.get() ? { isEngineSilent: true } : {}),
      ...(feeder === undefined ? {} : { feeder }),
      ...(used === undefined ? {} : { usage: used }),
      ...(digested === undefined ? {} : { digest: digested }),
      ...optional("portProblems", portProblems.get().slice(0, maxPortProblems).map(shortProblem)),
      ...(addresses && { portAddresses: addresses }),
      ...optional("warnings", warnings().slice(0, maxWarnings).map(shortText)),
      ...optional("images", images.get().slice(0, maxImagesAhead).map(shortImage)),
      ...optional("volumes", options.volumes?.get() ?? []),
      tasks: statuses.get(),
      eventsHead: eventsHead.get(),
      pending: shortened(pending.get()),
    };
  }

  function send(report: NodeReport): void {
    last = report;
    publish(encodeReport(report));
  }

  function look(): void {
    if (!hasLooked.get() && !isEngineSilent.get()) return;
    const report = current();
    if (
      last === undefined ||
      isDecisive(report.tasks, last.tasks) ||
      !sameValue(report.pending, last.pending) ||
      !sameValue(report.awaited, last.awaited) ||
      !sameValue(report.images, last.images) ||
      !sameValue(report.volumes, last.volumes) ||
      report.isDialOutOnly !== last.isDialOutOnly ||
      report.isUpgrading !== last.isUpgrading ||
      report.proxyPid !== last.proxyPid ||
      report.isEngineSilent !== last.isEngineSilent ||
      !sameValue(report.portProblems, last.portProblems) ||
      !sameValue(report.portAddresses, last.portAddresses) ||
      isAwaited(state.get(), last) ||
      isAwaitedHere(state.get(), last.routesIndex)
    ) {
      send(report);
    } else if (hasProgressed(report, last) && !isProgressDue) {
      isProgressDue = true;
      clock.sleep(progressDelayMs, { signal: stopping.signal }).then(sendProgress, () => undefined);
    }
  }

  function sendProgress(): void {
    isProgressDue = false;
    const report = current();
    if (last === undefined || hasProgressed(report, last)) send(report);
  }

  const changing = [
    ...[options.volumes, options.upgrade].filter((cell) => cell !== undefined),
    state,
    statuses,
    hasLooked,
    routesIndex,
    awaited,
    images,
    pending,
    isDialOutOnly,
    eventsHead,
    isEngineSilent,
    portProblems,
    portAddresses,
  ];
  const stop = onChange(changing, look, {
    delayMs: coalesceMs,
    clock,
  });
  const stopHurrying = statuses.subscribe(() => {
    if (last !== undefined && hasWoken(state.get(), statuses.get(), last.tasks)) look();
  });
  const sendNowAndThen = () => {
    if (hasLooked.get()) {
      const report = current();
      if (!sameValue(report, last)) send(report);
    }
    // Rejects only by the end of the loop.
    clock
      .sleep(quietIntervalMs, { slackMs: quietIntervalMs / 10, signal: stopping.signal })
      .then(sendNowAndThen, () => undefined);
  };
  sendNowAndThen();
  return {
    [Symbol.dispose]: () => {
      stop();
      stopHurrying();
      stopping.abort();
    },
  };
}

/** Most nodes have none to tell of, and every report goes to everybody. */
function optional<K extends string, T>(key: K, list: readonly T[]) {
  return list.length === 0 ? {} : ({ [key]: list } as { readonly [key in K]?: readonly T[] });
}

function shortText(text: string): string {
  return text.slice(0, maxReasonLength);
}

function shortImage({ message, ...image }: ImageAhead): ImageAhead {
  return message === undefined ? image : { ...image, message: shortText(message) };
}

function shortProblem({ message, ...port }: PortProblem): PortProblem {
  return { ...port, message: shortText(message) };
}

function shortened(pending: ReadonlyMap<ServiceKey, readonly string[]>): readonly PendingService[] {
  return [...pending].slice(0, maxPendingServices).map(([service, reasons]) => ({
    service,
    reasons: reasons.slice(0, maxPendingReasons).map(shortText),
  }));
}

/**
 * Whether tasks are placed, or requests sent, by what has changed. How far a start has come is not
 * decisive; that a task is gone is, however far it had come.
 */
function isDecisive(tasks: readonly TaskStatus[], last: readonly TaskStatus[]): boolean {
  const ids = new Set(tasks.map(({ taskId }) => taskId));
  return last.some(({ taskId }) => !ids.has(taskId)) || !sameValue(begun(tasks), begun(last));
}

/** The first container of a pod asks for names, and gets no answer until its address is known. */
function begun(tasks: readonly TaskStatus[]): readonly TaskStatus[] {
  return tasks.filter(
    ({ phase, network }) =>
      network !== undefined || (phase !== "preparing" && phase !== "starting"),
  );
}

/** Whether the one replica of a service that slept has begun to serve: requests are held for it. */
function hasWoken(
  state: ClusterState,
  tasks: readonly TaskStatus[],
  last: readonly TaskStatus[],
): boolean {
  return tasks.filter(isServing).some(({ taskId }) => {
    const task = state.tasks.get(taskId);
    const service = task && state.services.get(task.service);
    if (service?.spec.autoscale?.min !== 0 || service.scaling?.replicas !== 1) return false;
    return !last.some((each) => each.taskId === taskId && isServing(each));
  });
}

function hasProgressed(report: NodeReport, last: NodeReport): boolean {
  return (
    report.eventsHead !== last.eventsHead ||
    !sameValue(report.tasks, last.tasks) ||
    !sameValue(report.onsets, last.onsets)
  );
}

/** Whether a task is waiting to be stopped until this node's proxy has confirmed its absence. */
function isAwaited(state: ClusterState, last: NodeReport): boolean {
  for (const { stoppedAtIndex } of state.tasks.values()) {
    if (stoppedAtIndex !== undefined && stoppedAtIndex > last.routesIndex) return true;
  }
  return false;
}
