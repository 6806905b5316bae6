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

/** A port that should be open. `use` tells uses of one port apart and names it in problems. */
export type WantedListener = Binding & {
  readonly use: string;
  /** The service that publishes the port, if one does. */
  readonly service?: string;
  /** `serve` finds for each connection who has the port then: it stays open when its use changes. */
  readonly isShared?: boolean;
  readonly serve: ServeSocket;
};

/** The host that is bound, by the key of each port at which other workers may listen too. */
export type SharedPorts = ReadonlyMap<string, string>;

export interface PortSharer {
  /** Resolves when the other workers listen at these, and at no others. */
  share?(ports: SharedPorts): Promise<void>;
}

/** How often it is looked whether the last connection has ended. */
const endPollMs = 50;

type OpenListener = { readonly wanted: WantedListener; readonly listener: TcpListener };

/**
 * Keeps exactly the wanted ports open. A port that cannot be bound is a problem to report and
 * to try again, never a reason to leave the others alone.
 */
export class ListenerSet implements AsyncDisposable {
  readonly #limit: ConnectionLimit;
  readonly #team: PortSharer | undefined;
  readonly #open = new Map<string, OpenListener>();
  readonly #draining = new Set<TcpListener>();
  /** Addresses of published ports that this machine does not have, and may get. */
  readonly #absent = new Set<string>();
  /** Ports that another process had at the last try. */
  readonly #taken = new Set<string>();
  #wanted: readonly WantedListener[] = [];
  #problems: readonly PortProblem[] = [];
  #pass: Promise<void> = Promise.resolve();

  /** Ports that were open before this process was, and that nobody has wanted yet. */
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

  /** Resolves once every wanted port is open or has a problem. */
  apply(wanted: readonly WantedListener[]): Promise<void> {
    this.#wanted = wanted;
    return this.retry();
  }

  /** Closes the inherited ports that are not wanted. */
  dropInherited(): void {
    for (const { server, waiting } of this.#inherited.values()) {
      server.close();
      for (const socket of waiting) socket.destroy();
    }
    this.#inherited.clear();
  }

  /** Another try at ports that had a problem. Passes never overlap. */
  retry(): Promise<void> {
    this.#pass = this.#pass.then(() => this.#reconcile());
    return this.#pass;
  }

  /** Has the other workers listen where this one does, and nowhere else. */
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
   * Lets go of all ports; `ended` resolves when what came in by them has ended, which does not take
   * longer than a silence or {@link lastDrainTimeoutMs}.
   */
  async close(): Promise<{ readonly ended: Promise<void> }> {
    await this.apply([]);
    this.dropInherited();
    for (const listener of this.#draining) listener.drainSoon();
    return { ended: this.#ended(timeoutSignal(lastDrainTimeoutMs)) };
  }

  /** The same where another process has the ports: nothing is cut until `patience` ends. */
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
    // A port that is bound anew must have been left by all.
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
  const message = `Port ${port} is wanted by ${use}, but ${other.use} has it already.`;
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
        remedy: "Choose a port above 1023 or give the proxy the right.",
      });
    default:
      return nodeWarning(
        "port_closed",
        `${place}, wanted by ${use}, cannot be bound: ${messageOf(error)}.`,
        { service },
      );
  }
}
