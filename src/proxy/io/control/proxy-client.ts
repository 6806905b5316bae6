import {
  type Abortable,
  backoffMs,
  Cell,
  messageOf,
  type ReadableCell,
  type ServiceKey,
  type TaskId,
  whenCell,
} from "../../../lib/index.ts";
import type { LevelChange } from "../../../lib/io/log-level.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { sameValue } from "../../../model/state/index.ts";
import { type DemandFigures, proxyRevision } from "../../control-protocol.ts";
import type { NamesStatus, Refusal } from "../../discovery/index.ts";
import { ProxyError } from "../../errors.ts";
import type {
  CountedTraffic,
  PortProblem,
  ProxyConfiguration,
  ProxyStats,
  RoutePlan,
  RouteTable,
  ServingKeys,
  TableAck,
} from "../../index.ts";
import { hostsClosedAt, httpsRevision, portsUnknownTo, toStopProxy } from "../../older-proxy.ts";
import { allBindings } from "../listeners/bindings.ts";
import { HeldPorts } from "./held-ports.ts";
import {
  type ProxyClientOptions,
  ProxySessions,
  type Session,
  stopProxy,
  stopProxyAt,
  unlessUnreachable,
} from "./proxy-sessions.ts";
import { ProxyTrouble } from "./proxy-trouble.ts";
import { TableFeed } from "./table-feed.ts";

export { stopProxyAt };

/** Pause before a proxy that died is started again; doubled with each failure. */
const respawnMinMs = 100;
const respawnMaxMs = 5_000;

/**
 * A daemon's hold on its proxy process: attaches to the one that runs or starts one, starts
 * it again when it dies, and tells it again what it has to know. Disposing lets go of it and
 * leaves it running.
 */
export class ProxyClient implements AsyncDisposable {
  readonly #options: ProxyClientOptions;
  readonly #stopping = new AbortController();
  readonly #session = new Cell<Session | undefined>(undefined);
  readonly #sessions: ProxySessions;
  readonly #tables: TableFeed;
  readonly #names = new Cell<NamesStatus | undefined>(undefined);
  readonly #pid = new Cell(0);
  readonly #trouble: ProxyTrouble;
  #configuration: ProxyConfiguration;
  #keys: ServingKeys | undefined;
  #found: RouteTable | undefined;
  #done: Promise<void> = Promise.resolve();

