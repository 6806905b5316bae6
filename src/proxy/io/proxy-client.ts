import { sameValue } from "../../cluster/index.ts";
import {
  Cell,
  type Clock,
  type Logger,
  messageOf,
  type ReadableCell,
  type ServiceKey,
  type TaskId,
  whenCell,
} from "../../kernel/index.ts";
import type { NamesStatus, Refusal } from "../../names/index.ts";
import { controlProtocolVersion, type DemandFigures, proxyRevision } from "../control-protocol.ts";
import { ProxyError } from "../errors.ts";
import type {
  PortProblem,
  ProxyConfiguration,
  ProxyStats,
  RoutePlan,
  RouteTable,
  ServingKeys,
  TableAck,
} from "../index.ts";
import { hostsClosedAt, httpsRevision, planFor, portsUnknownTo } from "../older-proxy.ts";
import { allBindings } from "./bindings.ts";
import { ControlConnection } from "./control-connection.ts";
import { HeldPorts } from "./held-ports.ts";
import { spawnProxy } from "./spawn-proxy.ts";

/** From starting the process until it answers, on a busy machine. */
const startTimeoutMs = 15_000;
const startPollMs = 50;
const stopTimeoutMs = 10_000;
/** Pause before a proxy that died is started again; doubled with each failure. */
const respawnMinMs = 100;
const respawnMaxMs = 5_000;

export type ProxyClientOptions = {
  /** The proxy's control socket. */
  readonly socketPath: string;
  /** Program and arguments that run `runProxyProcess` on that socket. */
  readonly command: readonly string[];
  /** Takes what the process prints. Default: beside the socket. */
  readonly logPath?: string;
  readonly configuration: ProxyConfiguration;
  readonly logger: Logger;
  readonly clock: Clock;
};

type Session = {
  readonly connection: ControlConnection;
  version: number;
  readonly pid: number;
  /** Ports of the configuration that could not be bound at once. */
  readonly problems: readonly PortProblem[];
  /** What it went by when it was attached to. */
  readonly table: RouteTable | undefined;
  /** Lower than this release's, where it was started before an upgrade. */
  readonly revision: number;
};

/** A table that was sent, by its place in the order of `setTable` calls. */
type Acknowledged = { readonly sequence: number; readonly ack: TableAck };

/**
 * A daemon's hold on its proxy process: attaches to the one that runs or starts one, starts
 * it again when it dies, and tells it again what it has to know. Disposing lets go of it and
 * leaves it running.
 */
export class ProxyClient implements AsyncDisposable {
  readonly #options: ProxyClientOptions;
  readonly #stopping = new AbortController();
  readonly #session = new Cell<Session | undefined>(undefined);
  readonly #acknowledged = new Cell<Acknowledged | undefined>(undefined);
  readonly #names = new Cell<NamesStatus | undefined>(undefined);
  readonly #pid = new Cell(0);
  #configuration: ProxyConfiguration;
  #wanted: { readonly sequence: number; readonly plan: RoutePlan } | undefined;
  #keys: ServingKeys | undefined;
  #isSending = false;
  #hasStarted = false;
  #found: RouteTable | undefined;
  #done: Promise<void> = Promise.resolve();

  /**
   * @throws ProxyError `proxy_unreachable` when it can neither be attached to nor started,
   *   `port_taken` when the cluster's port is another process's.
   */
  static async start(options: ProxyClientOptions): Promise<ProxyClient> {
    const client = new ProxyClient(options);
    const session = await client.#attachOrSpawn();
    const { edgePort } = options.configuration;
    const taken = session.problems.find(({ port }) => port === edgePort);
    if (taken !== undefined) {
      await stopProxy(session.connection, AbortSignal.timeout(stopTimeoutMs));
      throw new ProxyError("port_taken", taken.message);
    }
    client.#found = session.table;
    client.#done = client.#keep(session);
    return client;
  }

  private constructor(options: ProxyClientOptions) {
    this.#options = options;
    this.#configuration = options.configuration;
  }

  /** Whether the process was started by this client, and not found running. */
  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  /** The routes of the process that was found running, if there was one that had any. */
  get found(): RouteTable | undefined {
    return this.#found;
  }

