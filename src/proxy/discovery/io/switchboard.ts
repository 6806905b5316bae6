// Runs service discovery in the proxy process: reconciles the host's network with the discovery
// table.

import type { Socket } from "node:net";
import {
  backoffMs,
  Cell,
  type Logger,
  messageOf,
  randomBelow,
  whenCell,
} from "../../../lib/index.ts";
import { hasInheritedSockets } from "../../../lib/io/listening.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { type PortProblem, reservedAddresses } from "../../../model/state/index.ts";
import { Directory } from "../directory.ts";
import type { NameTable } from "../name-table.ts";
import type { NamesStatus, NameWay, Refusal } from "../names-status.ts";
import { withoutTasks } from "../plan-wiring.ts";
import { barrierBetween } from "../reach.ts";
import { RefusalCounts } from "../refusal-counts.ts";
import { Calls, type CallsOptions } from "./calls.ts";
import type { Admit } from "./carrier.ts";
import { hasEnded } from "./dns/known-names.ts";
import { asSet, explainNoRoute, removeOtherWays } from "./netfilter/choose-way.ts";
import { Plumbing, type Surroundings } from "./plumbing.ts";
import { PublishedDoors } from "./published-doors.ts";
import { Reception } from "./reception.ts";
import { notedResolver } from "./seat.ts";

/** Interval between checks of the route and rules. Doubles while the checks keep failing. */
const checkBackoff = { initialMs: 1_500, maxMs: 12_000 };
/** Interval between attempts to use an unavailable backend. */
const retryMs = 15_000;
/** Grace period for open connections at shutdown. */
const lastCallsMs = 1_000;

export type SwitchboardSettings = Surroundings & {
  /** The most capable backend to try. */
  readonly way: NameWay;
  readonly seatPath: string;
  /** The bind address of published ports. Undefined means all addresses. */
  readonly host: string | undefined;
};

type SwitchboardOptions = CallsOptions & { readonly logger: Logger };

/** Owns the resolver, the listeners and the host network setup. */
export class Switchboard {
  /** Authorizes connections from other nodes. */
  readonly admit: Admit;
  readonly #options: SwitchboardOptions;
  readonly #directory = new Cell<Directory | undefined>(undefined);
  readonly #wired = new Cell<Directory | undefined>(undefined);
  readonly #refusals = new RefusalCounts();
  readonly #reception: Reception;
  readonly #published: PublishedDoors;
  #settings: SwitchboardSettings | undefined;
  #plumbing: Plumbing | undefined;
  /** The status while there is no host network setup. */
  #off: NamesStatus | undefined;
  /** Serializes changes to the host. */
  #steps: Promise<unknown> = Promise.resolve();
  #isClosed = false;
  #isChecking = false;
  #failedChecks = 0;
  #checkAtMs = 0;
  #retryAtMs = 0;

