import { messageOf } from "../../../lib/index.ts";
import { isInRange, rangeOf } from "../../../model/state/index.ts";
import type { Directory } from "../directory.ts";
import { bridgesOf, clashWith, type MachineRoute, subnetsOf } from "../machine-routes.ts";
import type { NamesStatus, NameWay } from "../names-status.ts";
import { keepsApart, planDoors, planWiring } from "../plan-wiring.ts";
import type { Door } from "../wiring.ts";
import { EmbeddedResolver } from "./dns/embedded-resolver.ts";
import { type DoorKeeper, Doors, type Opened } from "./doors.ts";
import { knock, machineRoutes, routeRange, unrouteRange } from "./local-range.ts";
import { type Choice, chooseWay, removeOtherWays } from "./netfilter/choose-way.ts";
import type { RefusedPackets } from "./netfilter/firewall.ts";
import { permitInput } from "./netfilter/input-permit.ts";
import { isSeatTaken, type Seat, takeSeat } from "./seat.ts";

const problemsMax = 5;

type PlumbingOptions = {
  readonly range: string;
  /** The best way that may be tried. */
  readonly way: NameWay;
  readonly seat: Parameters<typeof takeSeat>[1];
  readonly keeper: DoorKeeper;
};

export type Surroundings = {
  /** TCP ports on which the proxy listens at every address anyway, and hands over what is a call. */
  readonly ownPorts: ReadonlySet<number>;
  /** Containers are not on the engine's default bridge. */
  readonly hasChosenNetwork?: boolean | undefined;
};

/**
 * What brings calls to this proxy: the route, the rules of a firewall, and listeners. It is asked
 * one thing at a time.
 */
export class Plumbing {
  readonly #options: PlumbingOptions;
  readonly #seat: Seat;
  readonly #choice: Choice;
  readonly #doors: Doors;
  readonly #embedded: EmbeddedResolver;
  #bridges: readonly MachineRoute[] = [];
  #problems: readonly string[] = [];
  #refusesAny = false;

