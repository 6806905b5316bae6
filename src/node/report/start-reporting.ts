// Collects this node's statuses, usage and warnings, and starts publishing them as its report.

import { release } from "node:os";
import { type Agent, startImagePrefetch } from "../../agent/index.ts";
import type { ContainerRuntime, RuntimeInfo } from "../../agent/runtime/index.ts";
import { abortOnDispose, Cell, type ReadableCell, startController } from "../../lib/index.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import { maxClusterVersion, type NodeReport, type StorageProbe } from "../../model/state/index.ts";
import { watchPortAddresses } from "../../proxy/controller/io/host-ports.ts";
import type { RouteLoop } from "../../proxy/controller/route-loop.ts";
import { raftTimings } from "../../raft/index.ts";
import { startAckLoop } from "../acks/ack-loop.ts";
import { createLagCheck } from "../consensus/log-head.ts";
import type { NodeContext } from "../context.ts";
import type { DiskWatch } from "../disks/watch-disks.ts";
import { judgeClocks } from "../expiry-clock.ts";
import type { Warnings } from "../feature.ts";
import type { PortHistory } from "../ports/port-history.ts";
import { reportOwnValues } from "../shared-settings.ts";
import type { Scheduling } from "../start-scheduler.ts";
import { blobWarnings } from "./blob-warning.ts";
import { clockWarnings } from "./clock-warning.ts";
import { diskWarnings } from "./disk-warning.ts";
import { type HostMeter, watchUsage } from "./host-usage.ts";
import { reportKeys } from "./key-report.ts";
import { linkWarnings } from "./link-warning.ts";
import { createEcho } from "./mtu-probe.ts";
import { watchPathMtu } from "./mtu-watch.ts";
import { watchReachability } from "./reachability.ts";
import { startReportLoop, type UpgradeReportFields } from "./report-loop.ts";

/** The inputs of a node's report that are not in its context. */
type ReportSources = Pick<Scheduling, "pending"> & {
  readonly agent: Agent;
  readonly routes: RouteLoop;
  readonly portHistory: ReadableCell<PortHistory>;
  readonly ensureImage: ContainerRuntime["ensureImage"];
  readonly meter: HostMeter;
  readonly disks: DiskWatch;
  readonly volumes: ReadableCell<readonly StorageProbe[]>;
  readonly dataChecks: ReadableCell<NonNullable<NodeReport["dataChecks"]>>;
  readonly replication: ReadableCell<NodeReport["replication"]>;
  readonly vrrp: ReadableCell<NodeReport["vrrp"]>;
  readonly eventsHead: ReadableCell<number>;
  readonly upgrade: ReadableCell<UpgradeReportFields>;
  readonly hasDiverged: () => boolean;
  readonly featureWarnings: Warnings;
  readonly discoveryWarnings: Warnings;
};

/** Reported from the engine's first failure on; `isEngineSilent` follows if it lasts. */
const engineUnreachableWarning = nodeWarning(
  "engine_away",
  (node = "this machine") => `the container engine of ${node} does not answer`,
);

export type NodeWarnings = {
  readonly warnings: Warnings;
  /** The subset of `warnings` that `skein doctor` does not detect by its own checks. */
  readonly componentWarnings: Warnings;
};

/** Publishes this node's report whenever it changes, and returns the warnings that it carries. */
export async function startReporting(
  context: NodeContext,
  sources: ReportSources,
): Promise<NodeWarnings> {
  const { self, state, store, raft, gossip, proxy, clock, logger, resources } = context;
  const { agent, routes, meter, disks } = sources;
  const info = await context.runtime.info({ signal: context.signal });
  const signal = abortOnDispose(resources);
  const reachability = watchReachability({
    ...context,
    network: context.libp2p,
    // A stopping daemon may have closed its cluster port, which says nothing about its network.
    signal: AbortSignal.any([signal, context.signal]),
  });
  const { clockAheadMs, isDialOutOnly } = reachability;
  resources.defer(
    isDialOutOnly.subscribe(() => context.libp2p.setOutboundOnly(isDialOutOnly.get())),
  );
  shareClockOffsets(context, reachability);
  const mtuWarnings = watchPathMtu({
    ...context,
    unreached: () => gossip.unreached(),
    createEcho,
    signal,
  });
  const { warnings, componentWarnings } = collectWarnings(
    context,
    sources,
    reachability,
    mtuWarnings,
  );
  const { images } = resources.use(
    startImagePrefetch({ self, state, statuses: agent.statuses, runtime: sources, clock, logger }),
  );
  const acked = {
    routesIndex: routes.routesIndex,
    awaited: routes.awaited,
    log: raft.status,
    usage: watchUsage({ meter, capacity: info, clock, logger, signal }),
    volumes: sources.volumes,
    digest: () => store.digest,
  };
  resources.use(startAckLoop({ ...context, ...acked }));
  const isAnyNodeLagging = createLagCheck(context);
  resources.use(
    startReportLoop({
      self,
      fixed: fixedFields(context, info),
      state,
      statuses: agent.statuses,
      hasListed: agent.hasListed,
      isEngineSilent: agent.isEngineDown,
      lacksMemoryLimits: watchMemoryLimits(context, agent, info),
      cannotWrite: disks.cannotWrite,
      eventsHead: sources.eventsHead,
      ...acked,
      isLogPositionNeeded: () => isAnyNodeLagging() || sources.hasDiverged(),
      isDialOutOnly,
      discovery: proxy.discovery,
      portProblems: routes.problems,
      portHistory: sources.portHistory,
      portAddresses: watchPortAddresses(state, { clock, logger, signal }),
      warnings,
      warningSources: [
        agent.isEngineUnreachable,
        proxy.outage,
        clockAheadMs,
        mtuWarnings,
        disks.changes,
      ],
      replication: sources.replication,
      keys: reportKeys(context.trust),
      vrrp: sources.vrrp,
      stalePeers: context.diskCheck.stalePeers,
      upgrade: sources.upgrade,
      images,
      dataChecks: sources.dataChecks,
      pending: sources.pending,
      publish: (body) => gossip.publish(body),
      clock,
    }),
  );
  return { warnings, componentWarnings };
}

