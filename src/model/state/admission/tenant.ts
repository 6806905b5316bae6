// Decides which resources a namespace-scoped token owns or may use.

import type { ServiceSpec } from "../../spec/index.ts";
import { anyHost } from "../../spec/network/ingress-patterns.ts";
import type { StoredValueName } from "../../spec/storage/stored-value-spec.ts";
import type { Grant } from "../authority.ts";
import { findSourceGrant } from "../automation/source-grant.ts";
import type { ClusterState } from "../cluster-state.ts";
import {
  isInScope,
  isPrefixPattern,
  listNamedNamespaces,
  type NamespaceScope,
} from "../namespace-scope.ts";
import { activeRules, rulesByHost } from "../routes/active-rules.ts";
import { listWebhookRules } from "../routes/webhook-rules.ts";
import { literalPrefix, overlaps } from "./overlap.ts";
import { namespacesOf, ownersOf, specsOf, usersOf } from "./owners.ts";
import {
  findNamespaceByPrefix,
  isAddressResource,
  type Owners,
  type Ownership,
  type Resource,
  resourceKey,
} from "./resource.ts";
import type { ResourceUse } from "./resource-uses.ts";

/** A registry credential needs no ownership record: its name contains its namespace. */
export type Ownable = Resource | StoredValueName;

/** The resources that one token's namespaces own or borrow, in one cluster state. */
export class Tenant {
  readonly state: ClusterState;
  readonly namespaces: NamespaceScope;
  #hasPresumed = false;
  readonly #discovered: readonly Ownership[];
  #owners: Owners | undefined;
  #known: ReadonlySet<string> | undefined;

  /** `discovered` are owners according to the engines. A record takes precedence. */
  constructor({ namespaces }: Grant, state: ClusterState, discovered: readonly Ownership[] = []) {
    this.namespaces = namespaces;
    this.state = state;
    this.#discovered = discovered;
  }

  get isWholeCluster(): boolean {
    return this.namespaces === undefined;
  }

  /**
   * Whether {@link owns} has granted possibly existing data by name alone, because it had no
   * record.
   */
  get hasPresumed(): boolean {
    return this.#hasPresumed;
  }

  get owners(): Owners {
    this.#owners ??=
      this.#discovered.length === 0
        ? ownersOf(this.state)
        : new Map([
            ...this.#discovered.map((each) => [resourceKey(each), each] as const),
            ...ownersOf(this.state),
          ]);
    return this.#owners;
  }

