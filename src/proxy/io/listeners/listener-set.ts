// Reconciles the proxy's open TCP listeners with the desired ones, and reports bind failures.

import { setTimeout as sleep } from "node:timers/promises";
import { backoffMs, codeOf, messageOf } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { isAddressUnavailable } from "../../discovery/index.ts";
import type { ProxyPortProblem } from "../../index.ts";
import { formatPortKey } from "../../table/indexed-table.ts";
import { shutdownDrainTimeoutMs } from "../limits.ts";
import { dualStackWildcard } from "../sockets/bind.ts";
import type { Binding } from "./bindings.ts";
import type { ConnectionLimit } from "./connection-limit.ts";
import type { InheritedPort } from "./inherited-ports.ts";
import { type ServeSocket, TcpListener } from "./tcp-listener.ts";

/** A port that should be open. `use` identifies its purpose, and appears in problem messages. */
export type DesiredListener = Binding & {
  readonly use: string;
  /** The service that publishes the port, if one does. */
  readonly service?: string;
  /**
   * `serve` looks up the port's owner per connection, so the listener survives a change of `use`.
   */
  readonly isShared?: boolean;
  readonly serve: ServeSocket;
};

/** The ports that other workers may also listen on: bound address by port key. */
export type SharedPorts = ReadonlyMap<string, string>;

export interface PortSharer {
  /** Resolves once the other workers listen on exactly these ports. */
  share?(ports: SharedPorts): Promise<void>;
}

/** Interval for checking whether the last connection has closed. */
const endPoll = { initialMs: 50, maxMs: 250 };

type OpenListener = { readonly desired: DesiredListener; readonly listener: TcpListener };

/** A port that cannot be bound is reported and retried, and never blocks the others. */
export class ListenerSet implements AsyncDisposable {
  readonly #limit: ConnectionLimit;
  readonly #sharer: PortSharer | undefined;
  readonly #open = new Map<string, OpenListener>();
  readonly #draining = new Set<TcpListener>();
  /** After a hot restart, the listeners whose ports the node still serves. */
  readonly #retired = new Map<string, TcpListener>();
  /** Publish addresses that this host does not have yet. */
  readonly #absent = new Set<string>();
  /** Ports that another process held at the last attempt. */
  readonly #taken = new Set<string>();
  #desired: readonly DesiredListener[] = [];
  #problems: readonly ProxyPortProblem[] = [];
  #pass: Promise<void> = Promise.resolve();

  /** Inherited listeners that are not in use yet. */
  readonly #inherited: Map<string, InheritedPort>;

  constructor(
    limit: ConnectionLimit,
    inherited: Map<string, InheritedPort>,
    sharer: PortSharer | undefined,
  ) {
    this.#sharer = sharer;
    this.#limit = limit;
    this.#inherited = inherited;
  }

  get problems(): readonly ProxyPortProblem[] {
    return this.#problems;
  }

  get areAllOpen(): boolean {
    return this.#problems.length + this.#absent.size === 0;
  }

  /** The keys of the ports that should be open. */
  get desiredPorts(): readonly string[] {
    return this.#desired.map(formatPortKey);
  }

  isOpen(port: number, address?: string): boolean {
    return this.#open.has(formatPortKey({ port, address }));
  }

  isTaken(port: number): boolean {
    return this.#taken.has(formatPortKey({ port }));
  }

  /** Resolves once every desired port is open or has a problem. */
  apply(desired: readonly DesiredListener[]): Promise<void> {
    this.#desired = desired;
    return this.retry();
  }

  /** Closes the unused inherited listeners. */
  dropInherited(): void {
    for (const { server, waiting } of this.#inherited.values()) {
      server.close();
      for (const socket of waiting) socket.destroy();
    }
    this.#inherited.clear();
  }

  /** Reconciles again, which retries failed ports. Passes never overlap. */
  retry(): Promise<void> {
    this.#pass = this.#pass.then(() => this.#reconcile());
    return this.#pass;
  }

  /** Syncs the other workers' listeners with this one's. */
  async share(): Promise<void> {
    const shared = this.#open.entries().filter(([, { desired }]) => desired.sharing === "first");
    await this.#sharer?.share?.(new Map(shared.map(([key, { listener }]) => [key, listener.host])));
  }