/** An engine looks for the kernel's controllers at each of its starts. */
function watchMemoryLimits(
  { runtime, resources, clock, logger }: NodeContext,
  { isEngineUnreachable }: ReportSources["agent"],
  first: RuntimeInfo,
): ReadableCell<boolean> {
  const isLacking = new Cell(first.lacksMemoryLimits === true);
  resources.use(
    startController({
      watch: [isEngineUnreachable],
      reconcile: async (options) => {
        if (isEngineUnreachable.get()) return;
        isLacking.set((await runtime.info(options)).lacksMemoryLimits === true);
      },
      retryMaxMs: 60_000,
      failureMessage: "cannot ask the container engine what it enforces",
      clock,
      logger,
    }),
  );
  return isLacking;
}

/** Tells the clocks for tokens and for expiry how this node's clock differs from the others. */
function shareClockOffsets(
  { tokenClock, expiryClock, observations, resources }: NodeContext,
  { clockAheadMs, clockOffsetsMs }: ReturnType<typeof watchReachability>,
): void {
  resources.defer(clockAheadMs.subscribe(() => tokenClock.setSkew(clockAheadMs.get())));
  expiryClock.compareWith(() => judgeClocks(clockOffsetsMs.get(), observations.get()));
}

/** The fields of the report that do not change while the daemon runs. */
function fixedFields(
  { settings, version, verification, runtimeKind }: NodeContext,
  info: RuntimeInfo,
) {
  return {
    skeinVersion: verification ? `${version},trial` : version,
    // The cluster version must not be raised while this node may still roll back.
    rules: Math.min(maxClusterVersion, verification?.rules ?? maxClusterVersion),
    runtime: runtimeKind,
    runtimeVersion: info.version,
    platform: { os: info.os, arch: info.arch },
    kernel: /^\d+\.\d+(?:\.\d+)?/.exec(release())?.[0],
    capacity: { cpuMillis: info.cpuMillis, memoryBytes: info.memoryBytes },
    ...(info.equipment && { equipment: info.equipment }),
    ...(settings.issuer && { issuer: settings.issuer }),
    settings: reportOwnValues(settings),
    httpPort: settings.httpPort,
    ...(settings.httpsPort && { httpsPort: settings.httpsPort }),
  };
}

function collectWarnings(
  { settings, paths, state, raft, gossip, proxy, trust, content, isLeader }: NodeContext,
  { agent, disks, featureWarnings, discoveryWarnings }: ReportSources,
  { isDialOutOnly, clockAheadMs }: ReturnType<typeof watchReachability>,
  mtuWarnings: ReturnType<typeof watchPathMtu>,
): NodeWarnings {
  const componentWarnings = () => [
    ...[proxy.outage.get() ?? []].flat(),
    ...disks.warnings(),
    ...gossip.warnings(),
    ...trust.warnings(),
    ...proxy.warnings(),
    ...featureWarnings(),
    // Only the leader reports this, since every voter would find the same.
    ...(isLeader.get() ? blobWarnings(state.get(), content.lost) : []),
  ];
  const warnings = () => [
    ...(agent.isEngineUnreachable.get() ? [engineUnreachableWarning] : []),
    ...componentWarnings(),
    ...discoveryWarnings(),
    ...mtuWarnings.get(),
    // Two dial-out-only nodes can never connect, and any other broken link is reported by its other
    // end.
    ...(isDialOutOnly.get() ? [] : linkWarnings(state.get(), gossip.unreached())),
    ...clockWarnings(clockAheadMs.get() ?? 0),
    ...diskWarnings(raft.status.get(), {
      timing: raftTimings[settings.timing],
      directory: paths.log,
    }),
  ];
  return { warnings, componentWarnings };
}
