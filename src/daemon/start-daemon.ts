import type { ContainerRuntime } from "../agent/runtime/index.ts";
import { openAudit } from "../features/audit/io/start-audit.ts";
import { startScaling } from "../features/autoscale/io/start-scaling.ts";
import { startEvents } from "../features/events/io/start-events.ts";
import { startFirewall } from "../features/firewall/io/start-firewall.ts";
import { startFigures } from "../features/metrics/io/start-figures.ts";
import { startUpgrades } from "../features/upgrade/io/start-upgrades.ts";
import { Cell, nodeId } from "../lib/index.ts";
import { systemClock as clock, systemRandom as random } from "../lib/io/system.ts";
import { type Base, type DaemonOptions, enter } from "../node/base.ts";
import { watchDigests } from "../node/consensus/digest-watch.ts";
import { followLeader } from "../node/consensus/leadership.ts";
import { noteLogHeld, refuseLostLog } from "../node/consensus/log-presence.ts";
import { startRulesLoop } from "../node/consensus/rules-loop.ts";
import { watchSettled } from "../node/consensus/settled.ts";
import { startLog } from "../node/consensus/start-log.ts";
import { submitter } from "../node/consensus/submit.ts";
import { startVoterLoop } from "../node/consensus/voter-loop.ts";
import { addressLook, addressTables, linkStates } from "../node/identity/address-look.ts";
import { machineAddresses } from "../node/identity/own-address.ts";
import {
  markRemoved,
  onOwnRemoval,
  removeContainers,
  removedError,
} from "../node/identity/removal.ts";
import { noteAddress, refuseTwinAt } from "../node/identity/twin.ts";
import { startTrust } from "../node/pki/start-trust.ts";
import { TokenTime } from "../node/pki/token-time.ts";
import { followHead, startObserving } from "../node/report/start-observing.ts";
import { startNetwork } from "../node/start-network.ts";
import { ownEdge, startProxy } from "../node/start-proxy.ts";
import { watchFactsKnown } from "../proxy/controller/facts-known.ts";
import { startDetours } from "../proxy/controller/io/detour.ts";
import { startRouteLoop } from "../proxy/controller/route-loop.ts";
import { StartGate } from "../proxy/controller/start-gate.ts";
import type { ProxyClient } from "../proxy/io/control/proxy-client.ts";
import { openFileLogStorage } from "../raft/io/file-log-storage.ts";
import { startSchedulerLoop } from "../scheduler/index.ts";
import { dropClusterKey } from "../transport/io/pki/cluster-key.ts";
import { announceSelf } from "./announce-self.ts";
import { sentencesOf } from "./backend.ts";
import { startNodeAgent, startRuntime } from "./start-agent.ts";
import { startApi } from "./start-api.ts";
import { startReporting } from "./start-reporting.ts";
import { startSupplies } from "./start-supplies.ts";

export type Daemon = AsyncDisposable & {
  /** Hands leadership over and stops. Containers run on; the proxy too, unless told otherwise. */
  stop(options: { readonly keepProxy: boolean }): Promise<void>;
};

/**
 * Starts the daemon's parts in the order in which they need each other. Whatever has been
 * started is stopped in the exact reverse, also when a later part fails to start.
 */