  /**
   * Also resolves beside a proxy that hangs: only a daemon that runs can tell anybody of it.
   * @throws ProxyError `proxy_unreachable` when it can neither be attached to nor started,
   *   `port_taken` when the cluster's port is another process's.
   */
  static async start(options: ProxyClientOptions): Promise<ProxyClient> {
    const client = new ProxyClient(options);
    const attaching = client.#sessions.attachOrSpawn();
    const { signal } = client.#stopping;
    const hanging = whenCell(client.trouble, (warning) => warning !== undefined, { signal });
    const session = await Promise.race([attaching, hanging.then(() => undefined)]);
    if (session === undefined) {
      client.#done = attaching
        .catch((error: unknown) => client.#noteFailure(error))
        .then((late) => client.#keep(late));
      return client;
    }
    const { edgePort } = options.configuration;
    const taken = session.problems.find(({ port }) => port === edgePort);
    if (taken !== undefined) {
      await stopProxy(session.connection);
      throw new ProxyError("port_taken", taken.message);
    }
    client.#done = client.#keep(session);
    return client;
  }

  private constructor(options: ProxyClientOptions) {
    this.#options = options;
    this.#configuration = options.configuration;
    const { signal } = this.#stopping;
    this.#trouble = new ProxyTrouble(options);
    this.#sessions = new ProxySessions(options, {
      configuration: () => this.#configuration,
      sendKeys: (session) => this.#sendKeys(session, signal),
      hasHung: () => this.#trouble.hasHung,
      onHung: () => void this.#trouble.foundHung(),
      signal,
    });
    this.#tables = new TableFeed({
      session: this.#session,
      onNames: (status) => this.#noteNames(status),
      problemsOf: (session, told) => this.#withUnknown(session, told),
      logger: options.logger,
      signal,
    });
  }

  /** Whether the process was started by this client, and not found running. */
  get hasStarted(): boolean {
    return this.#sessions.hasStarted;
  }

  /** The routes of the process that was found running, if there was one that had any. */
  get found(): RouteTable | undefined {
    return this.#found;
  }

  /** What a person has to look at: when connections may be cut is not for a daemon to choose. */
  warnings(): readonly NodeWarning[] {
    const revision = this.#session.get()?.revision ?? proxyRevision;
    if (revision >= proxyRevision) return [];
    const lack = revision < httpsRevision ? "serves no HTTPS" : "lacks what that has mended";
    const closed = [...hostsClosedAt(revision, this.#tables.newest)].join(", ");
    const summary = (node = "this machine") =>
      `the proxy of ${node} runs since before the upgrade, and ${lack}${closed && `. It answers 503 for ${closed}, whose rules it does not know`}`;
    const remedy = "Have it replaced, which closes its ports for a moment";
    return [
      nodeWarning("proxy_old", summary, { remedy, command: toStopProxy(this.#options.socketPath) }),
    ];
  }

  /** For a person, while the process hangs or none can be started. */
  get trouble(): ReadableCell<NodeWarning | undefined> {
    return this.#trouble.warning;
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
  async setTable(plan: RoutePlan, { signal }: Abortable): Promise<TableAck> {
    return await this.#tables.set(plan, signal);
  }

  /**
   * Resolves when the proxy serves with these keys or newer ones, as each later process will; with
   * false where it is older than HTTPS. Waits through a restart of the proxy.
   */
  async setKeys(keys: ServingKeys, options: Abortable): Promise<boolean> {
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
  async configure(configuration: ProxyConfiguration, { signal }: Abortable): Promise<void> {
    this.#configuration = configuration;
    const { connection } = this.#attached();
    await connection.request({ kind: "configure", configuration }, { signal });
  }

  /** How many requests, relays and tunnels are under way at each of these local tasks. */
  async inUse(
    taskIds: readonly TaskId[],
    { signal }: Abortable,
  ): Promise<ReadonlyMap<TaskId, number>> {
    const { connection } = this.#attached();
    const request = { kind: "inUse" as const, taskIds };
    const { counts } = await connection.request(request, { signal });
    return new Map(taskIds.map((task) => [task, counts[task] ?? 0]));
  }

  async takeDemand(options: Abortable): Promise<DemandFigures> {
    return (await this.#attached().connection.request({ kind: "demand" }, options)).services;
  }

  async takeTraffic(options: Abortable): Promise<CountedTraffic> {
    return await this.#attached().connection.request({ kind: "traffic" }, options);
  }

  /** Waits some seconds for anything to be held for one of these, and says for which. */
  async wanted(services: readonly ServiceKey[], options: Abortable) {
    const { connection } = this.#attached();
    return (await connection.request({ kind: "wanted", services }, options)).services;
  }

  async stats({ signal }: Abortable): Promise<ProxyStats> {
    const { kind: _, ...stats } = await this.#attached().connection.request(
      { kind: "stats" },
      { signal },
    );
    return stats;
  }

  /** How much the process logs, after the change if there is one. */
  async logLevel(change: LevelChange | undefined, options: Abortable) {
    return await this.#attached().connection.request({ kind: "logLevel", change }, options);
  }

  /** Ports that cannot be served at the moment; the proxy tries them again by itself. */
  async problems(options: Abortable): Promise<readonly PortProblem[]> {
    return this.#withUnknown(this.#attached(), (await this.stats(options)).problems ?? []);
  }

  #withUnknown({ revision }: Session, told: readonly PortProblem[]): readonly PortProblem[] {
    return [...told, ...portsUnknownTo({ ...this.#options, revision }, this.#tables.newest)];
  }

  /** Undefined until it has a table with names; for ever, where it is older than they are. */
  get names(): ReadableCell<NamesStatus | undefined> {
    return this.#names;
  }

  /** Calls between services that were refused since this was last asked. Renews {@link names}. */
  async takeRefusals(options: Abortable): Promise<readonly Refusal[]> {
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
  async #keep(first: Session | undefined): Promise<void> {
    const { logger, clock } = this.#options;
    const { signal } = this.#stopping;
    this.#found = first?.table;
    let session = first;
    let failures = 0;
    let held = new HeldPorts();
    while (!signal.aborted) {
      if (session !== undefined) {
        this.#session.set(session);
        this.#pid.set(session.pid);
        this.#trouble.attached(session);
        this.#tables.send();
        await session.connection.closed;
        this.#session.set(undefined);
        if (signal.aborted) return;
        held = await this.#holdPorts();
        logger.warn({}, "proxy gone");
        session = undefined;
      }
      const pauseMs = backoffMs(failures, { initialMs: respawnMinMs, maxMs: respawnMaxMs });
      await clock.sleep(pauseMs, { signal }).catch(() => undefined);
      if (signal.aborted) break;
      try {
        session = await this.#sessions.attachOrSpawn(held);
        failures = 0;
      } catch (error) {
        failures += 1;
        held[Symbol.dispose]();
        this.#noteFailure(error);
      }
    }
    held[Symbol.dispose]();
    session?.connection[Symbol.dispose]();
  }

  #noteFailure(error: unknown): undefined {
    if (this.#stopping.signal.aborted) return;
    this.#options.logger.error({ error: messageOf(error) }, "proxy does not start");
    this.#trouble.failed(error);
  }

  /** Clients wait for the next proxy instead of being refused. */
  async #holdPorts(): Promise<HeldPorts> {
    const held = new HeldPorts();
    await held.hold(allBindings(this.#configuration, this.#tables.newest));
    return held;
  }

  #attached(): Session {
    const session = this.#session.get();
    if (session !== undefined) return session;
    throw new ProxyError("proxy_unreachable", "The proxy process is being started.");
  }
}

/** Attaches to the node's proxy process, or starts it. */
export function startProxy(options: ProxyClientOptions): Promise<ProxyClient> {
  return ProxyClient.start(options);
}