  /** What a person has to look at: when connections may be cut is not for a daemon to choose. */
  warnings(): readonly string[] {
    const revision = this.#session.get()?.revision ?? proxyRevision;
    if (revision >= proxyRevision) return [];
    const closed = [...hostsClosedAt(revision, this.#wanted?.plan)].join(", ");
    return [
      `the proxy of this machine runs since before the upgrade, and lacks what that has mended.${closed && ` It answers 503 for ${closed}, whose rules it does not know.`} To have it replaced, which cuts its open connections, run there: skein proxy --stop --socket ${this.#options.socketPath}`,
    ];
  }

  /** Of the process that was attached to last. */
  get pid(): ReadableCell<number> {
    return this.#pid;
  }

  /** Whether the process answers at the moment. */
  get isAttached(): boolean {
    return this.#session.get() !== undefined;
  }

  /**
   * Resolves when the proxy acts by this table or by a newer one. Tables that were overtaken
   * by a newer one are never sent. Waits through a restart of the proxy.
   */
  async setTable(plan: RoutePlan, { signal }: { readonly signal: AbortSignal }): Promise<TableAck> {
    const sequence = (this.#wanted?.sequence ?? 0) + 1;
    this.#wanted = { sequence, plan };
    this.#send();
    const either = AbortSignal.any([signal, this.#stopping.signal]);
    const isReached = (value: Acknowledged | undefined) =>
      value !== undefined && value.sequence >= sequence;
    const acknowledged = await whenCell(this.#acknowledged, isReached, { signal: either });
    return acknowledged?.ack ?? { version: 0, problems: [] };
  }

  /**
   * Resolves when the proxy serves with these keys or newer ones, as each later process will; with
   * false where it is older than HTTPS. Waits through a restart of the proxy.
   */
  async setKeys(keys: ServingKeys, options: { readonly signal: AbortSignal }): Promise<boolean> {
    this.#keys = keys;
    const signal = AbortSignal.any([options.signal, this.#stopping.signal]);
    for (let tried: Session | undefined; ; ) {
      tried = await whenCell(this.#session, (session) => session !== tried, { signal });
      const isServed = tried && (await this.#sendKeys(tried, signal).catch(unlessUnreachable));
      if (isServed !== undefined) return isServed;
      signal.throwIfAborted();
      tried?.connection[Symbol.dispose]();
    }
  }

  async #sendKeys({ connection, revision }: Session, signal: AbortSignal): Promise<boolean> {
    if (revision < httpsRevision || this.#keys === undefined) return false;
    await connection.request({ kind: "keys", keys: this.#keys }, { signal });
    return true;
  }

  /** Replaces certificates or ports in place. */
  async configure(
    configuration: ProxyConfiguration,
    { signal }: { readonly signal: AbortSignal },
  ): Promise<void> {
    this.#configuration = configuration;
    const { connection } = this.#attached();
    await connection.request({ kind: "configure", configuration }, { signal });
  }

  /** How many requests, relays and tunnels are under way at each of these local tasks. */
  async inUse(
    taskIds: readonly TaskId[],
    { signal }: { readonly signal: AbortSignal },
  ): Promise<ReadonlyMap<TaskId, number>> {
    const { connection } = this.#attached();
    const request = { kind: "inUse" as const, taskIds };
    const { counts } = await connection.request(request, { signal });
    return new Map(taskIds.map((task) => [task, counts[task] ?? 0]));
  }

  async takeDemand(options: { readonly signal: AbortSignal }): Promise<DemandFigures> {
    return (await this.#attached().connection.request({ kind: "demand" }, options)).services;
  }

  /** Waits some seconds for anything to be held for one of these, and says for which. */
  async wanted(services: readonly ServiceKey[], options: { readonly signal: AbortSignal }) {
    const { connection } = this.#attached();
    return (await connection.request({ kind: "wanted", services }, options)).services;
  }

  async stats({ signal }: { readonly signal: AbortSignal }): Promise<ProxyStats> {
    const { kind: _, ...stats } = await this.#attached().connection.request(
      { kind: "stats" },
      { signal },
    );
    return stats;
  }

  /** Ports that cannot be served at the moment; the proxy tries them again by itself. */
  async problems(options: { readonly signal: AbortSignal }): Promise<readonly PortProblem[]> {
    return this.#withUnknown(this.#attached(), (await this.stats(options)).problems ?? []);
  }

  #withUnknown({ revision }: Session, told: readonly PortProblem[]): readonly PortProblem[] {
    return [...told, ...portsUnknownTo({ ...this.#options, revision }, this.#wanted?.plan)];
  }

  /** Undefined until it has a table with names; for ever, where it is older than they are. */
  get names(): ReadableCell<NamesStatus | undefined> {
    return this.#names;
  }

  /** Calls between services that were refused since this was last asked. Renews {@link names}. */
  async takeRefusals(options: { readonly signal: AbortSignal }): Promise<readonly Refusal[]> {
    if (this.#names.get() === undefined) return [];
    const { connection } = this.#attached();
    const { status, refusals } = await connection.request({ kind: "names" }, options);
    this.#noteNames(status);
    return refusals;
  }

  #noteNames(status: NamesStatus | undefined): void {
    if (status !== undefined && !sameValue(status, this.#names.get())) this.#names.set(status);
  }

  /** Lets go of the proxy, which goes on with what it knows. */
  async detach(): Promise<void> {
    this.#stopping.abort(new ProxyError("proxy_unreachable", "This daemon let go of its proxy."));
    this.#session.get()?.connection[Symbol.dispose]();
    await this.#done;
  }

  /** Ends the proxy process, and with it all traffic through this node. */
  async stop(): Promise<void> {
    // First let go, so that its end is not mistaken for a death.
    await this.detach();
    await stopProxyAt(this.#options.socketPath);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.detach();
  }

  /** Holds on to the proxy until this client is told to let go. Never rejects. */
  async #keep(first: Session): Promise<void> {
    const { logger, clock } = this.#options;
    const { signal } = this.#stopping;
    let session: Session | undefined = first;
    let failures = 0;
    let held = new HeldPorts();
    while (!signal.aborted) {
      if (session !== undefined) {
        this.#session.set(session);
        this.#pid.set(session.pid);
        this.#send();
        await session.connection.closed;
        this.#session.set(undefined);
        if (signal.aborted) return;
        held = await this.#holdPorts();
        logger.warn({}, "proxy gone");
        session = undefined;
      }
      const pauseMs = Math.min(respawnMinMs * 2 ** failures, respawnMaxMs);
      await clock.sleep(pauseMs, { signal }).catch(() => undefined);
      if (signal.aborted) break;
      try {
        session = await this.#attachOrSpawn(held);
        failures = 0;
      } catch (error) {
        failures += 1;
        held[Symbol.dispose]();
        if (!signal.aborted) logger.error({ error: messageOf(error) }, "proxy does not start");
      }
    }
    held[Symbol.dispose]();
    session?.connection[Symbol.dispose]();
  }

  /** Clients wait for the next proxy instead of being refused. */
  async #holdPorts(): Promise<HeldPorts> {
    const held = new HeldPorts();
    await held.hold(allBindings(this.#configuration, this.#wanted?.plan));
    return held;
  }

  async #attachOrSpawn(held = new HeldPorts()): Promise<Session> {
    const { socketPath, command, logPath, logger } = this.#options;
    const running = await this.#attach().catch(unlessUnreachable);
    if (running !== undefined) {
      held[Symbol.dispose]();
      return running;
    }
    logger.info({ socketPath }, "starting the proxy");
    const log = logPath ?? `${socketPath}.log`;
    const child = await spawnProxy(command, log).catch((cause: unknown) => {
      const program = command[0] ?? "";
      const message = `The proxy cannot be started with ${program}: ${messageOf(cause)}.`;
      throw new ProxyError("proxy_unreachable", message, { cause });
    });
    this.#hasStarted = true;
    const signal = AbortSignal.any([this.#stopping.signal, AbortSignal.timeout(startTimeoutMs)]);
    try {
      await held.handOver(child, { signal });
    } catch (error) {
      // It binds them itself.
      held[Symbol.dispose]();
      logger.warn({ error: messageOf(error) }, "the ports could not be handed over");
    } finally {
      if (child.connected) child.disconnect();
    }
    return await this.#awaitStart();
  }

  async #awaitStart(): Promise<Session> {
    const { clock, socketPath, logPath } = this.#options;
    const giveUpAtMs = clock.monotonic() + startTimeoutMs;
    for (;;) {
      const session = await this.#attach().catch(unlessUnreachable);
      if (session !== undefined) return session;
      if (clock.monotonic() > giveUpAtMs) {
        const log = logPath ?? `${socketPath}.log`;
        const message = `The proxy did not answer at ${socketPath} within ${startTimeoutMs} ms. Its log is ${log}.`;
        throw new ProxyError("proxy_unreachable", message);
      }
      await clock.sleep(startPollMs, { signal: this.#stopping.signal });
    }
  }

  /** A session with a proxy that runs, speaks this protocol and has the configuration. */
  async #attach(): Promise<Session | undefined> {
    const { signal } = this.#stopping;
    const { socketPath, logger } = this.#options;
    const connection = await ControlConnection.open(socketPath);
    try {
      const hello = await connection.request({ kind: "hello" }, { signal });
      if (hello.protocol !== controlProtocolVersion) {
        logger.info(
          { theirs: hello.protocol, ours: controlProtocolVersion },
          "replacing the proxy",
        );
        await stopProxy(connection, signal);
        return undefined;
      }
      const configuration = this.#configuration;
      const { problems } = await connection.request(
        { kind: "configure", configuration },
        { signal },
      );
      if (problems.length > 0) logger.warn({ problems }, "some ports cannot be served");
      const table = hello.tableVersion > 0 ? await readTable(connection, signal) : undefined;
      logger.info({ pid: hello.pid, tableVersion: hello.tableVersion }, "proxy attached");
      const { revision = 1, pid } = hello;
      const session = { connection, pid, version: hello.tableVersion, problems, table, revision };
      // Before the first table, which lets in the clients that have waited.
      await this.#sendKeys(session, signal);
      return session;
    } catch (error) {
      connection[Symbol.dispose]();
      throw error;
    }
  }

  #attached(): Session {
    const session = this.#session.get();
    if (session !== undefined) return session;
    throw new ProxyError("proxy_unreachable", "The proxy process is being started.");
  }

  /** Sends the newest table, one at a time. */
  #send(): void {
    const session = this.#session.get();
    if (this.#isSending || session === undefined || this.#wanted === undefined) return;
    this.#isSending = true;
    void this.#sendNewest(session).finally(() => {
      this.#isSending = false;
      // The session ended while a table was on its way: the next one sends it again.
      if (this.#session.get() !== session) this.#send();
    });
  }

  async #sendNewest(session: Session): Promise<void> {
    let sent = 0;
    try {
      while (this.#wanted !== undefined && this.#wanted.sequence !== sent) {
        const { sequence, plan } = this.#wanted;
        const table = { ...planFor(session.revision, plan), version: session.version + 1 };
        const { version, problems, names } = await session.connection.request(
          { kind: "table", table },
          { signal: this.#stopping.signal },
        );
        session.version = version;
        this.#noteNames(names);
        sent = sequence;
        this.#acknowledged.set({
          sequence,
          ack: { version, problems: this.#withUnknown(session, problems) },
        });
      }
    } catch (error) {
      if (this.#stopping.signal.aborted) return;
      this.#options.logger.warn({ error: messageOf(error) }, "routes not delivered");
      // A session on which a table fails is not trusted any more; the next one starts afresh.
      session.connection[Symbol.dispose]();
    }
  }
}

/** Ends the proxy process of a control socket, where one answers: with it all of its traffic. */
export async function stopProxyAt(socketPath: string): Promise<void> {
  const connection = await ControlConnection.open(socketPath).catch(unlessUnreachable);
  if (connection === undefined) return;
  await stopProxy(connection, AbortSignal.timeout(stopTimeoutMs)).catch(unlessUnreachable);
}

/** Undefined when the proxy is older than the question. */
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

/** Asks a proxy to end and waits until it has let go of its ports and then of its connection. */
async function stopProxy(connection: ControlConnection, signal: AbortSignal): Promise<void> {
  await connection.request({ kind: "stop" }, { signal });
  await connection.closed;
}

function unlessUnreachable(error: unknown): undefined {
  if (error instanceof ProxyError && error.code === "proxy_unreachable") return undefined;
  throw error;
}

/** Attaches to the node's proxy process, or starts it. */
export function startProxy(options: ProxyClientOptions): Promise<ProxyClient> {
  return ProxyClient.start(options);
}
