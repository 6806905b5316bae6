// Spawns, attaches to and stops the proxy process.

import { type Clock, type Logger, messageOf } from "../../../lib/index.ts";
import { spawnDetached } from "../../../lib/io/spawn-detached.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { controlProtocolVersion } from "../../control-protocol.ts";
import { ProxyError } from "../../errors.ts";
import type { ProxyConfiguration, ProxyPortProblem, RouteTable } from "../../index.ts";
import { ControlConnection } from "./control-connection.ts";
import { HeldPorts } from "./held-ports.ts";

/** Time for a new process to respond, even on a busy host. */
const startTimeoutMs = 15_000;
const startPollMs = 50;
/** A shorter response timeout for a process that is known to have hung. */
const hungRetryTimeoutMs = 500;
const stopTimeoutMs = 10_000;

export type ProxyClientOptions = {
  /** The proxy's control socket. */
  readonly socketPath: string;
  /** Program and arguments that run `runProxyProcess` on that socket. */
  readonly command: readonly string[];
  /** The file for the process's output. Defaults to one beside the socket. */
  readonly logPath?: string;
  readonly configuration: ProxyConfiguration;
  readonly logger: Logger;
  readonly clock: Clock;
};

export type ProxySession = {
  readonly connection: ControlConnection;
  version: number;
  readonly pid: number;
  /** Configured ports that could not be bound immediately. */
  readonly problems: readonly ProxyPortProblem[];
  /** The proxy's table at the time of attaching. */
  readonly table: RouteTable | undefined;
  /** Lower than `proxyRevision` if the process predates an upgrade. */
  readonly revision: number;
};

type Supervisor = {
  readonly configuration: () => ProxyConfiguration;
  readonly sendKeys: (session: ProxySession) => Promise<unknown>;
  readonly hasHung: () => boolean;
  /**
   * Called if a process holds the socket but does not respond. The wait goes on, as no other can
   * start.
   */
  readonly onHung: () => void;
  readonly signal: AbortSignal;
};

/** Opens control sessions, starting a proxy if none is listening. */
export class ProxySessions {
  readonly #options: ProxyClientOptions;
  readonly #supervisor: Supervisor;
  #hasStarted = false;

  constructor(options: ProxyClientOptions, supervisor: Supervisor) {
    this.#options = options;
    this.#supervisor = supervisor;
  }

  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  async attachOrSpawn(held = new HeldPorts()): Promise<ProxySession> {
    const { socketPath, command, logPath, logger } = this.#options;
    const timeoutMs = this.#supervisor.hasHung() ? hungRetryTimeoutMs : undefined;
    const running = await this.#attach(timeoutMs).catch(ignoreUnreachable);
    if (running !== undefined) {
      held[Symbol.dispose]();
      return running;
    }
    logger.info({ socketPath }, "starting the proxy");
    const log = logPath ?? `${socketPath}.log`;
    const child = await spawnDetached(command, log).catch((cause: unknown) => {
      const program = command[0] ?? "";
      const message = `Cannot start the proxy with ${program}: ${messageOf(cause)}.`;
      throw new ProxyError("proxy_unreachable", message, { cause });
    });
    this.#hasStarted = true;
    const signal = timeoutSignal(startTimeoutMs, this.#supervisor.signal);
    try {
      await held.handOver(child, { signal });
    } catch (error) {
      // The proxy will bind the ports itself.
      held[Symbol.dispose]();
      logger.warn(
        { error: messageOf(error) },
        "failed to hand over the held ports, the proxy binds them itself",
      );
    } finally {
      if (child.connected) child.disconnect();
    }
    return await this.#awaitStart();
  }

  async #awaitStart(): Promise<ProxySession> {
    const { clock, socketPath, logPath } = this.#options;
    const deadlineMs = clock.monotonic() + startTimeoutMs;
    for (;;) {
      const session = await this.#attach().catch(ignoreUnreachable);
      if (session !== undefined) return session;
      if (clock.monotonic() > deadlineMs) {
        const log = logPath ?? `${socketPath}.log`;
        const message = `The proxy did not respond at ${socketPath} within ${formatSeconds(startTimeoutMs)}. See its log at ${log}.`;
        throw new ProxyError("proxy_unreachable", message);
      }
      await clock.sleep(startPollMs, { signal: this.#supervisor.signal });
    }
  }

  /** Attaches to the running proxy and configures it. Stops it if its protocol is incompatible. */
  async #attach(timeoutMs?: number): Promise<ProxySession | undefined> {
    const { signal, onHung } = this.#supervisor;
    const { socketPath, logger } = this.#options;
    const connection = await ControlConnection.open(socketPath);
    try {
      const hello = await connection.request(
        { kind: "hello" },
        { signal, timeoutMs, onTimeout: onHung },
      );
      if (hello.protocol !== controlProtocolVersion) {
        logger.info(
          { theirs: hello.protocol, ours: controlProtocolVersion },
          "replacing the proxy",
        );
        await stopProxy(connection, signal);
        return undefined;
      }
      const configuration = this.#supervisor.configuration();
      const { problems } = await connection.request(
        { kind: "configure", configuration },
        { signal },
      );
      if (problems.length > 0)
        logger.warn({ problems }, "some ports cannot be served; see `skein status`");
      const table = hello.tableVersion > 0 ? await readTable(connection, signal) : undefined;
      logger.info({ pid: hello.pid, tableVersion: hello.tableVersion }, "proxy attached");
      const { revision = 1, pid } = hello;
      const session = { connection, pid, version: hello.tableVersion, problems, table, revision };
      // Keys go before the first table, which admits the waiting clients.
      await this.#supervisor.sendKeys(session);
      return session;
    } catch (error) {
      connection[Symbol.dispose]();
      throw error;
    }
  }
}

/** Stops the proxy on a control socket, if one is listening. All its traffic ends. */
export async function stopProxyAt(socketPath: string): Promise<void> {
  const connection = await ControlConnection.open(socketPath).catch(ignoreUnreachable);
  if (connection === undefined) return;
  await stopProxy(connection).catch(ignoreUnreachable);
}

/** Returns undefined if the proxy is too old for the request. */
async function readTable(
  connection: ControlConnection,
  signal: AbortSignal,
): Promise<RouteTable | undefined> {
  try {
    return (await connection.request({ kind: "routes" }, { signal })).table;
  } catch (error) {
    if (error instanceof ProxyError && error.code === "proxy_refused") return undefined;
    throw error;
  }
}

/** Asks a proxy to stop, and waits until it has released its ports and closed the connection. */
export async function stopProxy(
  connection: ControlConnection,
  signal = timeoutSignal(stopTimeoutMs),
): Promise<void> {
  await connection.request({ kind: "stop" }, { signal });
  await connection.closed;
}

export function ignoreUnreachable(error: unknown): undefined {
  if (error instanceof ProxyError && error.code === "proxy_unreachable") return undefined;
  throw error;
}
