import { startImagesAhead } from "../agent/index.ts";
import type { ContainerRuntime } from "../agent/runtime/index.ts";
import { namesWarnings, ownNames } from "../features/diagnostics/network/io/own-names.ts";
import type { Firewall } from "../features/firewall/io/start-firewall.ts";
import type { Gossip } from "../gossip/index.ts";
import type { ReadableCell, ServiceKey, TaskId } from "../lib/index.ts";
import { systemClock as clock } from "../lib/io/system.ts";
import {
  engineAwayWarning,
  knownRules,
  type PortProblem,
  type SoughtVolume,
} from "../model/state/index.ts";
import type { Base } from "../node/base.ts";
import type { Trust } from "../node/pki/start-trust.ts";
import type { TokenTime } from "../node/pki/token-time.ts";
import { clockWarnings } from "../node/report/clock-warning.ts";
import { diskWarnings } from "../node/report/disk-warning.ts";
import { linkWarnings } from "../node/report/link-warning.ts";
import { type MachineMeter, watchUsage } from "../node/report/machine-usage.ts";
import { watchReachability } from "../node/report/reachability.ts";
import { startReportLoop, type UpgradeNews } from "../node/report/report-loop.ts";
import { watchPortAddresses } from "../proxy/controller/io/machine-ports.ts";
import type { ProxyClient } from "../proxy/io/control/proxy-client.ts";
import { type RaftRunner, raftTimings } from "../raft/index.ts";
import type { Libp2pNetwork } from "../transport/io/libp2p-network.ts";
import type { startNodeAgent, startRuntime } from "./start-agent.ts";
import type { Supplies } from "./start-supplies.ts";

/**
 * Measures this machine, and publishes this node's report whenever something of it changed.
 * Gives what a person has to look at here, which everybody is told.
 */
export async function startReporting(
  base: Base,
  parts: {
    readonly runtime: ContainerRuntime;
    readonly kind: Awaited<ReturnType<typeof startRuntime>>["kind"];
    readonly supplies: Pick<Supplies, "ensureImage" | "ownWarnings">;
    readonly agent: Awaited<ReturnType<typeof startNodeAgent>>;
    readonly meter: MachineMeter;
    readonly volumes: ReadableCell<readonly SoughtVolume[]>;
    readonly routesIndex: ReadableCell<number>;
    readonly awaited: ReadableCell<readonly TaskId[]>;
    readonly raft: RaftRunner;
    readonly network: Libp2pNetwork;
    readonly pending: ReadableCell<ReadonlyMap<ServiceKey, readonly string[]>>;
    readonly gossip: Gossip;
    readonly eventsHead: ReadableCell<number>;
    readonly portProblems: ReadableCell<readonly PortProblem[]>;
    readonly proxy: ProxyClient;
    readonly firewall: Firewall;
    readonly upgrade: ReadableCell<UpgradeNews>;
    readonly trust: Trust;
    readonly tokenTime: TokenTime;
    readonly starting: AsyncDisposableStack;
  },
): Promise<{
  readonly warnings: () => readonly string[];
  /** Those of the warnings that an examination does not find by itself. */
  readonly troubles: () => readonly string[];
}> {
  const { self, store, paths, settings, version, logger, signal } = base;
  const {
    runtime,
    kind,
    agent,
    routesIndex,
    awaited,
    raft,
    network,
    pending,
    gossip,
    eventsHead,
    portProblems,
    trust,
    starting,
  } = parts;
  const info = await runtime.info({ signal });
  const measuring = new AbortController();
  starting.defer(() => measuring.abort());
  const others = watchReachability({
    self,
    network,
    state: store.state,
    clock,
    logger,
    signal: measuring.signal,
  });
  starting.defer(
    others.clockAheadMs.subscribe(() => parts.tokenTime.compared(others.clockAheadMs.get())),
  );
  const troubles = () => [
    ...[parts.proxy.trouble.get() ?? []].flat(),
    ...gossip.warnings(),
    ...trust.warnings(),
    ...parts.proxy.warnings(),
    ...parts.firewall.warnings(),
    ...parts.supplies.ownWarnings(),
  ];
  const startedAt = clock.now();
  const warnings = () => [
    ...(agent.isEngineAway.get() ? [engineAwayWarning] : []),
    ...troubles(),
    ...namesWarnings({
      self,
      state: store.state.get(),
      names: ownNames(base, parts.proxy),
      runtime: kind,
      askedRange: settings.addressRange,
      unheardForMs: parts.proxy.names.get() === undefined ? clock.now() - startedAt : undefined,
    }),
    // Two that only dial out never reach each other; of any other link its far end tells.
    ...(others.isDialOutOnly.get() ? [] : linkWarnings(store.state.get(), gossip.unreached())),
    ...clockWarnings(others.clockAheadMs.get() ?? 0),
    ...diskWarnings(raft.status.get(), {
      timing: raftTimings[settings.timing],
      directory: paths.log,
    }),
  ];
  starting.use(
    startReportLoop({
      self,
      fixed: {
        skeinVersion: base.trial ? `${version},trial` : version,
        // Newer rules must not come into force while this machine may still fall back.
        rules: Math.min(knownRules, base.trial?.rules ?? knownRules),
        runtime: kind,
        runtimeVersion: info.version,
        platform: { os: info.os, arch: info.arch },
        capacity: { cpuMillis: info.cpuMillis, memoryBytes: info.memoryBytes },
        ...(info.equipment && { equipment: info.equipment }),
        ...(settings.issuer && { issuer: settings.issuer }),
        httpPort: settings.httpPort,
        ...(settings.httpsPort && { httpsPort: settings.httpsPort }),
      },
      state: store.state,
      statuses: agent.statuses,
      hasLooked: agent.hasLooked,
      isEngineSilent: agent.isEngineSilent,
      eventsHead,
      routesIndex,
      awaited,
      log: raft.status,
      isDialOutOnly: others.isDialOutOnly,
      portProblems,
      portAddresses: watchPortAddresses(store.state, { clock, signal: measuring.signal }),
      warnings,
      warnedBy: [agent.isEngineAway, parts.proxy.trouble, others.clockAheadMs],
      usage: watchUsage({
        meter: parts.meter,
        capacity: info,
        clock,
        logger,
        signal: measuring.signal,
      }),
      volumes: parts.volumes,
      upgrade: parts.upgrade,
      images: starting.use(
        startImagesAhead({
          self,
          state: store.state,
          statuses: agent.statuses,
          runtime: parts.supplies,
          clock,
          logger,
        }),
      ).images,
      digest: () => store.digest,
      pending,
      publish: (body) => gossip.publish(body),
      clock,
    }),
  );
  return { warnings, troubles };
}
