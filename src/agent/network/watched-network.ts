// Tracks one task's listening ports, and whether it has opened those of its predecessor.

import { type Clock, elapsedMs } from "../../lib/index.ts";
import { sameValue, type TaskNetwork } from "../../model/state/index.ts";
import type { PortExpectation } from "../expected-ports.ts";
import { type ContainerHealth, startingHealth } from "../health/health.ts";
import type { SocketOwner, SocketScanner } from "../health/sockets.ts";
import type { Container } from "../runtime/index.ts";
import { isSandbox } from "../runtime/sandbox.ts";
import {
  describeNetwork,
  findTaskSocketOwner,
  isDeclaredPort,
  listDeclaredPorts,
  type NetworkHolder,
  selectOpenPorts,
  type TaskPort,
} from "./task-network.ts";

/**
 * A read counts as recent for this long, about its own duration on a host with large socket tables.
 */
const freshMs = 20;
const minScanIntervalMs = 100;
export const maxScanIntervalMs = 3_000;
/** The limit while a frontend leads to a closed port. Other nodes refuse it until it is reported. */
const closedTargetIntervalMs = 1_000;
/**
 * After this many changes, an undeclared port is reported only if two consecutive reads find it.
 */
const debounceAfterChanges = 8;
/**
 * How long to wait for the predecessor's ports. The shorter timeout applies once other ports are
 * open.
 */
const expectedPortsTimeoutMs = 60_000;
const changedPortsTimeoutMs = 10_000;

/** Scans can overlap, so they are numbered in start order. */
export type NumberedScan = { readonly number: number; readonly sockets: SocketScanner | undefined };

/** The network state of one container run. */
export class WatchedNetwork {
  /** Undefined until the first read. */
  network: TaskNetwork | undefined;
  /** Undefined if no port was ever expected. */
  health: ContainerHealth | undefined;
  /** Monotonic, ms. */
  readAtMs = 0;
  checkedAtMs = 0;
  readonly #holder: NetworkHolder;
  readonly #expected: PortExpectation;
  readonly #clock: Clock;
  #startedAtMs: number;
  #containers: readonly Container[] = [];
  #owner: SocketOwner | undefined;
  #fingerprint: string | undefined;
  #found: ReadonlySet<string> = new Set();
  #wasReadable = false;
  #targetPorts: readonly number[] = [];
  #changes = 0;
  #deadlineMs: number;
  #lastScan = 0;

  constructor(holder: NetworkHolder, expected: PortExpectation, clock: Clock) {
    this.#holder = holder;
    this.#expected = expected;
    this.#clock = clock;
    this.#startedAtMs = clock.monotonic() - Math.max(0, clock.now() - holder.state.startedAtMs);
    this.#deadlineMs = this.#startedAtMs + expectedPortsTimeoutMs;
  }

  get containerId(): string {
    return this.#holder.id;
  }

  /** Undefined if there is nothing to scan. */
  get owner(): SocketOwner | undefined {
    return this.#owner;
  }

  /**
   * The scan interval. It grows with age: programs open their ports early, and most open at least
   * one.
   */
  get intervalMs(): number {
    const { tcp = [], udp = [] } = this.network ?? {};
    const hasClosedTarget = this.#targetPorts.some((port) => !tcp.includes(port));
    const isExpected =
      hasClosedTarget || tcp.length + udp.length === 0 || this.health?.health === "starting";
    const ageMs = this.#clock.monotonic() - this.#startedAtMs;
    return Math.min(
      hasClosedTarget ? closedTargetIntervalMs : maxScanIntervalMs,
      Math.max(minScanIntervalMs, Math.round(ageMs / (isExpected ? 30 : 5))),
    );
  }

  /** Due after half the interval, so that scans are batched. */
  get isDue(): boolean {
    return this.#clock.monotonic() - this.checkedAtMs >= this.intervalMs / 2;
  }