  constructor(options: SwitchboardOptions) {
    this.#options = options;
    const shared = { refusals: this.#refusals, machine: () => this.#plumbing };
    const calls = new Calls({ ...options, ...shared, directory: this.#directory });
    this.admit = calls.admit;
    this.#reception = new Reception({ ...shared, calls, wired: this.#wired });
    this.#published = new PublishedDoors(this.#reception);
  }

  /** Undefined before the first table. */
  get status(): NamesStatus | undefined {
    return this.#plumbing?.status ?? this.#off;
  }

  get problems(): readonly PortProblem[] {
    return this.#published.problems;
  }

  /** Resolves once the table is applied or `status` explains why it is not. */
  async apply(table: NameTable, settings: SwitchboardSettings): Promise<void> {
    if (settings.way !== this.#settings?.way) this.#off = undefined;
    this.#settings = settings;
    this.#goBy(withoutTasks(table, hasEnded));
    await this.#inTurn(() => this.#wire());
  }

  /**
   * Takes over a connection to one of the proxy's own ports if it was addressed to a virtual IP.
   */
  take(socket: Socket): boolean {
    if (!this.takesAtOwnPorts || !this.#reception.isCall(socket)) return false;
    this.#reception.onConnection(socket.pause(), socket.localPort ?? 0);
    return true;
  }

  get takesAtOwnPorts(): boolean {
    return this.#plumbing?.hasFirewall === false;
  }

  async takeRefusals(): Promise<readonly Refusal[]> {
    await this.#inTurn(async () => {
      const directory = this.#wired.get();
      for (const packets of (await this.#plumbing?.takeRefused()) ?? []) {
        const from = directory?.containers.get(packets.from)?.service;
        const to = directory?.entries.get(packets.to)?.service;
        const why = from && to && barrierBetween(from, to);
        if (why) this.#refusals.add({ from: from.key, to: to.key, why }, packets.count);
      }
    });
    return this.#refusals.take();
  }

  /** Must be called every second. */
  sweep(nowMs: number): void {
    this.#reception.sweep(nowMs);
    const table = this.#directory.get()?.table;
    if (table === undefined || this.#isChecking) return;
    const rest = withoutTasks(table, hasEnded);
    if (rest === table && nowMs < this.#checkAtMs) return;
    if (rest !== table) this.#goBy(rest);
    this.#isChecking = true;
    void this.#inTurn(() => (rest === table ? this.#check(nowMs) : this.#wire())).then(() => {
      this.#isChecking = false;
    });
  }

  /** Releases all ports. `ended` resolves once the connections have closed or timed out. */
  async close({
    isReplaced,
    patience,
  }: {
    readonly isReplaced: boolean;
    /** Ends the wait for connections, in place of the default grace period. */
    readonly patience?: AbortSignal | undefined;
  }): Promise<{ readonly ended: Promise<unknown> }> {
    await this.#inTurn(async () => {
      this.#isClosed = true;
      this.#published[Symbol.dispose]();
      this.#reception[Symbol.dispose]();
      this.#plumbing?.close();
      const table = this.#directory.get()?.table;
      if (isReplaced || table === undefined) return;
      await this.#plumbing?.dismantle(new Directory(withoutTasks(table, hasEnded)));
    });
    const signal = patience ?? timeoutSignal(lastCallsMs);
    const ended = whenCell(this.#reception.connections, (open) => open === 0, { signal });
    return { ended: ended.catch(() => undefined) };
  }

  #goBy(table: NameTable): void {
    this.#directory.set(new Directory(table));
    this.#reception.sweep(performance.now());
  }

  /** Queues a step. Never rejects, since the next check detects unfinished work. */
  #inTurn(step: () => Promise<void>): Promise<unknown> {
    this.#steps = this.#steps
      .then(() => (this.#isClosed ? undefined : step()))
      .catch((error: unknown) =>
        this.#options.logger.warn(
          { error: messageOf(error) },
          "failed to reconcile service discovery",
        ),
      );
    return this.#steps;
  }

  async #wire(): Promise<void> {
    const [directory, settings] = [this.#directory.get(), this.#settings];
    if (directory === undefined || settings === undefined) return;
    const { range } = directory.table;
    if (this.#plumbing?.isFor({ range, way: settings.way }) === false) this.#unplumb();
    try {
      if (this.#off === undefined) this.#plumbing ??= await this.#plumb(range, settings);
      // In a hot restart the old rules are active, so traffic arrives as soon as a socket is
      // adopted.
      if (hasInheritedSockets()) this.#wired.set(directory);
      await this.#plumbing?.apply(directory, settings);
    } catch (error) {
      this.#unplumb();
      this.#off = { way: "off", ...explainNoRoute(error, range), problems: [] };
    }
    this.#wired.set(directory);
    await this.#published.apply(directory, settings.host);
  }

  async #plumb(
    range: string,
    { way, seatPath, host }: SwitchboardSettings,
  ): Promise<Plumbing | undefined> {
    this.#retryAtMs = performance.now() + retryMs;
    if (way === "off") {
      this.#off = { way, ...asSet(way), problems: [] };
      const resolver = await notedResolver(seatPath);
      if (resolver !== undefined) await removeOtherWays(way, resolver);
      return undefined;
    }
    // Daemons on loopback run in groups, and leave the first address to the host's main daemon.
    const first = host?.startsWith("127.")
      ? 2 + randomBelow(this.#options.random, reservedAddresses - 2)
      : 1;
    return await Plumbing.open({
      range,
      way,
      seat: { path: seatPath, first },
      keeper: this.#reception,
    });
  }

  #unplumb(): void {
    this.#plumbing?.close();
    this.#plumbing = undefined;
  }

  async #check(nowMs: number): Promise<void> {
    const [directory, settings] = [this.#directory.get(), this.#settings];
    if (directory === undefined || settings === undefined) return;
    this.#checkAtMs = nowMs + backoffMs(this.#failedChecks, checkBackoff);
    if (nowMs >= this.#retryAtMs && settings.way !== "off") {
      this.#retryAtMs = nowMs + retryMs;
      if (await this.#plumbing?.isOutdone()) this.#unplumb();
      await this.#plumbing?.permit();
      this.#off = undefined;
    }
    const isInPlace = (await this.#plumbing?.isInPlace()) ?? this.#off !== undefined;
    this.#failedChecks = isInPlace ? 0 : this.#failedChecks + 1;
    await (isInPlace ? this.#published.apply(directory, settings.host) : this.#wire());
  }
}