export async function startDaemon(options: DaemonOptions): Promise<Daemon> {
  await using starting = new AsyncDisposableStack();
  const base = await enter(options);
  const storage = starting.use(
    await openFileLogStorage({ directory: base.paths.log, onFatal: options.onFatal }),
  );
  refuseLostLog(base.paths.data, storage);
  const audit = await openAudit(base, starting);
  const events = await startEvents(base, { audit, starting });
  const network = starting.use(await startNetwork(base));
  const proxy = starting.use(await startProxy(base, network));
  let hasFailed = true;
  // It would hold the ports, and there is nothing yet that it could serve.
  starting.defer(async () => {
    if (hasFailed && proxy.hasStarted) await proxy.stop();
  });
  const ending = new AbortController();
  starting.defer(() => ending.abort());
  starting.use(
    await startDetours({
      network,
      socketPath: base.paths.detourSocket,
      edge: ownEdge(options.settings),
      logger: base.logger.child({ part: "network" }),
    }),
  );
  // Before the log is read, whose times it has to see.
  const tokenTime = starting.use(new TokenTime({ store: base.store, clock }));
  const knownHead = new Cell(0);
  const raft = starting.use(await startLog(base, { storage, network, knownHead, starting }));
  starting.defer(noteLogHeld(base.paths.data, raft.status));
  starting.defer(noteAddress(base.paths.data, { self: base.self, state: base.store.state }));
  const { observations, gossip } = await startObserving(base, { network, raft, starting });
  const submit = submitter({
    self: base.self,
    store: base.store,
    log: raft,
    observations,
    now: () => clock.now(),
    tokenNow: (tokenId) => tokenTime.now(tokenId),
  });
  starting.defer(followHead(knownHead, observations));
  const digests = starting.use(
    watchDigests({ self: base.self, store: base.store, observations, logger: base.logger }),
  );
  const { runtime, kind } = await startRuntime(base, starting);
  endWhenRemoved(base, { proxy, runtime, starting });

  const trust = startTrust(base, { network, raft, proxy, submit, tokenTime, starting });
  const isLeader = followLeader(raft, { self: base.self, clock, signal: ending.signal });
  starting.use(
    startVoterLoop({
      self: base.self,
      raft,
      state: base.store.state,
      observations,
      mayVote: trust.mayVote,
      clock,
      logger: base.logger,
    }),
  );
  starting.use(
    startRulesLoop({
      addressRange: options.settings.addressRange,
      isLeader,
      state: base.store.state,
      observations,
      submit,
      clock,
      logger: base.logger,
    }),
  );
  const scheduler = starting.use(
    await startSchedulerLoop({
      isLeader,
      state: base.store.state,
      observations,
      submit: async (command, wanted) => {
        const outcome = await submit(command, wanted);
        raft.announce();
        return outcome;
      },
      clock,
      random,
      logger: base.logger.child({ part: "scheduler" }),
    }),
  );
  const sinceMs = clock.monotonic();
  const isSettled = watchSettled({
    barrier: (wanted) => raft.barrier(wanted),
    clock,
    logger: base.logger,
    signal: AbortSignal.any([options.signal, ending.signal]),
  });
  const isReady = starting.use(
    watchFactsKnown({
      self: base.self,
      state: base.store.state,
      observations,
      isSettled,
      tableIndex: proxy.found?.stateIndex ?? 0,
      clock,
      signal: options.signal,
    }),
  );
  const firewall = startFirewall(base, { observations, isReady, starting });
  const gate = new StartGate({
    state: base.store.state,
    observations,
    status: proxy.names,
    clock,
    signal: ending.signal,
  });
  const routes = starting.use(
    startRouteLoop({
      httpPort: base.settings.httpPort,
      httpsPort: base.settings.httpsPort,
      gate,
      self: base.self,
      state: base.store.state,
      observations,
      proxy,
      isReady,
      clock,
      logger: base.logger,
    }),
  );
  const supplies = await startSupplies(base, {
    proxy,
    isReady,
    network,
    raft,
    observations,
    isLeader,
    isSettled,
    runtime,
    trust,
    submit,
    events,
    starting,
  });
  const agent = await startNodeAgent(base, {
    events,
    supplies,
    isSettled,
    sinceMs,
    gate,
    log: raft,
    observations,
    proxy,
    runtime,
    starting,
  });
  const figures = startFigures(base, { network, observations, proxy, agent, starting });
  const explainScaling = startScaling(base, {
    meter: figures.taskMeter,
    network,
    raft,
    observations,
    isLeader,
    runtime,
    proxy,
    statuses: agent.statuses,
    submit,
    events,
    starting,
  });
  const pending = new Cell(sentencesOf(scheduler.explanations.get()));
  starting.defer(
    scheduler.explanations.subscribe(() => pending.set(sentencesOf(scheduler.explanations.get()))),
  );
  starting.defer(
    events.watch({
      statuses: agent.statuses,
      members: gossip.members,
      log: raft.status,
      explanations: scheduler.explanations,
      isUpgrading: (node) => observations.get().reports.get(node)?.isUpgrading === true,
    }),
  );
  const upgrades = startUpgrades(base, {
    network,
    raft,
    observations,
    proxy,
    events,
    content: supplies.content,
    hasLooked: agent.hasLooked,
    routesIndex: routes.routesIndex,
    starting,
  });
  const { warnings, troubles } = await startReporting(base, {
    upgrade: upgrades.news,
    meter: figures.machineMeter,
    firewall,
    supplies,
    runtime,
    kind,
    agent,
    volumes: supplies.soughtVolumes,
    routesIndex: routes.routesIndex,
    awaited: routes.awaited,
    raft,
    network,
    pending,
    gossip,
    eventsHead: events.journal.head,
    portProblems: routes.problems,
    proxy,
    trust,
    tokenTime,
    starting,
  });
  const { createToken } = await startApi(base, {
    audit,
    upgrades,
    firewall,
    figures,
    explainScaling,
    supplies,
    network,
    raft,
    observations,
    runtime,
    proxy,
    trust,
    tokenTime,
    pending,
    warnings: () => [...digests.warnings(), ...warnings()],
    troubles,
    portProblems: routes.problems,
    submit,
    events,
    starting,
  });
  // Also where it ends without being told to, as when it was removed: else the process would stay.
  const signal = AbortSignal.any([options.signal, ending.signal]);
  announceSelf({
    ...options,
    signal,
    entered: base.entered,
    self: base.self,
    state: base.store.state,
    submit,
    createToken,
    addresses: addressLook({
      list: machineAddresses,
      sign: addressTables,
      links: linkStates,
      clock,
    }),
    refuseTwinAt: (address) =>
      refuseTwinAt(address, {
        dataDirectory: base.paths.data,
        identity: base.identity,
        signal,
      }),
    reconnect: () => network.reconnect(),
    clock,
  }).catch((error: unknown) => {
    if (!signal.aborted) options.onFatal(error);
  });

  upgrades.settleIn();
  hasFailed = false;
  const running = starting.move();
  return {
    stop: async ({ keepProxy }) => {
      if (raft.status.get().leader === base.self) {
        const limit = AbortSignal.timeout(transferTimeoutMs);
        await raft.transferLeadership({ signal: limit }).catch(() => undefined);
      }
      if (!keepProxy) await proxy.stop();
      await running.disposeAsync();
    },
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

const transferTimeoutMs = 1_500;

/** The cluster goes on without this node: it clears up after itself and ends. */
function endWhenRemoved(
  { removedBy, self, settings, store, logger, onFatal, signal }: Base,
  parts: {
    readonly proxy: ProxyClient;
    readonly runtime: ContainerRuntime;
    readonly starting: AsyncDisposableStack;
  },
): void {
  const { proxy, runtime, starting } = parts;
  const { dataDirectory } = settings;
  // After the agent has stopped, which would start again what is removed.
  starting.defer(async () => {
    if (removedBy.get() === undefined) return;
    await removeContainers(runtime, logger);
    await proxy.stop();
  });
  const end = () => {
    const by = removedBy.get();
    if (by === undefined) return;
    const name = store.state.get().nodes.get(nodeId(by))?.name ?? by;
    markRemoved(dataDirectory, name);
    dropClusterKey(dataDirectory);
    onFatal(removedError(dataDirectory, name));
  };
  starting.defer(removedBy.subscribe(end));
  end();
  starting.defer(
    onOwnRemoval({
      self,
      state: store.state,
      act: () => removedBy.set("its own copy of what was agreed"),
      clock,
      signal,
    }),
  );
}
