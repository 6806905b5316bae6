// Sets up the local route, firewall rules and listeners that bring service connections to the
// proxy.

import { messageOf } from "../../../lib/index.ts";
import { isInRange, parseCidr } from "../../../model/state/index.ts";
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
  /** The most capable backend to try. */
  readonly way: NameWay;
  readonly seat: Parameters<typeof takeSeat>[1];
  readonly keeper: DoorKeeper;
};

export type Surroundings = {
  /**
   * TCP ports that the proxy already binds on all addresses. They hand over service connections.
   */
  readonly ownPorts: ReadonlySet<number>;
  /** Containers are not on the engine's default bridge. */
  readonly hasChosenNetwork?: boolean | undefined;
};

/** The host's network setup for one address range. Callers must serialize its operations. */
export class Plumbing {
  readonly #options: PlumbingOptions;
  readonly #seat: Seat;
  readonly #choice: Choice;
  readonly #doors: Doors;
  readonly #embedded: EmbeddedResolver;
  #bridges: readonly MachineRoute[] = [];
  #problems: readonly string[] = [];
  #refusesAny = false;

  /** Rejects if no backend works. The error message is a sentence fragment. */
  static async open(options: PlumbingOptions): Promise<Plumbing> {
    const { range, way } = options;
    const clash = clashWith(machineRoutes(), parseCidr(range));
    if (clash !== undefined) {
      throw new Error(
        `the cluster's range ${range} overlaps ${clash}; choose another with --address-range when creating a cluster`,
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

  /** Always includes `docker0`, which a starting engine may not have created yet. */
  get #devices(): readonly string[] {
    return [...new Set(["docker0", ...this.#bridges.map(({ device }) => device)])];
  }

  /** Call periodically, since the host's own firewall may be enabled or reloaded at any time. */
  async permit(bridges = this.#devices): Promise<void> {
    if (this.hasFirewall) await permitInput(this.#options.range, bridges).catch(() => undefined);
  }

  /** Whether the address could be a container's. */
  isOnBridge(address: string): boolean {
    return this.#bridges.some((bridge) => isInRange(bridge, address));
  }

  isFor({ range, way }: Pick<PlumbingOptions, "range" | "way">): boolean {
    return range === this.#options.range && way === this.#options.way;
  }

  /** Whether a better backend has become available. */
  async isOutdone(): Promise<boolean> {
    const { way } = this.#choice;
    if (way === this.#options.way) return false;
    const now = await chooseWay(this.#options.way, this.resolver);
    return now.way !== way && now.firewall !== undefined;
  }

  /** Rejects if the resolver cannot listen. */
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
        `Failed to update the firewall rules for service connections: ${messageOf(error)}.`,
      ];
    }
    // Done last, since the host's rules and requests held for a new container are more urgent.
    this.#embedded.follow(directory);
  }

  /** Whether the host still matches the last table. If not, the next `apply` rebuilds the rules. */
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

  /** Releases the ports. The rules stay for the next proxy, so local connections keep working. */
  close(): void {
    this.#embedded[Symbol.dispose]();
    this.#doors[Symbol.dispose]();
    this.#seat[Symbol.dispose]();
  }

  /** Removes the rules and route, unless running containers rely on them for isolation. */
  async dismantle(directory: Directory): Promise<void> {
    const { firewall } = this.#choice;
    // Without a firewall, the route may have been added by an administrator.
    if (firewall === undefined || keepsApart(directory)) return;
    await firewall.remove(this.resolver);
    const { range } = this.#options;
    const others = await this.#sweepOthers();
    if (others.some((other) => isInRange(parseCidr(range), other))) return;
    await Promise.all([this.permit([]), unrouteRange(range)]);
  }

  /**
   * Removes the rules of dead proxies, which would mistake new containers for old ones. Resolves
   * with the resolver addresses of the live proxies.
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
      `Port ${port}/${protocol} of ${entries.get(address)?.service.key} is unreachable from this node: ${reason}.`,
  );
  return [...new Set(sentences)];
}
