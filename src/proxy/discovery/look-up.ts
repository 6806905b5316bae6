// Resolves cluster DNS names, including their Compose and Swarm forms, for a given client.

import { splitServiceKey, taskId } from "../../lib/index.ts";
import { ipv4ToNumber, isInRange } from "../../model/state/index.ts";
import { best, type Directory, type Party } from "./directory.ts";
import { type NamedService, type NamedTask, ranks } from "./name-table.ts";
import { plainName } from "./named-services.ts";
import { commonNetworks } from "./reach.ts";
import { askerZone, type Resolution, serviceZone } from "./resolution.ts";

/** Virtual IPs are stable, but the set of healthy tasks changes quickly. */
const ttlSeconds = 5;
const tasksTtlSeconds = 1;

/** The querying service. Undefined for a host process, which sees all and has no namespace. */
export type Asker = NamedService | undefined;

/** `hidden` is the service that would match if it shared a network with the client. */
export type Found = Resolution & { readonly hidden?: NamedService };

const none = { kind: "none" } as const;

/** Resolves a name as seen by `client`. */
export function lookUp(directory: Directory, asker: Asker, question: string): Found {
  const name = plainName(question);
  const signed = withoutEnd(name, askerZone);
  if (signed !== undefined) return lookUpSigned(directory, asker, signed);
  const found = new Search(directory, asker).find(name);
  if (found !== undefined) return found;
  // A forwarded query would let an internal service reach outside the cluster.
  return asker?.isInternal ? none : { kind: "outside", servers: upstreamsOf(directory, asker) };
}

/**
 * Resolves a name for a task. For a service's only replica, its short names resolve to its own
 * container, as in Compose. Programs such as Kafka bind them, and cannot bind a virtual IP.
 */
export function lookUpFrom(
  directory: Directory,
  { task, service }: Party,
  question: string,
): Found {
  const found = lookUp(directory, service, question);
  const own = task.here?.address;
  if (found.kind !== "addresses" || own === undefined || service.places.length !== 1) return found;
  const isOwnName =
    directory.named.has(plainName(question)) && found.addresses.join() === service.address;
  return isOwnName ? { ...found, addresses: [own] } : found;
}

/** Resolves `NAME.TASK`. After NXDOMAIN, the client retries without the search domain. */
function lookUpSigned(directory: Directory, asker: Asker, signed: string): Found {
  const [name, task] = splitLast(signed, ".");
  // Only a client without its own address may identify itself this way.
  const service = asker ?? directory.tasks.get(taskId(task))?.service;
  if (service === undefined) return { kind: "failure" };
  return new Search(directory, service).find(name) ?? none;
}

/** One lookup. Each step returns undefined if it does not recognize the name. */
class Search {
  readonly #directory: Directory;
  readonly #asker: Asker;
  readonly #namespace: string | undefined;
  #hidden: NamedService | undefined;
  /** The namespaces that the current pass searches for an unqualified name. */
  #unqualified: "own" | "all" = "own";

  constructor(directory: Directory, asker: Asker) {
    this.#directory = directory;
    this.#asker = asker;
    this.#namespace = asker && splitServiceKey(asker.key).namespace;
  }

