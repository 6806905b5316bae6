import { splitServiceKey } from "../../../lib/index.ts";
import {
  ingressValuesOf,
  mountsOf,
  networkName,
  type ServiceSpec,
  usualAttachment,
} from "../../../model/spec/index.ts";
import { type ValueName, valueKey } from "../../../model/spec/storage/value-spec.ts";
import { type ClusterState, type Grant, referencesOf } from "../../../model/state/index.ts";
import { ApiError } from "../../contract/problem.ts";
import type { Facts } from "../../views/views-of-state.ts";

/** What has one name in the whole cluster, and belongs to a namespace only by that. */
export type Thing = ValueName | { readonly kind: "volume" | "network"; readonly name: string };

/** What a token that is not an admin's may not do. Its words are the client's own, or ours. */
export class Refusal extends ApiError {
  constructor(message: string) {
    super("forbidden", message);
  }
}

/** What is a token's own, by what is known at one moment. */
export class Scope {
  readonly facts: Facts;
  readonly #grant: Grant;
  #all: readonly ServiceSpec[] | undefined;
  #known: ReadonlySet<string> | undefined;

  constructor(grant: Grant, facts: Facts) {
    this.#grant = grant;
    this.facts = facts;
  }

  /** Absent: all. */
  get namespaces(): readonly string[] | undefined {
    return this.#grant.namespaces;
  }

  get isWholeCluster(): boolean {
    return this.namespaces === undefined;
  }

  get seesValues(): boolean {
    return this.#grant.role !== "viewer";
  }

  /** Those in which something runs, or is meant to. */
  get knownNamespaces(): ReadonlySet<string> {
    this.#known ??= new Set([...namespacesIn(this.facts.state), ...(this.namespaces ?? [])]);
    return this.#known;
  }

  get ownSpecs(): readonly ServiceSpec[] {
    return this.#specs.filter(({ namespace }) => this.has(namespace));
  }

  get othersSpecs(): readonly ServiceSpec[] {
    return this.#specs.filter(({ namespace }) => !this.has(namespace));
  }

  has(namespace: string): boolean {
    return this.namespaces?.includes(namespace) ?? true;
  }

  /** Of `shop/web`, or of anything else that begins with a namespace and a slash. */
  hasKey(key: string): boolean {
    return this.has(key.split("/", 1)[0] ?? "");
  }

  /** Whether it exists is not told. @throws Refusal */
  need(namespace: string | undefined): void {
    if (namespace === undefined || this.has(namespace)) return;
    throw this.refusal(`not for "${namespace}"`);
  }

  refusal(rest: string): Refusal {
    const names = this.namespaces?.join(", ");
    const which = this.namespaces?.length === 1 ? "namespace" : "namespaces";
    return new Refusal(`This token is for the ${which} ${names}, ${rest}.`);
  }

  /** Whether it may be changed and removed. */
  owns(thing: Thing): boolean {
    if (this.isWholeCluster) return true;
    const owners = this.#ownersOf(thing);
    return owners.length > 0 && owners.every((owner) => this.has(owner));
  }

  /** Also what an admin has given to one of its services. */
  mayUse(thing: Thing): boolean {
    return this.owns(thing) || this.ownSpecs.some((spec) => uses(spec, thing));
  }

  get #specs(): readonly ServiceSpec[] {
    this.#all ??= [...this.facts.state.services.values()].map(({ spec }) => spec);
    return this.#all;
  }

  /**
   * By Compose's names: `shop_data` is of `shop`. Where `shop_eu_data` may be of two, it is of
   * those that use it, else of the longer one. A template may be filled to any name that begins so.
   */
  #ownersOf(thing: Thing): readonly string[] {
    const { kind, name } = thing;
    if (kind === "login") return name.includes("@") ? name.split("@", 1) : [];
    const [start = "", ...templates] = name.split("{{");
    const known = [...this.knownNamespaces];
    const fitting = known.filter((each) => start.startsWith(`${each}_`));
    if (fitting.length === 0) return [];
    const possible = templates.length === 0 ? [] : known.filter((each) => each.startsWith(start));
    const using = fitting.filter((each) =>
      this.#specs.some((spec) => spec.namespace === each && uses(spec, thing)),
    );
    const longest = fitting.toSorted((a, b) => b.length - a.length).slice(0, 1);
    return [...(using.length > 0 ? using : longest), ...possible];
  }
}

/** All that a service names of them. */
export function thingsOf(spec: ServiceSpec): readonly Thing[] {
  const { namespace, template, network } = spec;
  const volumes = mountsOf(template).flatMap(({ kind, source }) =>
    kind === "volume" && source !== undefined ? source : [],
  );
  return [
    ...[...volumes, ...Object.keys(spec.volumes ?? {})].map(
      (name) => ({ kind: "volume", name }) as const,
    ),
    ...(network?.attachments ?? [usualAttachment]).map(
      (on) => ({ kind: "network", name: networkName(namespace, on) }) as const,
    ),
    // Logins are chosen for it, not by it.
    ...referencesOf(namespace, template).filter(({ kind }) => kind !== "login"),
    ...ingressValuesOf(spec),
  ];
}

/** A list asks this of each of its rows, and specs seldom change. */
const used = new WeakMap<ServiceSpec, ReadonlySet<string>>();

function uses(spec: ServiceSpec, thing: Thing): boolean {
  const keys = used.getOrInsertComputed(spec, () => new Set(thingsOf(spec).map(valueKey)));
  return keys.has(valueKey(thing));
}

function* namespacesIn({ services, tasks, quotas, tokens }: ClusterState): Iterable<string> {
  for (const { spec } of services.values()) yield spec.namespace;
  for (const { service } of tasks.values()) yield splitServiceKey(service).namespace;
  yield* quotas.keys();
  for (const { namespaces = [] } of tokens.values()) yield* namespaces;
}