  /** Rejects, with a part of a sentence, where there is no way at all. */
  static async open(options: PlumbingOptions): Promise<Plumbing> {
    const { range, way } = options;
    const clash = clashWith(machineRoutes(), rangeOf(range));
    if (clash !== undefined) {
      throw new Error(
        `the cluster's range ${range} overlaps ${clash}; a new cluster can be given another with --address-range`,
      );
    }
    await routeRange(range);
    const seat = await takeSeat(range, options.seat);
    const plumbing = new Plumbing(options, seat, await chooseWay(way, seat.resolver));
    await Promise.all([
      removeOtherWays(plumbing.#choice.way, seat.resolver),
      plumbing.#sweepOthers(),
    ]);
    await plumbing.permit();
    return plumbing;
  }

  private constructor(options: PlumbingOptions, seat: Seat, choice: Choice) {
    this.#options = options;
    this.#seat = seat;
    this.#choice = choice;
    this.#embedded = new EmbeddedResolver(choice.way, seat.resolver);
    this.#doors = new Doors(options.keeper, { areMoved: choice.firewall !== undefined });
  }

  get resolver(): string {
    return this.#seat.resolver;
  }

  get hasShortcuts(): boolean {
    return this.#choice.firewall?.hasShortcuts === true;
  }

  get hasFirewall(): boolean {
    return this.#choice.firewall !== undefined;
  }

  get status(): NamesStatus {
    const { firewall, ...way } = this.#choice;
    const problems = [...(firewall?.problems ?? []), ...this.#problems, ...this.#embedded.problems];
    return { ...way, resolver: this.resolver, problems: problems.slice(0, problemsMax) };
  }

  /** The usual one also while an engine that starts has not made it yet. */
  get #devices(): readonly string[] {
    return [...new Set(["docker0", ...this.#bridges.map(({ device }) => device)])];
  }

  /** To be repeated: the machine's own firewall may be switched on, or loaded anew, at any time. */
  async permit(bridges = this.#devices): Promise<void> {
    if (this.hasFirewall) await permitInput(this.#options.range, bridges).catch(() => undefined);
  }

  /** Whether it may be that of a container. */
  isOnBridge(address: string): boolean {
    return this.#bridges.some((bridge) => isInRange(bridge, address));
  }

  isFor({ range, way }: Pick<PlumbingOptions, "range" | "way">): boolean {
    return range === this.#options.range && way === this.#options.way;
  }

  /** Whether a better way than the one in use has come to be. */
  async isOutdone(): Promise<boolean> {
    const { way } = this.#choice;
    if (way === this.#options.way) return false;
    const now = await chooseWay(this.#options.way, this.resolver);
    return now.way !== way && now.firewall !== undefined;
  }

  /** Rejects when not even the resolver can be had. */
  async apply(directory: Directory, { ownPorts, hasChosenNetwork }: Surroundings): Promise<void> {
    const { firewall } = this.#choice;
    const { resolver } = this;
    const isNeeded = ({ protocol, port }: Door) =>
      firewall !== undefined || protocol === "udp" || !ownPorts.has(port);
    const opened = await this.#doors.open(planDoors(directory, resolver).filter(isNeeded));
    const fatal = opened.failures.find(({ door }) => door.address === resolver);
    if (fatal !== undefined)
      throw new Error(`the resolver cannot listen on port 53: ${fatal.reason}`);
    const before = this.#devices.join();
    const containers = [...directory.containers.keys()];
    this.#bridges = bridgesOf(machineRoutes(), containers);
    const subnets = subnetsOf(this.#bridges, containers, { hasChosenNetwork });
    const bridges = this.#devices;
    if (bridges.join() !== before) await this.permit();
    const wiring = planWiring(directory, { resolver, bridges, subnets, doors: opened.doors });
    this.#refusesAny = wiring.circles.some(
      ({ addresses }) => addresses.length < directory.entries.size,
    );
    this.#problems = problemsOf(opened, directory);
    try {
      await firewall?.apply(wiring);
      opened.closeOthers();
    } catch (error) {
      this.#problems = [
        `The rules for calls between services are not up to date: ${messageOf(error)}.`,
      ];
    }
    // Last: the machine's rules, and requests that were held for a new container, are waited for.
    this.#embedded.follow(directory);
  }

  /** Whether all is as the last table wanted it. If not, the next one makes it anew. */
  async isInPlace(): Promise<boolean> {
    const { range } = this.#options;
    const { firewall } = this.#choice;
    void this.#embedded.work();
    if ((await knock(range, this.resolver)) && (await firewall?.isWhole()) !== false) {
      return this.#problems.length === 0;
    }
    firewall?.forget();
    await routeRange(range);
    return false;
  }

  async takeRefused(): Promise<readonly RefusedPackets[]> {
    return (this.#refusesAny && (await this.#choice.firewall?.takeRefused())) || [];
  }

  /** Lets go of the ports. The rules stay for the next proxy, and calls within the machine go on. */
  close(): void {
    this.#embedded[Symbol.dispose]();
    this.#doors[Symbol.dispose]();
    this.#seat[Symbol.dispose]();
  }

  /** Leaves the machine as it was, unless containers that run on would then reach more than they may. */
  async dismantle(directory: Directory): Promise<void> {
    const { firewall } = this.#choice;
    // Without a firewall the route may be an administrator's.
    if (firewall === undefined || keepsApart(directory)) return;
    await firewall.remove(this.resolver);
    const { range } = this.#options;
    const others = await this.#sweepOthers();
    if (others.some((other) => isInRange(rangeOf(range), other))) return;
    await Promise.all([this.permit([]), unrouteRange(range)]);
  }

  /**
   * Removes the rules of proxies that are gone: they would take new containers for old ones.
   * Resolves with the resolvers of those that run.
   */
  async #sweepOthers(): Promise<readonly string[]> {
    const { firewall } = this.#choice;
    const running: string[] = [];
    for (const other of (await firewall?.resolvers().catch(() => [])) ?? []) {
      if (other === this.resolver) continue;
      if (await isSeatTaken(other)) running.push(other);
      else await firewall?.remove(other).catch(() => undefined);
    }
    return running;
  }
}

function problemsOf({ failures }: Opened, { entries }: Directory): readonly string[] {
  const sentences = failures.map(
    ({ door: { address, port, protocol }, reason }) =>
      `Port ${port}/${protocol} of ${entries.get(address)?.service.key} cannot be called from this machine: ${reason}.`,
  );
  return [...new Set(sentences)];
}