  find(asked: string): Found | undefined {
    const link = ownValue(this.#asker?.links, asked);
    const name = link ?? asked;
    const full = withoutEnd(name, serviceZone) ?? withoutEnd(name, "svc");
    // An alias of another namespace must not shadow a name such as `db.shop` or `shop-db-1`.
    const found =
      this.#reverse(name) ?? this.#pass(name, full, "own") ?? this.#pass(name, full, "all");
    if (found !== undefined) return found;
    const hidden = this.#hidden;
    // No public name ends in a number.
    const isOurs = full !== undefined || link !== undefined || /\.\d+$/.test(name);
    // `shop.dev` may also be a public name, which an unrelated namespace must not shadow.
    if (hidden !== undefined && (isOurs || this.#isBeside(hidden))) return { ...none, hidden };
    return isOurs ? none : undefined;
  }

  #pass(name: string, full: string | undefined, unqualified: "own" | "all"): Found | undefined {
    this.#unqualified = unqualified;
    return (
      this.#short(name, undefined) ??
      this.#host(name) ??
      this.#short(...splitLast(full ?? name, ".")) ??
      this.#onNetwork(...splitLast(name, "."))
    );
  }

  #answersUnqualified(service: NamedService): boolean {
    return this.#unqualified === "all" || this.#isBeside(service);
  }

  /** Resolves a short name. A service name wins over derived names such as `web.1`. */
  #short(name: string, namespace: string | undefined): Found | undefined {
    const services = this.#services(name, namespace);
    if (services.some((each) => this.#isBeside(each))) return addressesOf(services);
    return (
      this.#external(name, namespace) ??
      addressesOf(services) ??
      this.#place(splitLast(name, "."), namespace) ??
      this.#place(splitLast(name, "-"), namespace) ??
      this.#tasks(name, namespace) ??
      (namespace === undefined ? this.#composeContainer(name) : undefined)
    );
  }

  /** Finds visible services, preferring the client's namespace, then names over aliases. */
  #services(name: string, namespace: string | undefined): readonly NamedService[] {
    const asker = this.#asker;
    if (asker === undefined && namespace === undefined) return [];
    const isOwnName = ({ key }: NamedService) => splitServiceKey(key).name.toLowerCase() === name;
    const visible = (this.#directory.named.get(name) ?? []).filter((service) => {
      if (namespace !== undefined && splitServiceKey(service.key).namespace !== namespace)
        return false;
      if (namespace === undefined && !this.#answersUnqualified(service)) return false;
      const networks = commonNetworks(asker ?? service, service);
      if (networks.length === 0 && (namespace !== undefined || this.#isBeside(service))) {
        this.#hidden ??= service;
      }
      return networks.some(({ aliases }) => isOwnName(service) || aliases.includes(name));
    });
    return preferring(
      preferring(visible, (each) => this.#isBeside(each)),
      isOwnName,
    );
  }

  #isBeside({ key }: NamedService): boolean {
    return splitServiceKey(key).namespace === this.#namespace;
  }

  #external(name: string, namespace = this.#namespace): Found | undefined {
    const asker = this.#asker;
    if (namespace === undefined || (asker !== undefined && namespace !== this.#namespace))
      return undefined;
    const target =
      ownValue(asker?.externals, name) ?? this.#directory.externals.get(`${namespace}/${name}`);
    if (target === undefined) return undefined;
    if (!Number.isNaN(ipv4ToNumber(target))) return addressesOf([{ address: target }]);
    return {
      kind: "alias",
      name: target,
      ttlSeconds,
      servers: upstreamsOf(this.#directory, asker),
    };
  }

  #place(
    [name, place]: readonly [string, string],
    namespace: string | undefined,
  ): Found | undefined {
    const isSlot = /^\d+$/.test(place);
    const before = this.#hidden;
    const services = this.#services(name, namespace);
    const named = ({ places }: NamedService) => places.filter((each) => each.name === place);
    // `db.example` is not a slot of a hidden `db`.
    if (!isSlot && this.#hidden !== undefined && named(this.#hidden).length === 0)
      this.#hidden = before;
    return addressesOf(services.flatMap(named));
  }

  #tasks(name: string, namespace: string | undefined): Found | undefined {
    if (!name.startsWith("tasks.")) return undefined;
    const service = name.slice("tasks.".length);
    const named = this.#services(service, namespace);
    const services =
      named.length > 0 || namespace !== undefined ? named : this.#swarmServices(service);
    if (services.length === 0) return undefined;
    const isUp = ({ rank = ranks.suspect }: NamedTask) =>
      rank < ranks.starting && !(rank & ranks.suspect);
    const serving = services.flatMap(({ tasks }) => best(tasks.filter(isUp)));
    const addresses = [...new Set(serving.map(({ address }) => address))];
    return { kind: "addresses", addresses, ttlSeconds: tasksTtlSeconds };
  }

  /** Resolves Compose container names (`shop-web-1`, `shop_web_1`) and Swarm's `shop_web`. */
  #composeContainer(name: string): Found | undefined {
    for (const { 0: separator, index } of name.matchAll(/[-_]/g)) {
      const [namespace, rest] = [name.slice(0, index), name.slice(index + 1)];
      const found =
        (separator === "_" ? addressesOf(this.#services(rest, namespace)) : undefined) ??
        this.#place(splitLast(rest, separator), namespace);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /** Resolves `web.shop_default`, as the engine's resolver does. */
  #onNetwork(name: string, network: string): Found | undefined {
    const isOn = ({ networks }: NamedService) =>
      networks.some((each) => each.name.toLowerCase() === network);
    if (this.#asker === undefined || !isOn(this.#asker)) return undefined;
    return addressesOf(this.#services(name, undefined).filter(isOn));
  }

  /** Resolves a task's host name, which clustered applications advertise to their peers. */
  #host(name: string): Found | undefined {
    const parties = this.#directory.hosts.get(name) ?? this.#swarmTask(name);
    const seen = parties.filter(
      ({ service }) => this.#sees(service) && this.#answersUnqualified(service),
    );
    const near = preferring(seen, ({ service }) => this.#isBeside(service));
    // A task and its successor share an address.
    return addressesOf([...new Map(near.map(({ task }) => [task.address, task])).values()]);
  }

  /** Finds the task for `shop_web.1.ID`, the value of `{{.Task.Name}}`. */
  #swarmTask(name: string): readonly Party[] {
    const party = this.#directory.tasks.get(taskId(splitLast(name, ".")[1]));
    const service = party?.service.key.replace("/", "_").toLowerCase();
    return party && name.startsWith(`${service}.`) ? [party] : [];
  }

  /** Finds the services for a Swarm name such as `shop_web`. */
  #swarmServices(name: string): readonly NamedService[] {
    return [...name.matchAll(/_/g)].flatMap(({ index }) =>
      this.#services(name.slice(index + 1), name.slice(0, index)),
    );
  }

  #reverse(name: string): Found | undefined {
    const address = withoutEnd(name, "in-addr.arpa")?.split(".").reverse().join(".");
    if (address === undefined || !isInRange(this.#directory.range, address)) return undefined;
    const entry = this.#directory.entries.get(address);
    if (entry === undefined || entry.service.isRemoved || !this.#sees(entry.service)) return none;
    const { namespace, name: service } = splitServiceKey(entry.service.key);
    const labels = [service.toLowerCase(), entry.place ?? [], namespace, serviceZone];
    return { kind: "pointer", name: labels.flat().join("."), ttlSeconds };
  }

  #sees(service: NamedService): boolean {
    return commonNetworks(this.#asker ?? service, service).length > 0;
  }
}

function upstreamsOf({ table }: Directory, asker: Asker): readonly string[] | undefined {
  return asker?.dnsServers ?? table.dnsServers;
}

function addressesOf(found: readonly { readonly address: string }[]): Found | undefined {
  if (found.length === 0) return undefined;
  return { kind: "addresses", addresses: found.map(({ address }) => address), ttlSeconds };
}

function preferring<T>(all: readonly T[], isPreferred: (each: T) => boolean): readonly T[] {
  const preferred = all.filter(isPreferred);
  return preferred.length > 0 ? preferred : all;
}

function ownValue(names: Readonly<Record<string, string>> | undefined, name: string) {
  return names !== undefined && Object.hasOwn(names, name) ? names[name] : undefined;
}

function withoutEnd(name: string, zone: string): string | undefined {
  return name.endsWith(`.${zone}`) ? name.slice(0, -zone.length - 1) : undefined;
}

/** Splits at the last separator. If there is none, the first part is empty. */
function splitLast(name: string, separator: string): readonly [string, string] {
  const at = name.lastIndexOf(separator);
  return [name.slice(0, Math.max(at, 0)), name.slice(at + 1)];
}
