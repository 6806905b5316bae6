// Tracks one task's listening ports, and whether it has opened those of its predecessor.

import type { Clock } from "../../lib/index.ts";
import { sameValue, type TaskNetwork } from "../../model/state/index.ts";
import type { Expectation } from "../expectation.ts";
import { type ContainerHealth, startingHealth } from "../health/health.ts";
import type { SocketLook, SocketOwner } from "../health/sockets.ts";
import type { Container } from "../runtime/index.ts";
import {
  declaredPorts,
  describeNetwork,
  type Holder,
  isDeclared,
  type OpenPort,
  openPorts,
  ownerOf,
} from "./task-network.ts";

/**
 * A read counts as recent for this long, about its own duration on a host with large socket tables.
 */
const freshMs = 20;
const minPauseMs = 100;
export const maxPauseMs = 3_000;
/**
 * After this many changes, an undeclared port is reported only if two consecutive reads find it.
 */
const promptChanges = 8;
/**
 * How long to wait for the predecessor's ports. The shorter timeout applies once other ports are
 * open.
 */
const patienceMs = 60_000;
const movedPatienceMs = 10_000;

/** Scans can overlap, so they are numbered in start order. */
export type NumberedLook = { readonly number: number; readonly sockets: SocketLook | undefined };

/** The network state of one container run. */
export class WatchedNetwork {
  /** Undefined until the first read. */
  network: TaskNetwork | undefined;
  /** Undefined if no port was ever expected. */
  health: ContainerHealth | undefined;
  /** Monotonic, ms. */
  readAtMs = 0;
  checkedAtMs = 0;
  readonly #holder: Holder;
  readonly #expected: Expectation;
  readonly #clock: Clock;
  readonly #startedAtMs: number;
  #containers: readonly Container[] = [];
  #owner: SocketOwner | undefined;
  #sign: string | undefined;
  #found: ReadonlySet<string> = new Set();
  #changes = 0;
  #giveUpAtMs: number;
  #lastLook = 0;

  constructor(holder: Holder, expected: Expectation, clock: Clock) {
    this.#holder = holder;
    this.#expected = expected;
    this.#clock = clock;
    this.#startedAtMs = clock.monotonic() - Math.max(0, clock.now() - holder.state.startedAtMs);
    this.#giveUpAtMs = this.#startedAtMs + patienceMs;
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
  get pauseMs(): number {
    const { tcp = [], udp = [] } = this.network ?? {};
    const isExpected = tcp.length + udp.length === 0 || this.health?.health === "starting";
    const ageMs = this.#clock.monotonic() - this.#startedAtMs;
    return Math.min(maxPauseMs, Math.max(minPauseMs, Math.round(ageMs / (isExpected ? 30 : 5))));
  }

  /** Due after half the interval, so that scans are batched. */
  get isDue(): boolean {
    return this.#clock.monotonic() - this.checkedAtMs >= this.pauseMs / 2;
  }

  /** The time since the last read, as a fraction of the container's age. */
  get staleness(): number {
    const now = this.#clock.monotonic();
    return (now - this.readAtMs) / (now - this.#startedAtMs + 1);
  }

  hasJustShown(tcpPorts: readonly number[]): boolean {
    const isFresh = this.#clock.monotonic() - this.readAtMs < freshMs;
    return isFresh && tcpPorts.every((port) => this.network?.tcp.includes(port));
  }

  isOf({ id, state, network }: Holder): boolean {
    const own = this.#holder;
    const isSameStart = id === own.id && state.startedAtMs === own.state.startedAtMs;
    return isSameStart && network.address === own.network.address;
  }

  /**
   * Stores the task's current containers. Returns true if they changed enough to require a read.
   */
  update(containers: readonly Container[]): boolean {
    const marks = (all: readonly Container[]) =>
      all.map(({ pid, imageHealth }) => `${pid} ${imageHealth?.status}`).join();
    const isOther = marks(containers) !== marks(this.#containers);
    this.#containers = containers;
    this.#owner = this.#expected.isInit ? undefined : ownerOf(this.#holder, containers);
    return isOther;
  }

  async mayHaveChanged({ sockets }: NumberedLook): Promise<boolean> {
    this.checkedAtMs = this.#clock.monotonic();
    if (this.health?.health === "starting" && this.checkedAtMs >= this.#giveUpAtMs) return true;
    return this.#owner !== undefined && (await sockets?.sign(this.#owner)) !== this.#sign;
  }

  /**
   * Reads the ports and returns whether anything changed. Ignores a scan older than the last one
   * applied.
   */
  async read(look: NumberedLook): Promise<boolean> {
    const owner = this.#owner;
    // Read the fingerprint first, so that a change in between triggers another read.
    const sign = owner && (await look.sockets?.sign(owner));
    const listeners = owner && (await look.sockets?.listeners(owner));
    if (look.number < this.#lastLook) return false;
    const before = [this.network, this.health];
    this.#lastLook = look.number;
    this.#sign = sign;
    this.readAtMs = this.#clock.monotonic();
    this.checkedAtMs = this.readAtMs;
    if (listeners !== undefined) this.#take(openPorts(this.#holder, listeners));
    else this.#assume();
    if (listeners !== undefined || this.health !== undefined) this.#judge();
    return !sameValue(before, [this.network, this.health]);
  }

  #take(found: readonly OpenPort[]): void {
    const keyOf = ({ protocol, target }: OpenPort) => `${target}/${protocol}`;
    const isLasting = (port: OpenPort) =>
      this.#found.has(keyOf(port)) || isDeclared(this.#holder, port);
    const ports = this.#changes < promptChanges ? found : found.filter(isLasting);
    if (ports.length < found.length) this.#sign = undefined;
    this.#found = new Set(found.map(keyOf));
    const network = describeNetwork(this.#holder, ports);
    if (sameValue(network, this.network)) return;
    this.network = network;
    this.#changes += 1;
  }

  /**
   * Falls back to the declared ports, unless ports were seen before: then the task is probably
   * exiting.
   */
  #assume(): void {
    if (this.#found.size > 0) return;
    const ports = this.#expected.isInit ? [] : declaredPorts(this.#holder);
    this.network = describeNetwork(this.#holder, ports);
  }

  #judge(): void {
    const { ports } = this.#expected;
    if (ports.length === 0 || this.health?.health === "none") return;
    const tcp = this.network?.tcp ?? [];
    const now = this.#clock.monotonic();
    if (tcp.length > 0) this.#giveUpAtMs = Math.min(this.#giveUpAtMs, now + movedPatienceMs);
    if (now < this.#giveUpAtMs && !ports.some((port) => tcp.includes(port))) {
      const message = `It does not listen yet on port ${ports.join(" or ")}, as the task before it does.`;
      this.health = { ...startingHealth, reason: "awaiting_ports", message, details: { ports } };
      return;
    }
    const since = this.health !== undefined && { healthySinceMs: this.#clock.now() };
    this.health = { ...startingHealth, health: "none", ...since };
  }
}
