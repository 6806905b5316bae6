// Resolves cluster DNS names, including their Compose, Swarm and Kubernetes forms, for a given client.

import { splitServiceKey, taskId } from "../../lib/index.ts";
import { frontendKey } from "../../model/state/frontends/frontend.ts";
import { ipv4ToNumber, isInRange } from "../../model/state/index.ts";
import { apiAddress } from "../../model/state/network/address-range.ts";
import { normalizeDnsName } from "./describe-services.ts";
import { type DiscoveryService, type DiscoveryTask, ranks } from "./discovery-table.ts";
import {
  findReverseName,
  resolveDashedName,
  resolveInFrontend,
  resolveIpv4,
} from "./frontend-records.ts";
import { commonNetworks } from "./network-policy.ts";
import {
  clusterZone,
  podZone,
  type Resolution,
  serviceZone,
  tasksTtlSeconds,
  taskZone,
  ttlSeconds,
} from "./resolution.ts";
import {
  hasAddress,
  resolvedAddressOf,
  type ServiceDirectory,
  type ServiceTask,
  selectBestRanked,
} from "./service-directory.ts";

/** Frontends may be aliases of each other, even in a loop. */
const maxAliases = 8;

/** The querying service. Undefined for a host process, which sees all and has no namespace. */
export type QueryingService = DiscoveryService | undefined;

/** `hidden` is the service that would match if it shared a network with the client. */
export type LookupResult = Resolution & { readonly hidden?: DiscoveryService };

const none = { kind: "none" } as const;

/** Resolves a name as seen by `client`. `resolver` is the address that was queried. */
export function resolveDnsName(
  directory: ServiceDirectory,
  client: QueryingService,
  question: string,
  resolver?: string,
): LookupResult {
  const name = normalizeDnsName(question);
  const qualified = stripZone(name, taskZone);
  if (qualified !== undefined) return resolveTaskQualified(directory, client, qualified);
  const found = new NameLookup(directory, client, resolver).find(name);
  if (found !== undefined) return found;
  // A forwarded query would let an internal service reach outside the cluster.
  return client?.isInternal ? none : { kind: "outside", servers: upstreamsOf(directory, client) };
}

/**
 * Resolves a name for a task. For a service's only replica, its short names resolve to its own
 * container, as in Compose. Programs such as Kafka bind them, and cannot bind the service's address.
 */
export function resolveDnsNameForTask(
  directory: ServiceDirectory,
  { task, service }: ServiceTask,
  question: string,
  resolver?: string,
): LookupResult {
  const found = resolveDnsName(directory, service, question, resolver);
  const own = task.here?.hasTaskAddress ? task.address : task.here?.address;
  if (found.kind !== "addresses" || own === undefined || service.places.length !== 1) return found;
  const isOwnName =
    directory.byName.has(normalizeDnsName(question)) && hasAddress(service, found.addresses.join());
  return isOwnName ? { ...found, addresses: [own] } : found;
}

/** Resolves `NAME.TASK`. After NXDOMAIN, the client retries without the search domain. */
function resolveTaskQualified(
  directory: ServiceDirectory,
  client: QueryingService,
  qualified: string,
): LookupResult {
  const [name, task] = splitLast(qualified, ".");
  // Only a client without its own address may identify itself this way.
  const service = client ?? directory.tasks.get(taskId(task))?.service;
  if (service === undefined) return { kind: "failure" };
  return new NameLookup(directory, service).find(name) ?? none;
}

/** One lookup. Each step returns undefined if it does not recognize the name. */
class NameLookup {
  readonly #directory: ServiceDirectory;
  readonly #client: QueryingService;
  readonly #namespace: string | undefined;
  readonly #resolver: string | undefined;
  /** A pod on the host network looks like a host process. */
  readonly #mayBePod: boolean;
  #aliases = 0;
  /** The name is the target of one of the client's links. */
  #isLinked = false;
  #hidden: DiscoveryService | undefined;
  /** The namespaces that the current pass searches for an unqualified name. */
  #unqualified: "own" | "all" = "own";

  constructor(directory: ServiceDirectory, client: QueryingService, resolver?: string) {
    this.#resolver = resolver;
    this.#mayBePod = client === undefined || client.isSandboxed === true;
    this.#directory = directory;
    this.#client = client;
    this.#namespace = client && splitServiceKey(client.key).namespace;
  }