  checkDeadlines(nowMs: number): void {
    for (const { listener } of this.#open.values()) listener.checkDeadlines(nowMs);
    for (const listener of this.#draining) {
      listener.checkDeadlines(nowMs);
      if (listener.isEmpty) this.#draining.delete(listener);
    }
  }

  /**
   * Releases all ports. `ended` resolves once their connections have finished or fallen silent, or
   * after {@link shutdownDrainTimeoutMs}.
   */
  async close(): Promise<{ readonly ended: Promise<void> }> {
    await this.apply([]);
    this.dropInherited();
    for (const listener of this.#draining) listener.drainForShutdown();
    return { ended: this.#waitUntilDrained(timeoutSignal(shutdownDrainTimeoutMs)) };
  }

  /**
   * Releases all ports after a hot restart. Connections may continue until `drainSignal` aborts.
   */
  async retire(drainSignal: AbortSignal): Promise<{ readonly ended: Promise<void> }> {
    await this.#pass;
    for (const [key, { listener }] of this.#open) {
      this.#draining.add(listener);
      this.#retired.set(key, listener);
      listener.retire();
    }
    this.#open.clear();
    this.#desired = [];
    return { ended: this.#waitUntilDrained(drainSignal) };
  }

  /** After `retire`: gives the connections of all other ports the drain timeout of a removed port. */
  drainExcept(ports: ReadonlySet<string>): void {
    for (const [key, listener] of this.#retired) {
      if (ports.has(key)) continue;
      this.#retired.delete(key);
      listener.drain();
    }
  }

  async #waitUntilDrained(drainSignal: AbortSignal): Promise<void> {
    const isOpen = () => [...this.#draining].some((listener) => !listener.isEmpty);
    for (let polls = 0; isOpen() && !drainSignal.aborted; polls += 1)
      await sleep(backoffMs(polls, endPoll));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.apply([]);
    this.dropInherited();
    for (const listener of this.#draining) listener.destroy();
  }

  async #reconcile(): Promise<void> {
    const desiredByPort = new Map<string, DesiredListener>();
    const problems: ProxyPortProblem[] = [];
    for (const desired of this.#desired) {
      const other = desiredByPort.get(formatPortKey(desired));
      if (other === undefined) desiredByPort.set(formatPortKey(desired), desired);
      else problems.push(describeConflict(desired, other));
    }
    for (const [key, { desired, listener }] of this.#open) {
      const now = desiredByPort.get(key);
      const isSameUse = now?.use === desired.use || (now?.isShared && desired.isShared);
      if (isSameUse && now?.host === desired.host) continue;
      this.#open.delete(key);
      this.#draining.add(listener);
      listener.drain();
    }
    // All workers must release a port before it is bound again.
    await this.share();
    this.#absent.clear();
    this.#taken.clear();
    for (const [key, desired] of desiredByPort) {
      if (this.#open.has(key) || this.#absent.has(desired.host)) continue;
      const problem = await this.#bind(desired);
      if (problem !== undefined) problems.push(problem);
    }
    this.#problems = problems;
    await this.share();
  }

  async #bind(desired: DesiredListener): Promise<ProxyPortProblem | undefined> {
    const { host, port, address, serve, sharing } = desired;
    const key = formatPortKey(desired);
    try {
      const inherited = this.#inherited.get(key);
      this.#inherited.delete(key);
      const limit = this.#limit;
      const listener = await TcpListener.open({ host, port, sharing, serve, limit, inherited });
      this.#open.set(key, { desired, listener });
      return undefined;
    } catch (error) {
      if (codeOf(error) === "EADDRINUSE") this.#taken.add(key);
      if (address === undefined || !isAddressUnavailable(error))
        return { port, ...(address && { address }), ...describeBindError(desired, error) };
      this.#absent.add(address);
      return undefined;
    }
  }
}

function describeConflict(
  { port, use, service }: DesiredListener,
  other: DesiredListener,
): ProxyPortProblem {
  const message = `Port ${port} is wanted by ${use}, but is already used by ${other.use}.`;
  return { port, ...nodeWarning("port_closed", message, { service: service ?? other.service }) };
}

function describeBindError(
  { host, port, use, service }: DesiredListener,
  error: unknown,
): NodeWarning {
  const subject = host === dualStackWildcard ? `Port ${port}` : `Port ${port} on ${host}`;
  switch (codeOf(error)) {
    case "EADDRINUSE":
      return nodeWarning(
        "port_taken",
        `${subject}, wanted by ${use}, is taken by another process`,
        {
          service,
          remedy: "Stop that process only if the host can do without it, or choose another port.",
        },
      );
    case "EACCES":
      return nodeWarning("port_closed", `${subject}, wanted by ${use}, may only be bound by root`, {
        service,
        remedy: "Choose a port above 1023, or grant the proxy CAP_NET_BIND_SERVICE.",
      });
    default:
      return nodeWarning(
        "port_closed",
        `${subject}, wanted by ${use}, cannot be bound: ${messageOf(error)}. Check the address, or choose another port.`,
        { service },
      );
  }
}
