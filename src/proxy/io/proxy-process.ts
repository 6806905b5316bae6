// The main function of the proxy process: runs the workers and serves the control socket.

import { pino } from "pino";
import { type Logger, messageOf } from "../../lib/index.ts";
import { logDestination } from "../../lib/io/log-destination.ts";
import { LogLevelSwitch } from "../../lib/io/log-level.ts";
import { shieldFromOomKiller } from "../../lib/io/oom-score.ts";
import { logLeakedFiles } from "../../lib/io/open-file.ts";
import { keepToolShells } from "../../lib/io/run-tool.ts";
import { ignoreReloadSignals } from "../../lib/io/signals.ts";
import { releaseStartupMemory } from "../../lib/io/startup-memory.ts";
import { systemRandom } from "../../lib/io/system.ts";
import {
  type ControlRequest,
  type ControlResponse,
  controlProtocolVersion,
  proxyRevision,
  type TableAck,
} from "../control-protocol.ts";
import { diffTables, noTable, type PatchPart, type VersionedTable } from "../table/table-patch.ts";
import { ControlSocket } from "./control/control-socket.ts";
import { isSuccessor, startSuccessor, takeOverFromPredecessor } from "./control/hot-restart.ts";
import { OldProxies } from "./control/old-proxies.ts";
import { openOldProxyServer } from "./control/old-proxy-server.ts";
import { type InheritedPort, inheritPorts } from "./listeners/inherited-ports.ts";
import type { ProxyEngine } from "./proxy-engine.ts";
import { WorkerPool } from "./workers/worker-pool.ts";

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
  logLeakedFiles(log);
  // After a hot restart it has the score of its predecessor, which may have had no shield.
  shieldFromOomKiller();
  using _shells = keepToolShells();
  const inherited = isSuccessor() ? new Map() : await inheritPorts();
  await using proxy = await startProxyServer({ socketPath, logger: log, levels, inherited });
  process.on("SIGTERM", proxy.requestStop);
  process.on("SIGINT", proxy.requestStop);
  log.info({ socketPath }, "proxy started");
  releaseStartupMemory();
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
  const createStopHandler = (connections: number) => () => {
    isReplaced = attached > connections;
    resolve();
  };
  const requestStop = createStopHandler(0);
  const pool = new WorkerPool({
    random: systemRandom,
    logger,
    isDaemonAttached: () => attached > 0,
    inherited: inherited ?? new Map(),
  });
  const restrictions = () => pool.engine.restrictions;
  const oldProxies = new OldProxies({ socketPath, restrictions, logger });
  let oldProxyServer: AsyncDisposable | undefined;
  const handOver = async (command: readonly string[]) => {
    const server = await openOldProxyServer({ socketPath, pool, logger });
    const onServing = () => {
      hasHandedOver = true;
      control.stopListening();
    };
    try {
      await startSuccessor({ command, orders: pool.replayRequests, onServing });
    } finally {
      if (hasHandedOver) {
        oldProxyServer = server;
        setImmediate(resolve);
      } else await server[Symbol.asyncDispose]();
    }
  };
  const readTable = createTableReader(pool.engine);
  const handle = (request: ControlRequest) =>
    handleControlRequest(pool, request, {
      requestStop: createStopHandler(1),
      handOver,
      oldProxies,
      readTable,
      logger,
      levels,
    });
  const openControl = () =>
    ControlSocket.open({
      path: socketPath,
      handle,
      onAttached: (count) => {
        if (count === 0) logger.info({}, "daemon detached, serving the last route table");
        attached = count;
      },
    });
  const opening = isSuccessor() ? takeOverFromPredecessor(handle, openControl) : openControl();
  const control: ControlSocket = await opening.catch(async (error: unknown) => {
    await oldProxies[Symbol.asyncDispose]();
    await pool[Symbol.asyncDispose]();
    throw error;
  });
  const orphanCheck = setInterval(() => {
    // Without its socket, no daemon can find this process, which would hold the ports forever.
    if (attached === 0 && !control.isReachable()) requestStop();
  }, orphanCheckIntervalMs);
  return {
    requestStop,
    stopped,
    [Symbol.asyncDispose]: async () => {
      clearInterval(orphanCheck);
      await using _server = oldProxyServer;
      const { ended } = await pool.close({
        isReplaced: isReplaced || hasHandedOver,
        hasHandedOver,
      });
      // Without a next proxy, all traffic through this node must end.
      if (!isReplaced && !hasHandedOver) await oldProxies.close();
      await oldProxies[Symbol.asyncDispose]();
      // From here on another proxy may take over.
      await control[Symbol.asyncDispose]();
      await ended;
      await pool[Symbol.asyncDispose]();
    },
  };
}

