// Reconciles the proxy's open TCP listeners with the desired ones, and reports bind failures.

import { setTimeout as sleep } from "node:timers/promises";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import { isAbsentAddress } from "../../discovery/index.ts";
import type { PortProblem } from "../../index.ts";
import { lastDrainTimeoutMs } from "../limits.ts";
import { everyAddress } from "../sockets/bind.ts";
import { type Binding, keyOfPort } from "./bindings.ts";
import type { ConnectionLimit } from "./connection-limit.ts";
import type { InheritedPort } from "./inherited-ports.ts";
import { type ServeSocket, TcpListener } from "./tcp-listener.ts";

/** A port that should be open. `use` identifies its purpose, and appears in problem messages. */
export type WantedListener = Binding & {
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
const endPollMs = 50;

type OpenListener = { readonly wanted: WantedListener; readonly listener: TcpListener };

/** A port that cannot be bound is reported and retried, and never blocks the others. */
export class ListenerSet implements AsyncDisposable {
  readonly #limit: ConnectionLimit;
  readonly #team: PortSharer | undefined;
  readonly #open = new Map<string, OpenListener>();
  readonly #draining = new Set<TcpListener>();
  /** Publish addresses that this host does not have yet. */
  readonly #absent = new Set<string>();
  /** Ports that another process held at the last attempt. */
  readonly #taken = new Set<string>();
  #wanted: readonly WantedListener[] = [];
  #problems: readonly PortProblem[] = [];
  #pass: Promise<void> = Promise.resolve();

  /** Inherited listeners that are not in use yet. */
  readonly #inherited: Map<string, InheritedPort>;

  constructor(
    limit: ConnectionLimit,
    inherited: Map<string, InheritedPort>,
    team: PortSharer | undefined,
  ) {
    this.#team = team;
    this.#limit = limit;
    this.#inherited = inherited;
  }

  get problems(): readonly PortProblem[] {
    return this.#problems;
  }

  get areAllOpen(): boolean {
    return this.#problems.length + this.#absent.size === 0;
  }

  isOpen(port: number): boolean {
    return this.#open.has(keyOfPort({ port }));
  }

  isTaken(port: number): boolean {
    return this.#taken.has(keyOfPort({ port }));
  }

  /** Resolves once every desired port is open or has a problem. */
  apply(wanted: readonly WantedListener[]): Promise<void> {
    this.#wanted = wanted;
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
    const shared = this.#open.entries().filter(([, { wanted }]) => wanted.sharing === "first");
    await this.#team?.share?.(new Map(shared.map(([key, { listener }]) => [key, listener.host])));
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
    for (const listener of this.#draining) listener.drainSoon();
    return { ended: this.#ended(timeoutSignal(lastDrainTimeoutMs)) };
  }

  /**
   * Releases all ports after a hot restart. Connections may continue until `drainSignal` aborts.
   */
  async retire(patience: AbortSignal): Promise<{ readonly ended: Promise<void> }> {
    await this.#pass;
    for (const { listener } of this.#open.values()) {
      this.#draining.add(listener);
      listener.retire();
    }
    this.#open.clear();
    this.#wanted = [];
    return { ended: this.#ended(patience) };
  }

  async #ended(patience: AbortSignal): Promise<void> {
    const isOpen = () => [...this.#draining].some((listener) => !listener.isEmpty);
    while (isOpen() && !patience.aborted) await sleep(endPollMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.apply([]);
    this.dropInherited();
    for (const listener of this.#draining) listener.destroy();
  }

  async #reconcile(): Promise<void> {
    const wantedByPort = new Map<string, WantedListener>();
    const problems: PortProblem[] = [];
    for (const wanted of this.#wanted) {
      const other = wantedByPort.get(keyOfPort(wanted));
      if (other === undefined) wantedByPort.set(keyOfPort(wanted), wanted);
      else problems.push(takenTwice(wanted, other));
    }
    for (const [key, { wanted, listener }] of this.#open) {
      const now = wantedByPort.get(key);
      const isSameUse = now?.use === wanted.use || (now?.isShared && wanted.isShared);
      if (isSameUse && now?.host === wanted.host) continue;
      this.#open.delete(key);
      this.#draining.add(listener);
      listener.drain();
    }
    // All workers must release a port before it is bound again.
    await this.share();
    this.#absent.clear();
    this.#taken.clear();
    for (const [key, wanted] of wantedByPort) {
      if (this.#open.has(key) || this.#absent.has(wanted.host)) continue;
      const problem = await this.#bind(wanted);
      if (problem !== undefined) problems.push(problem);
    }
    this.#problems = problems;
    await this.share();
  }

  async #bind(wanted: WantedListener): Promise<PortProblem | undefined> {
    const { host, port, address, serve, sharing } = wanted;
    const key = keyOfPort(wanted);
    try {
      const inherited = this.#inherited.get(key);
      this.#inherited.delete(key);
      const limit = this.#limit;
      const listener = await TcpListener.open({ host, port, sharing, serve, limit, inherited });
      this.#open.set(key, { wanted, listener });
      return undefined;
    } catch (error) {
      if (codeOf(error) === "EADDRINUSE") this.#taken.add(key);
      if (address === undefined || !isAbsentAddress(error))
        return { port, ...(address && { address }), ...explain(wanted, error) };
      this.#absent.add(address);
      return undefined;
    }
  }
}

function takenTwice({ port, use, service }: WantedListener, other: WantedListener): PortProblem {
  const message = `Port ${port} is wanted by ${use}, but is already used by ${other.use}.`;
  return { port, ...nodeWarning("port_closed", message, { service: service ?? other.service }) };
}

function explain({ host, port, use, service }: WantedListener, error: unknown): NodeWarning {
  const place = host === everyAddress ? `Port ${port}` : `Port ${port} on ${host}`;
  switch (codeOf(error)) {
    case "EADDRINUSE":
      return nodeWarning("port_taken", `${place}, wanted by ${use}, is taken by another process`, {
        service,
        remedy: "Stop that process or choose another port.",
      });
    case "EACCES":
      return nodeWarning("port_closed", `${place}, wanted by ${use}, may only be bound by root`, {
        service,
        remedy: "Choose a port above 1023, or grant the proxy CAP_NET_BIND_SERVICE.",
      });
    default:
      return nodeWarning(
        "port_closed",
        `${place}, wanted by ${use}, cannot be bound: ${messageOf(error)}.`,
        { service },
      );
  }
}
