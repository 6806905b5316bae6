// Learns which ports belong to the host, for the route table filter and the prestart hook that keep
// services off them. See docs/design/networking.md#published-ports.

import { type Abortable, Cell, type ReadableCell, whenCell } from "../../lib/index.ts";
import {
  conflictsWithAny,
  formatPortClaim,
  type PortClaim,
  portsConflict,
} from "../../model/spec/network/port-claims.ts";
import { type ClusterState, sameValue } from "../../model/state/index.ts";
import type { HostPort, PortHistory } from "./port-history.ts";
import { isSshPort, listWithheldPorts, mayInherit, type PortFacts } from "./withheld-ports.ts";

export interface HostProbes {
  findSshListeners(): Promise<readonly HostPort[]>;
  /** All listening sockets, including those of Skein. */
  listListeners(): Promise<readonly HostPort[]>;
  /** The host ports of this node's own containers. */
  listContainerPorts(options: Abortable): Promise<readonly PortClaim[]>;
  /** The ports that the proxy has bound for services, or tries to. */
  listProxyPorts(): readonly PortClaim[];
}

/** A port that a namespace asks for, and that is not free. */
export type PortConflict = PortHistory["foreign"][number];

export class PortGuard {
  readonly history: Cell<PortHistory>;
  readonly #state: ReadableCell<ClusterState>;
  readonly #host: HostProbes;
  readonly #hasDetectedSsh = new Cell(false);

  constructor(state: ReadableCell<ClusterState>, history: Cell<PortHistory>, host: HostProbes) {
    this.history = history;
    this.#state = state;
    this.#host = host;
  }

  get facts(): PortFacts {
    return { state: this.#state.get(), history: this.history.get() };
  }

  /** Resolves once {@link detectSsh} has run. No port may be opened before. */
  async whenReady(options: Abortable): Promise<void> {
    await whenCell(this.#hasDetectedSsh, Boolean, options);
  }

  async detectSsh(options: Abortable): Promise<void> {
    const listeners = await this.#host.findSshListeners();
    const known = new Map(this.history.get().ssh.map((port) => [formatPortClaim(port), port]));
    const hasNew = listeners.some((listener) => !known.has(formatPortClaim(listener)));
    const published = hasNew
      ? [...this.#host.listProxyPorts(), ...(await this.#host.listContainerPorts(options))]
      : [];
    const ssh = listeners.map(
      (listener) =>
        known.get(formatPortClaim(listener)) ?? {
          ...listener,
          wasPublished: conflictsWithAny(listener, published),
        },
    );
    // A server that has disappeared may only be restarting.
    if (ssh.length > 0) this.#update({ ssh });
    this.#hasDetectedSsh.set(true);
  }

  /** The conflicts with SSH, or with a process from which the namespace must not inherit the port. */
  async selectForeign(
    conflicts: readonly PortConflict[],
    options: Abortable,
  ): Promise<readonly PortConflict[]> {
    const { facts } = this;
    const guarded = conflicts.filter(
      (port) => isSshPort(facts.history, port) || !mayInherit(facts, port.namespace, port),
    );
    if (guarded.length === 0) return [];
    // In this order, a container that stops in between is not mistaken for another process.
    const own = await this.#host.listContainerPorts(options);
    const listeners = await this.#host.listListeners();
    return guarded.filter(
      (port) => conflictsWithAny(port, listeners) && !conflictsWithAny(port, own),
    );
  }

  /** Keeps these ports closed until an admin assigns them. */
  recordForeign(conflicts: readonly PortConflict[]): void {
    const added = conflicts.filter((port) => !mayInherit(this.facts, port.namespace, port));
    const all = [...this.history.get().foreign, ...added];
    const distinct = new Map(all.map((port) => [formatPortClaim(port), port]));
    this.#update({ foreign: [...distinct.values()] });
  }

  /** Returns the withheld ports of a request, and forgets the earlier holders of its other ports. */
  claim(namespace: string, requested: PortClaim): readonly HostPort[] {
    const withheld = listWithheldPorts(this.facts, namespace, requested);
    const isHandedOver = (port: HostPort) =>
      portsConflict(port, requested) && !conflictsWithAny(port, withheld);
    const { foreign } = this.history.get();
    if (foreign.some(isHandedOver))
      this.#update({ foreign: foreign.filter((port) => !isHandedOver(port)) });
    return withheld;
  }

  #update(change: Partial<PortHistory>): void {
    const next = { ...this.history.get(), ...change };
    if (!sameValue(next, this.history.get())) this.history.set(next);
  }
}