  get knownNamespaces(): ReadonlySet<string> {
    this.#known ??= namespacesOf(this.state, this.owners).union(
      new Set(listNamedNamespaces(this.namespaces)),
    );
    return this.#known;
  }

  get ownSpecs(): readonly ServiceSpec[] {
    return specsOf(this.state).filter(({ namespace }) => this.has(namespace));
  }

  get othersSpecs(): readonly ServiceSpec[] {
    return specsOf(this.state).filter(({ namespace }) => !this.has(namespace));
  }

  has(namespace: string | null): boolean {
    return namespace === null ? this.isWholeCluster : isInScope(this.namespaces, namespace);
  }

  /** Whether a key such as `shop/web` starts with one of the tenant's namespaces. */
  hasKey(key: string): boolean {
    return this.has(key.split("/", 1)[0] ?? "");
  }

  /** Whether the resource is recorded as the tenant's, or is free for the tenant to claim. */
  owns({ kind, name }: Ownable): boolean {
    if (this.isWholeCluster) return true;
    if (kind === "host" && name === anyHost) return false;
    if (kind === "login") return name.includes("@") && this.has(name.split("@", 1)[0] ?? "");
    const record = this.owners.get(resourceKey({ kind, name }));
    return record === undefined ? this.#mayClaim({ kind, name }) : this.has(record.namespace);
  }

  /**
   * Whether one of its services or routes has this access. That is how an admin shares a resource.
   */
  uses(requested: ResourceUse): boolean {
    return this.listUses(requested, "own").some(({ access }) => access === requested.access);
  }

  listUses(resource: Resource, whose: "own" | "others"): readonly ResourceUse[] {
    return (usersOf(this.state).get(resourceKey(resource)) ?? [])
      .filter(({ namespace }) => this.has(namespace) === (whose === "own"))
      .flatMap(({ uses }) => uses)
      .filter(({ kind, name }) => kind === resource.kind && name === resource.name);
  }

  mayUse({ kind, name }: Ownable): boolean {
    return (kind !== "login" && this.uses({ kind, name })) || this.owns({ kind, name });
  }

  /** Completes a sentence that says what the token is for. */
  describeLimit(rest: string): string {
    const isSingle = this.namespaces?.length === 1 && !this.namespaces.some(isPrefixPattern);
    const which = isSingle ? "namespace" : "namespaces";
    return `This token is for the ${which} ${this.namespaces?.join(", ")}, ${rest}.`;
  }

  describeForeign({ kind, name }: Ownable, where = ""): string {
    const [namespace = "NAMESPACE"] = listNamedNamespaces(this.namespaces);
    const example =
      kind === "login" ? `must be stored with -n ${namespace}` : `must be named ${namespace}_NAME`;
    const remedy =
      name.startsWith(`${namespace}_`) ||
      this.#findImpliedNamespace(name) !== undefined ||
      kind === "image" ||
      (kind !== "login" && isAddressResource({ kind, name }))
        ? "It has another owner. Choose another name, or ask an admin to assign it"
        : `Its own ${kind} ${example}`;
    return this.describeLimit(`not for the ${kind} ${name}${where}. ${remedy}`);
  }

  /** A host name that a route inherits from its gateway has no ownership record. */
  #isRoutedByOthers(host: Resource): boolean {
    return rulesByHost(activeRules(this.state))
      .entries()
      .some(
        ([name, rules]) =>
          overlaps(host, { kind: "host", name }) &&
          rules.some(({ object, isFallback }) => !isFallback && !this.has(object.namespace)),
      );
  }

  /** The owner of a host name chooses its certificate. */
  #hasWebhooksOfOthers(host: Resource): boolean {
    return listWebhookRules(this.state)
      .filter((rule) => overlaps(host, { kind: "host", name: rule.host }))
      .map(({ source }) => findSourceGrant(this.state, source))
      .some(({ namespaces }) => !namespaces?.every((namespace) => this.has(namespace)));
  }

  /**
   * Returns `pr-7` for `pr-7_data`, if a prefix covers it. Such a namespace may be unknown so far,
   * since a deploy stores its secrets before its services.
   */
  #findImpliedNamespace(name: string): string | undefined {
    const [, namespace] = /^([a-z0-9-]+)_/.exec(name) ?? [];
    const patterns = this.namespaces?.filter(isPrefixPattern) ?? [];
    return namespace !== undefined && isInScope(patterns, namespace) ? namespace : undefined;
  }

  #mayClaim(resource: Resource): boolean {
    const isPattern = resource.name.includes("{{");
    const conflicts = (held: Ownership) => !this.has(held.namespace) && overlaps(resource, held);
    if ((isAddressResource(resource) || isPattern) && this.owners.values().some(conflicts))
      return false;
    if (resource.kind === "host")
      return !this.#isRoutedByOthers(resource) && !this.#hasWebhooksOfOthers(resource);
    if (isAddressResource(resource) || resource.kind === "image") return true;
    // `shop_{{.Node.Hostname}}` may turn into a name of `shop_eu`.
    const known = [...this.knownNamespaces];
    const possible = isPattern
      ? known.filter((each) => each.startsWith(literalPrefix(resource.name)))
      : [];
    const namedAfter =
      findNamespaceByPrefix(resource, known) ?? this.#findImpliedNamespace(resource.name);
    const isOwn = [namedAfter ?? null, ...possible].every((each) => this.has(each));
    const mayExist = resource.kind === "volume" || this.state.values?.has(resourceKey(resource));
    if (isOwn && mayExist) this.#hasPresumed = true;
    return isOwn;
  }
}