async function handleControlRequest(
  pool: WorkerPool,
  request: ControlRequest,
  {
    requestStop,
    handOver,
    oldProxies,
    readTable,
    logger,
    levels,
  }: {
    readonly requestStop: () => void;
    readonly handOver: (command: readonly string[]) => Promise<void>;
    readonly oldProxies: OldProxies;
    readonly readTable: ReturnType<typeof createTableReader>;
    readonly logger: Logger;
    readonly levels: LogLevelSwitch;
  },
): Promise<ControlResponse> {
  const { engine } = pool;
  const { network } = engine.mesh;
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
        await pool.configure(request.configuration);
      } catch (error) {
        logger.error(
          { error: messageOf(error) },
          "failed to apply the configuration; the daemon will retry",
        );
        throw error;
      }
      return { kind: "configure", problems: engine.problems };
    case "table":
      await engine.apply(request.table);
      logger.debug(summarizeTable(engine.current), "table applied");
      return { kind: "table", ...acknowledgeTable(engine) };
    case "patchTable": {
      const isMismatch = !(await engine.patch(request.part));
      if (!isMismatch && request.part.head)
        logger.debug(summarizeTable(engine.current), "table applied");
      return { kind: "patchTable", isMismatch, ...acknowledgeTable(engine) };
    }
    case "readTable":
      return { kind: "readTable", part: readTable(request) };
    case "keys":
      return { kind: "keys", version: await pool.setKeys(request.keys) };
    case "patchKeys":
      return { kind: "patchKeys", version: await pool.patchKeys(request.base, request.patch) };
    case "inUse": {
      const counts = await pool.inUse(request.taskIds);
      await oldProxies.addInUse(counts, request.taskIds);
      return { kind: "inUse", counts };
    }
    case "demand": {
      const services = await pool.demand();
      await oldProxies.addDemand(services);
      return { kind: "demand", services };
    }
    case "traffic":
      return { kind: "traffic", ...(await pool.traffic()) };
    case "selectAccessLogs":
      return { kind: "selectAccessLogs", ranges: await pool.selectAccessLogs(request.selection) };
    case "readAccessLog":
      return { kind: "readAccessLog", page: await pool.readAccessLog(request.range) };
    case "wanted":
      return { kind: "wanted", services: await pool.pollHeldServices(request.services) };
    case "stats":
      return { kind: "stats", ...(await pool.stats()) };
    case "names":
      return {
        kind: "names",
        refusals: await network.takeRefusals(),
        status: network.status,
      };
    case "logLevel":
      if (request.change !== undefined) levels.set(request.change);
      return { kind: "logLevel", ...levels.effective };
    case "handOver":
      await handOver(request.command);
      return { kind: "handOver" };
    case "oldProxies":
      return { kind: "oldProxies", proxies: oldProxies.list() };
    case "closeOldProxies":
      await oldProxies.close();
      return { kind: "closeOldProxies" };
    case "supervise":
      throw new Error("This is the node's current proxy, which no other proxy supervises.");
    case "stop":
      // Send the response first.
      setImmediate(requestStop);
      return { kind: "stop" };
  }
}

/** Returns a function that reads the parts of the table that was current at the first of them. */
function createTableReader(engine: ProxyEngine) {
  let parts: Iterator<PatchPart, undefined> | undefined;
  return ({ isFirst }: { readonly isFirst: boolean }) => {
    if (isFirst && engine.tableVersion > 0) parts = diffTables(noTable, engine.current);
    const part = parts?.next().value;
    if (part?.head !== undefined) parts = undefined;
    return part;
  };
}

function acknowledgeTable({ tableVersion, problems, mesh }: ProxyEngine): TableAck {
  const { status } = mesh.network;
  return { version: tableVersion, problems, ...(status && { names: status }) };
}

function summarizeTable({ version, table: { head, ports, hostRoutes, local } }: VersionedTable) {
  const counts = { ports: ports.size, hosts: hostRoutes.size, local: local.size };
  return { version, stateIndex: head.stateIndex, ...counts, silentNodes: head.silentNodes };
}