  /** The time since the last read, as a fraction of the container's age. */
  get staleness(): number {
    const now = this.#clock.monotonic();
    return (now - this.readAtMs) / (now - this.#startedAtMs + 1);
  }

  hasRecentlyListened(tcpPorts: readonly number[]): boolean {
    const isFresh = this.#clock.monotonic() - this.readAtMs < freshMs;
    return isFresh && tcpPorts.every((port) => this.network?.tcp.includes(port));
  }

  belongsTo({ id, state, network }: NetworkHolder): boolean {
    const current = this.#holder;
    const isSameStart = id === current.id && state.startedAtMs === current.state.startedAtMs;
    return isSameStart && network.address === current.network.address;
  }

  /**
   * Stores the task's current containers. Returns true if they changed enough to require a read.
   */
  update(containers: readonly Container[]): boolean {
    const summarize = (all: readonly Container[]) =>
      all.map(({ pid, imageHealth }) => `${pid} ${imageHealth?.status}`).join();
    const hasChanged = summarize(containers) !== summarize(this.#containers);
    // A sandbox outlives its containers, each of which opens its ports early in its own life.
    if (hasChanged && isSandbox(this.#holder)) {
      const starts = containers.map(({ state }) =>
        state.kind === "running" ? state.startedAtMs : 0,
      );
      this.#startedAtMs =
        this.#clock.monotonic() - elapsedMs(Math.max(...starts), this.#clock.now());
    }
    this.#containers = containers;
    this.#owner = this.#expected.isInit ? undefined : findTaskSocketOwner(this.#holder, containers);
    return hasChanged;
  }

  async mayHaveChanged({ sockets }: NumberedScan): Promise<boolean> {
    this.checkedAtMs = this.#clock.monotonic();
    if (this.health?.health === "starting" && this.checkedAtMs >= this.#deadlineMs) return true;
    return (
      this.#owner !== undefined && (await sockets?.fingerprint(this.#owner)) !== this.#fingerprint
    );
  }

  /**
   * Reads the ports and returns whether anything changed. Ignores a scan older than the last one
   * applied.
   */
  async read(scan: NumberedScan): Promise<boolean> {
    const owner = this.#owner;
    // Read the fingerprint first, so that a change in between triggers another read.
    const fingerprint = owner && (await scan.sockets?.fingerprint(owner));
    const listeners = owner && (await scan.sockets?.listeners(owner));
    if (scan.number < this.#lastScan) return false;
    const before = [this.network, this.health];
    this.#lastScan = scan.number;
    this.#fingerprint = fingerprint;
    this.#targetPorts = this.#expected.listTargetPorts?.() ?? [];
    this.readAtMs = this.#clock.monotonic();
    this.checkedAtMs = this.readAtMs;
    if (listeners !== undefined) this.#applyPorts(selectOpenPorts(this.#holder, listeners));
    else this.#useDeclaredPorts();
    if (listeners !== undefined || this.health !== undefined) this.#updateHealth();
    return !sameValue(before, [this.network, this.health]);
  }

  #applyPorts(found: readonly TaskPort[]): void {
    const keyOf = ({ protocol, target }: TaskPort) => `${target}/${protocol}`;
    const isStable = (port: TaskPort) =>
      this.#found.has(keyOf(port)) ||
      isDeclaredPort(this.#holder, port) ||
      this.#targetPorts.includes(port.target);
    const ports = this.#changes < debounceAfterChanges ? found : found.filter(isStable);
    if (ports.length < found.length) this.#fingerprint = undefined;
    this.#found = new Set(found.map(keyOf));
    this.#wasReadable = true;
    const network = describeNetwork(this.#holder, ports);
    if (sameValue(network, this.network)) return;
    this.network = network;
    this.#changes += 1;
  }

  /**
   * Falls back to the declared ports, unless the task is probably exiting: its ports were seen
   * before, or its network was readable. A process on the host can also hide its sockets later.
   */
  #useDeclaredPorts(): void {
    const hasOwnNetwork = this.#holder.network.address !== undefined;
    if (this.#found.size > 0 || (this.#wasReadable && hasOwnNetwork)) return;
    const ports = this.#expected.isInit ? [] : listDeclaredPorts(this.#holder);
    this.network = describeNetwork(this.#holder, ports);
  }

  #updateHealth(): void {
    const { ports } = this.#expected;
    if (ports.length === 0 || this.health?.health === "none") return;
    const tcp = this.network?.tcp ?? [];
    const now = this.#clock.monotonic();
    if (tcp.length > 0) this.#deadlineMs = Math.min(this.#deadlineMs, now + changedPortsTimeoutMs);
    if (now < this.#deadlineMs && !ports.some((port) => tcp.includes(port))) {
      const message = `It does not listen yet on port ${ports.join(" or ")}, as the task before it does.`;
      this.health = { ...startingHealth, reason: "awaiting_ports", message, details: { ports } };
      return;
    }
    const since = this.health !== undefined && { healthySinceMs: this.#clock.now() };
    this.health = { ...startingHealth, health: "none", ...since };
  }
}
