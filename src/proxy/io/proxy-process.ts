// The main function of the proxy process: runs the workers and serves the control socket.

import { existsSync } from "node:fs";
import { pino } from "pino";
import { type Logger, messageOf } from "../../lib/index.ts";
import { logDestination } from "../../lib/io/log-destination.ts";
import { LogLevelSwitch } from "../../lib/io/log-level.ts";
import { keepToolShells } from "../../lib/io/run-tool.ts";
import { ignoreReloadSignals } from "../../lib/io/signals.ts";
import { systemRandom } from "../../lib/io/system.ts";
import {
  type ControlAnswer,
  type ControlRequest,
  controlProtocolVersion,
  proxyRevision,
} from "../control-protocol.ts";
import type { RouteTable } from "../route-table.ts";
import { ControlSocket } from "./control/control-socket.ts";
import { isSuccessor, startSuccessor, succeed } from "./control/succession.ts";
import { type InheritedPort, inheritPorts } from "./listeners/inherited-ports.ts";
import { Crew } from "./workers/crew.ts";

/** How often a detached proxy checks that a daemon could still find its socket. */
const orphanCheckIntervalMs = 5_000;

export type ProxyProcessOptions = {
  readonly socketPath: string;
  /** Defaults to JSON lines on standard output, which the daemon redirects to a file. */
  readonly logger?: Logger;
};

/**
 * Runs the proxy until it is stopped through its control socket or by a signal. It outlives its
 * daemon, and keeps serving the last configuration and table.
 */
export async function runProxyProcess({ socketPath, logger }: ProxyProcessOptions): Promise<void> {
  const levels = new LogLevelSwitch("info");
  const log = levels.wrap(logger ?? pino({ name: "proxy", level: "debug" }, logDestination(1)));
  ignoreReloadSignals(log);
  using _shells = keepToolShells();
  const inherited = isSuccessor() ? new Map() : await inheritPorts();
  await using proxy = await startProxyServer({ socketPath, logger: log, levels, inherited });
  process.on("SIGTERM", proxy.requestStop);
  process.on("SIGINT", proxy.requestStop);
  log.info({ socketPath }, "proxy started");
  await proxy.stopped;
  process.off("SIGTERM", proxy.requestStop);
  process.off("SIGINT", proxy.requestStop);
  log.info({}, "proxy stopped");
}

type ProxyServer = AsyncDisposable & {
  readonly requestStop: () => void;
  /** Resolves when a stop is requested. Disposing performs the stop. */
  readonly stopped: Promise<void>;
};

type ProxyServerOptions = Required<ProxyProcessOptions> & {
  /** Controls the level of `logger`. */
  readonly levels?: LogLevelSwitch;
  readonly inherited?: Map<string, InheritedPort>;
};

/** Starts the worker pool and the control socket. */
export async function startProxyServer({
  socketPath,
  logger,
  levels = new LogLevelSwitch("info"),
  inherited,
}: ProxyServerOptions): Promise<ProxyServer> {
  const { promise: stopped, resolve } = Promise.withResolvers<void>();
  let attached = 0;
  let isReplaced = false;
  let hasHandedOver = false;
  // An attached daemon that did not request the stop will start another proxy.
  const stopAskedBy = (connections: number) => () => {
    isReplaced = attached > connections;
    resolve();
  };
  const requestStop = stopAskedBy(0);
  const crew = new Crew({
    random: systemRandom,
    logger,
    isDaemonAttached: () => attached > 0,
    inherited: inherited ?? new Map(),
  });
  const handOver = async (command: readonly string[]) => {
    const onServing = () => {
      hasHandedOver = true;
      control.stopListening();
    };
    await startSuccessor({ command, orders: crew.orders, onServing }).finally(() => {
      if (hasHandedOver) setImmediate(resolve);
    });
  };
  const obey = (request: ControlRequest) =>
    answer(crew, request, { requestStop: stopAskedBy(1), handOver, logger, levels });
  const openControl = () =>
    ControlSocket.open({
      path: socketPath,
      answer: obey,
      onAttached: (count) => {
        if (count === 0) logger.info({}, "daemon detached, serving the last route table");
        attached = count;
      },
    });
  const opening = isSuccessor() ? succeed(obey, openControl) : openControl();
  const control: ControlSocket = await opening.catch(async (error: unknown) => {
    await crew[Symbol.asyncDispose]();
    throw error;
  });
  const orphanCheck = setInterval(() => {
    // Without its socket, no daemon can find this process, which would hold the ports forever.
    if (attached === 0 && !control.isReachable()) requestStop();
    // The successor was stopped, so all traffic through this node must end.
    if (hasHandedOver && attached === 0 && !existsSync(socketPath)) process.exit(0);
  }, orphanCheckIntervalMs);
  return {
    requestStop,
    stopped,
    [Symbol.asyncDispose]: async () => {
      using _checking = orphanCheck;
      const { ended } = await crew.close({
        isReplaced: isReplaced || hasHandedOver,
        hasHandedOver,
      });
      // From here on another proxy may take over.
      await control[Symbol.asyncDispose]();
      await ended;
      await crew[Symbol.asyncDispose]();
    },
  };
}

async function answer(
  crew: Crew,
  request: ControlRequest,
  {
    requestStop,
    handOver,
    logger,
    levels,
  }: {
    readonly requestStop: () => void;
    readonly handOver: (command: readonly string[]) => Promise<void>;
    readonly logger: Logger;
    readonly levels: LogLevelSwitch;
  },
): Promise<ControlAnswer> {
  const { engine } = crew;
  const { switchboard } = engine.calls;
  switch (request.kind) {
    case "hello":
      return {
        kind: "hello",
        protocol: controlProtocolVersion,
        revision: proxyRevision,
        pid: process.pid,
        program: process.argv[1],
        tableVersion: engine.tableVersion,
      };
    case "configure":
      try {
        await crew.configure(request.configuration);
      } catch (error) {
        logger.error({ error: messageOf(error) }, "failed to apply the configuration");
        throw error;
      }
      return { kind: "configure", problems: engine.problems };
    case "table":
      await engine.apply(request.table);
      logger.debug(summaryOf(request.table), "table applied");
      return {
        kind: "table",
        version: engine.tableVersion,
        problems: engine.problems,
        ...(switchboard.status && { names: switchboard.status }),
      };
    case "keys":
      await crew.setKeys(request.keys);
      return { kind: "keys" };
    case "routes":
      return { kind: "routes", table: engine.table };
    case "inUse":
      return { kind: "inUse", counts: await crew.inUse(request.taskIds) };
    case "demand":
      return { kind: "demand", services: await crew.demand() };
    case "traffic":
      return { kind: "traffic", ...(await crew.traffic()) };
    case "wanted":
      return { kind: "wanted", services: await crew.wanted(request.services) };
    case "stats":
      return { kind: "stats", ...(await crew.stats()) };
    case "names":
      return {
        kind: "names",
        refusals: await switchboard.takeRefusals(),
        status: switchboard.status,
      };
    case "logLevel":
      if (request.change !== undefined) levels.set(request.change);
      return { kind: "logLevel", ...levels.effective };
    case "handOver":
      await handOver(request.command);
      return { kind: "handOver" };
    case "stop":
      // Send the response first.
      setImmediate(requestStop);
      return { kind: "stop" };
  }
}

function summaryOf({
  version,
  stateIndex,
  publishedPorts,
  hostRoutes,
  local,
  silentNodes,
}: RouteTable) {
  const counts = { ports: publishedPorts.length, hosts: hostRoutes.length, local: local.length };
  return { version, stateIndex, ...counts, silentNodes };
}