  find(queried: string): LookupResult | undefined {
    const link = ownValue(this.#client?.links, queried);
    const name = link ?? queried;
    this.#isLinked = link !== undefined;
    const full = stripZone(name, serviceZone) ?? stripZone(name, "svc");
    // An alias of another namespace must not shadow a name such as `db.shop` or `shop-db-1`.
    const found =
      this.#reverse(name) ??
      resolveDashedName(stripZone(name, podZone) ?? "") ??
      (full === undefined
        ? this.#frontend(name, this.#namespace)
        : this.#frontend(...splitLast(full, "."))) ??
      this.#pass(name, full, "own") ??
      this.#inOtherNamespaces(name, full);
    if (found !== undefined) return found;
    const hidden = this.#hidden;
    // Most of what a pod's search list produces is in the cluster's zone, and does not exist.
    const isInZone =
      full !== undefined || (this.#mayBePod && `.${name}`.endsWith(`.${clusterZone}`));
    // No public name ends in a number.
    const isClusterName = isInZone || link !== undefined || /\.\d+$/.test(name);
    // `shop.dev` may also be a public name, which an unrelated namespace must not shadow.
    if (hidden !== undefined && (isClusterName || this.#isInClientNamespace(hidden)))
      return { ...none, hidden };
    return isClusterName ? none : undefined;
  }

  /** All pods share a network, on which no alias may capture a pod's unqualified names. */
  #inOtherNamespaces(name: string, full: string | undefined): LookupResult | undefined {
    const unqualified = this.#client?.isSandboxed ? undefined : this.#pass(name, full, "all");
    return unqualified ?? this.#frontend(...splitLast(name, "."));
  }

  /** Resolves `[PREFIX.]FRONTEND`. */
  #frontend(name: string, namespace = ""): LookupResult | undefined {
    const builtIn = this.#builtIn(`${name}.${namespace}`);
    if (builtIn !== undefined) return builtIn;
    const [prefix, own] = splitLast(name, ".");
    const frontend = this.#directory.table.services.get(frontendKey(namespace, own));
    const found = frontend && resolveInFrontend(frontend, prefix);
    if (frontend === undefined || found === undefined) return undefined;
    if (this.#isVisible(frontend)) return found.kind === "alias" ? this.#follow(found) : found;
    this.#hidden ??= frontend;
    return undefined;
  }

  /** Resolves the two Services that every Kubernetes cluster has. */
  #builtIn(name: string): LookupResult | undefined {
    if (!this.#mayBePod) return undefined;
    if (name === "kubernetes.default") return resolveIpv4(apiAddress(this.#directory.table.range));
    return name === "kube-dns.kube-system" ? resolveIpv4(this.#resolver ?? "") : undefined;
  }

  #follow(alias: Extract<Resolution, { kind: "alias" }>): LookupResult {
    if (stripZone(alias.name, clusterZone) === undefined)
      return { ...alias, servers: upstreamsOf(this.#directory, this.#client) };
    this.#aliases += 1;
    return this.#aliases > maxAliases ? none : { ...alias, target: this.find(alias.name) ?? none };
  }

  #pass(
    name: string,
    full: string | undefined,
    unqualified: "own" | "all",
  ): LookupResult | undefined {
    this.#unqualified = unqualified;
    return (
      this.#short(name, undefined) ??
      this.#host(name) ??
      this.#short(...splitLast(full ?? name, ".")) ??
      this.#onNetwork(...splitLast(name, "."))
    );
  }

  #matchesUnqualified(service: DiscoveryService): boolean {
    return this.#unqualified === "all" || this.#isInClientNamespace(service);
  }

  /** Resolves a short name. A service name wins over derived names such as `web.1`. */
  #short(name: string, namespace: string | undefined): LookupResult | undefined {
    const services = this.#services(name, namespace);
    if (services.some((each) => this.#isInClientNamespace(each))) return toServiceResult(services);
    return (
      this.#external(name, namespace) ??
      toServiceResult(services) ??
      this.#slot(splitLast(name, "."), namespace) ??
      this.#slot(splitLast(name, "-"), namespace) ??
      this.#tasks(name, namespace) ??
      (namespace === undefined ? this.#composeContainer(name) : undefined)
    );
  }

  /** Finds visible services, preferring the client's namespace, then names over aliases. */
  #services(name: string, namespace: string | undefined): readonly DiscoveryService[] {
    const client = this.#client;
    if (client === undefined && namespace === undefined) return [];
    const isOwnName = ({ key }: DiscoveryService) =>
      splitServiceKey(key).name.toLowerCase() === name;
    const visible = (this.#directory.byName.get(name) ?? []).filter((service) => {
      if (namespace !== undefined && splitServiceKey(service.key).namespace !== namespace)
        return false;
      if (namespace === undefined && !this.#matchesUnqualified(service)) return false;
      const networks = commonNetworks(client ?? service, service);
      if (
        networks.length === 0 &&
        (namespace !== undefined || this.#isInClientNamespace(service))
      ) {
        this.#hidden ??= service;
      }
      if (networks.some(({ aliases }) => aliases.includes(name))) return true;
      const isLinkTarget = this.#isLinked && this.#isInClientNamespace(service);
      const isExplicit = namespace !== undefined || isLinkTarget;
      return isOwnName(service) && networks.some(({ hidesName }) => isExplicit || !hidesName);
    });
    return prefer(
      prefer(visible, (each) => this.#isInClientNamespace(each)),
      isOwnName,
    );
  }

  #isInClientNamespace({ key }: DiscoveryService): boolean {
    return splitServiceKey(key).namespace === this.#namespace;
  }

  #external(name: string, namespace = this.#namespace): LookupResult | undefined {
    const client = this.#client;
    if (namespace === undefined || (client !== undefined && namespace !== this.#namespace))
      return undefined;
    const target =
      ownValue(client?.externals, name) ?? this.#directory.findExternal(namespace, name);
    if (target === undefined) return undefined;
    if (!Number.isNaN(ipv4ToNumber(target))) return toAddressResult([{ address: target }]);
    return {
      kind: "alias",
      name: target,
      ttlSeconds,
      servers: upstreamsOf(this.#directory, client),
    };
  }

  #slot(
    [name, slot]: readonly [string, string],
    namespace: string | undefined,
  ): LookupResult | undefined {
    const isSlot = /^\d+$/.test(slot);
    const before = this.#hidden;
    const services = this.#services(name, namespace);
    const named = ({ places }: DiscoveryService) => places.filter((each) => each.name === slot);
    // `db.example` is not a slot of a hidden `db`.
    if (!isSlot && this.#hidden !== undefined && named(this.#hidden).length === 0)
      this.#hidden = before;
    return toAddressResult(services.flatMap(named));
  }

  #tasks(name: string, namespace: string | undefined): LookupResult | undefined {
    if (!name.startsWith("tasks.")) return undefined;
    const service = name.slice("tasks.".length);
    const named = this.#services(service, namespace);
    const services =
      named.length > 0 || namespace !== undefined ? named : this.#swarmServices(service);
    if (services.length === 0) return undefined;
    const addresses = services.flatMap(listServingAddresses);
    return { kind: "addresses", addresses, ttlSeconds: tasksTtlSeconds };
  }

  /** Resolves Compose container names (`shop-web-1`, `shop_web_1`) and Swarm's `shop_web`. */
  #composeContainer(name: string): LookupResult | undefined {
    for (const { 0: separator, index } of name.matchAll(/[-_]/g)) {
      const [namespace, rest] = [name.slice(0, index), name.slice(index + 1)];
      const found =
        (separator === "_" ? toServiceResult(this.#services(rest, namespace)) : undefined) ??
        this.#slot(splitLast(rest, separator), namespace);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /** Resolves `web.shop_default`, as the engine's resolver does. */
  #onNetwork(name: string, network: string): LookupResult | undefined {
    const isOn = ({ networks }: DiscoveryService) =>
      networks.some((each) => each.name.toLowerCase() === network);
    if (this.#client === undefined || !isOn(this.#client)) return undefined;
    const isNamedOn = ({ networks }: DiscoveryService) =>
      networks.some(
        (each) =>
          each.name.toLowerCase() === network && (!each.hidesName || each.aliases.includes(name)),
      );
    return toServiceResult(this.#services(name, undefined).filter(isNamedOn));
  }

  /** Resolves a task's host name, which clustered applications advertise to their peers. */
  #host(name: string): LookupResult | undefined {
    const candidates = this.#directory.findByHostname(name) ?? this.#swarmTask(name);
    const visible = candidates.filter(
      ({ service }) => this.#isVisible(service) && this.#matchesUnqualified(service),
    );
    const preferred = prefer(visible, ({ service }) => this.#isInClientNamespace(service));
    // A task and its successor share an address.
    return toAddressResult([
      ...new Map(preferred.map(({ task }) => [task.address, task])).values(),
    ]);
  }

  /** Finds the task for `shop_web.1.ID`, the value of `{{.Task.Name}}`. */
  #swarmTask(name: string): readonly ServiceTask[] {
    const serviceTask = this.#directory.tasks.get(taskId(splitLast(name, ".")[1]));
    const service = serviceTask?.service.key.replace("/", "_").toLowerCase();
    return serviceTask && name.startsWith(`${service}.`) ? [serviceTask] : [];
  }

  /** Finds the services for a Swarm name such as `shop_web`. */
  #swarmServices(name: string): readonly DiscoveryService[] {
    return [...name.matchAll(/_/g)].flatMap(({ index }) =>
      this.#services(name.slice(index + 1), name.slice(0, index)),
    );
  }

  #reverse(name: string): LookupResult | undefined {
    const address = stripZone(name, "in-addr.arpa")?.split(".").reverse().join(".");
    if (address === undefined || !isInRange(this.#directory.range, address)) return undefined;
    const entry = this.#directory.entries.get(address);
    if (entry === undefined || entry.service.isRemoved || !this.#isVisible(entry.service))
      return none;
    if (entry.service.frontend || entry.service.isSandboxed)
      return { kind: "pointer", name: findReverseName(this.#directory, entry), ttlSeconds };
    const { namespace, name: service } = splitServiceKey(entry.service.key);
    const labels = [service.toLowerCase(), entry.slot ?? [], namespace, serviceZone];
    return { kind: "pointer", name: labels.flat().join("."), ttlSeconds };
  }

  #isVisible(service: DiscoveryService): boolean {
    return commonNetworks(this.#client ?? service, service).length > 0;
  }
}

function upstreamsOf(
  { table }: ServiceDirectory,
  client: QueryingService,
): readonly string[] | undefined {
  return client?.dnsServers ?? table.dnsServers;
}

function toAddressResult(found: readonly { readonly address: string }[]): LookupResult | undefined {
  if (found.length === 0) return undefined;
  return { kind: "addresses", addresses: found.map(({ address }) => address), ttlSeconds };
}

function toServiceResult(services: readonly DiscoveryService[]): LookupResult | undefined {
  if (services.length === 0) return undefined;
  const addresses = services.flatMap((service) => {
    const serving = service.resolvesToTasks ? listServingAddresses(service) : [];
    // Without a task the name still resolves, so that a client can start first, or wake the service.
    return serving.length > 0 ? serving : resolvedAddressOf(service);
  });
  const followsTasks = services.some(({ resolvesToTasks }) => resolvesToTasks);
  return { kind: "addresses", addresses, ttlSeconds: followsTasks ? tasksTtlSeconds : ttlSeconds };
}

function listServingAddresses({ tasks }: DiscoveryService): readonly string[] {
  const isUp = ({ rank = ranks.suspect }: DiscoveryTask) =>
    rank < ranks.starting && !(rank & ranks.suspect);
  return [...new Set(selectBestRanked(tasks.filter(isUp)).map(({ address }) => address))];
}

function prefer<T>(all: readonly T[], isPreferred: (each: T) => boolean): readonly T[] {
  const preferred = all.filter(isPreferred);
  return preferred.length > 0 ? preferred : all;
}

function ownValue(names: Readonly<Record<string, string>> | undefined, name: string) {
  return names !== undefined && Object.hasOwn(names, name) ? names[name] : undefined;
}

function stripZone(name: string, zone: string): string | undefined {
  return name.endsWith(`.${zone}`) ? name.slice(0, -zone.length - 1) : undefined;
}

/** Splits at the last separator. If there is none, the first part is empty. */
function splitLast(name: string, separator: string): readonly [string, string] {
  const at = name.lastIndexOf(separator);
  return [name.slice(0, Math.max(at, 0)), name.slice(at + 1)];
}
