// Matches requests to ingress routes by host name and path.

import { anyHost, hostRouteName } from "../model/spec/network/ingress-patterns.ts";
import type { ProxyOptions } from "../model/spec/network/ingress-spec.ts";
import { listRestrictions } from "../model/spec/network/restrictions.ts";
import { normalizeHostName, toWildcardName } from "./http/client-hello.ts";
import {
  canonicalizeEscapes,
  decodeUnreserved,
  isPathPrefix,
  isPlainPath,
  listLenientForms,
  normalizeLeniently,
  removeDotSegments,
  stripQuery,
  stripTrailingSlash,
} from "./http/url-path.ts";
import { changesPath, isGuarded } from "./middleware/classify-options.ts";

type Route<T> = {
  readonly host: string;
  readonly path: string;
  readonly isExact?: boolean | undefined;
  readonly options?: ProxyOptions | undefined;
  readonly value: T;
};

/** The result of normalizing a request target that was not in canonical form. */
export type NormalizedTarget = {
  /** The normalized target to forward. It starts with the rule's path as configured. */
  readonly target?: string | undefined;
  /** Why the request must be rejected. */
  readonly refusal?: string | undefined;
};

type Match<T> = { readonly value: T; readonly normalized?: NormalizedTarget };

type Rule<T> = Match<T> & {
  readonly path: string;
  readonly decodedPath: string;
  readonly isExact: boolean;
  /** For an access-controlled route: its path as lenient applications interpret it. */
  readonly guarded: string | undefined;
  readonly isRestricted: boolean;
  readonly dependsOnPath: boolean;
};

/** A Host header that every program reads alike: a name or an address, and perhaps a port. */
const plainHost = /^(?:[\w-]+(?:\.[\w-]+)*\.?|\[[\da-f:.]+\])?(?::\d+)?$/i;

/**
 * Finds the route for a host and path. An exact host wins over a single-label wildcard, and that
 * over rules for any host. Within a host, an exact path wins, and then the longest prefix, compared
 * by whole decoded segments.
 */
export class HostRouter<T> {
  /** Rules by host in match order, including those of the host's wildcard and of any host. */
  readonly #rules = new Map<string, readonly Rule<T>[]>();
  /** Each host's own rules, by route name. */
  readonly #ownRules = new Map<string, Map<string, Rule<T>>>();
  /** The hosts that have a restricted rule. */
  readonly #restrictedHosts = new Set<string>();

  /** Of several routes with the same host and path, the first wins. */
  constructor(routes: readonly Route<T>[]) {
    this.update({ set: routes.toReversed(), remove: [] });
  }

  /** Adds, replaces and removes routes. Other hosts keep their compiled rules. */
  update({
    set,
    remove,
  }: {
    readonly set: readonly Route<T>[];
    readonly remove: readonly Pick<Route<T>, "host" | "path" | "isExact">[];
  }): void {
    for (const route of remove) this.#ownRules.get(route.host)?.delete(hostRouteName(route));
    for (const route of set) {
      const own = this.#ownRules.get(route.host) ?? new Map<string, Rule<T>>();
      this.#ownRules.set(route.host, own.set(hostRouteName(route), compileRule(route)));
    }
    const hosts = new Set([...set, ...remove].map(({ host }) => host));
    if (hosts.values().some((host) => host === toWildcardName(host))) {
      for (const host of this.#ownRules.keys())
        if (hosts.has(anyHost) || hosts.has(toWildcardName(host))) hosts.add(host);
    }
    for (const host of hosts) this.#orderRules(host);
  }

  #orderRules(host: string): void {
    const isRestricted = this.#ownRules
      .get(host)
      ?.values()
      .some((rule) => rule.isRestricted);
    if (isRestricted) this.#restrictedHosts.add(host);
    else this.#restrictedHosts.delete(host);
    if (!this.#ownRules.get(host)?.size) {
      this.#ownRules.delete(host);
      this.#rules.delete(host);
      return;
    }
    const order = (name: string) =>
      [...(this.#ownRules.get(name) ?? [])]
        .sort(([pathA, a], [pathB, b]) => byPrecedence(a, b) || (pathA < pathB ? -1 : 1))
        .map(([, rule]) => rule);
    this.#rules.set(host, [...new Set([host, toWildcardName(host), anyHost])].flatMap(order));
  }

  /** `host` is a Host header, with or without a port. `target` is a request target. */
  match(host: string, target: string): Match<T> | undefined {
    const known = this.#rules.get(host);
    const disguised = known === undefined ? this.#matchDisguisedHost(host) : undefined;
    if (disguised !== undefined) return disguised;
    const rules = known ?? this.#findRules(normalizeHostName(host));
    if (rules === undefined || target === "*") return undefined;
    if (rules[0]?.dependsOnPath === false) return rules[0];
    const path = stripQuery(target);
    if (!isPlainPath(path)) return matchNormalized(rules, target);
    for (const rule of rules) {
      if (rule.guarded !== undefined || rule.path !== rule.decodedPath)
        return matchNormalized(rules, target);
      if (matchesPath(rule, path)) return rule;
    }
    return undefined;
  }

  /** Rejects a malformed Host header that a replica might read as a host with restrictions. */
  #matchDisguisedHost(host: string): Match<T> | undefined {
    if (this.#restrictedHosts.size === 0 || plainHost.test(host)) return undefined;
    const names =
      decodeUnreserved(host)
        .toLowerCase()
        .match(/[\w-]+(?:\.[\w-]+)*/g) ?? [];
    const candidates = [normalizeHostName(host), ...names].map((name) => this.#findRules(name));
    for (const rules of new Set(candidates)) {
      const rule = rules?.find(({ isRestricted }) => isRestricted);
      if (rule === undefined) continue;
      const refusal = "The Host header is ambiguous. Send only the host name and port.";
      return { value: rule.value, normalized: { refusal } };
    }
    return undefined;
  }

  #findRules(name: string): readonly Rule<T>[] | undefined {
    return (
      this.#rules.get(name) ?? this.#rules.get(toWildcardName(name)) ?? this.#rules.get(anyHost)
    );
  }
}

function compileRule<T>({
  path: rawPath,
  isExact = false,
  options = {},
  value,
}: Route<T>): Rule<T> {
  const isRestricted = listRestrictions(options).length > 0;
  const needsGuard = isExact ? isRestricted : isGuarded(options);
  const guarded = needsGuard ? normalizeLeniently(rawPath) : undefined;
  // Many applications treat `/admin` and `/admin/` as the same resource.
  const path = guarded === undefined || isExact ? rawPath : stripTrailingSlash(rawPath) || "/";
  // An authenticator may have rules by path, so it must see the same one as the replica.
  const readsPath = changesPath(options) || options.forwardAuth !== undefined;
  const dependsOnPath = path !== "/" || isExact || readsPath;
  return {
    value,
    path,
    decodedPath: canonicalizeEscapes(path),
    isExact,
    guarded,
    isRestricted,
    dependsOnPath,
  };
}

function matchesPath<T>({ decodedPath, isExact }: Rule<T>, path: string): boolean {
  return isExact ? path === decodedPath : isPathPrefix(decodedPath, path);
}

/** Whether a path that went to `matched` belongs to an earlier rule when it is read leniently. */
function isBypassed<T>({ guarded, isExact }: Rule<T>, matched: Rule<T>, loose: string): boolean {
  if (guarded === undefined) return false;
  if (!isExact) return loose.startsWith(guarded);
  // An exact `/admin` often comes with a prefix `/admin`, which is meant to get `/admin/`.
  const isRestrictedAlike = matched.isRestricted && matched.guarded === guarded;
  return loose === guarded && !isRestrictedAlike;
}

function byPrecedence<T>(a: Rule<T>, b: Rule<T>): number {
  return (
    b.decodedPath.length - a.decodedPath.length ||
    Number(b.isExact) - Number(a.isExact) ||
    Number(!a.guarded) - Number(!b.guarded)
  );
}

/**
 * Matches the normalized path. Rejects a request whose route would depend on how the replica
 * interprets the path, since that could bypass access control.
 */
function matchNormalized<T>(rules: readonly Rule<T>[], target: string): Match<T> | undefined {
  const rawPath = stripQuery(target);
  const path = removeDotSegments(rawPath);
  const decodedPath = canonicalizeEscapes(path);
  const index = rules.findIndex((rule) => matchesPath(rule, decodedPath));
  const rule = rules[index];
  if (rule === undefined) return undefined;
  const { value } = rule;
  for (const loose of listLenientForms(path)) {
    if (loose.includes("/../"))
      return {
        value,
        normalized: {
          refusal: "The path contains a disguised `..` segment. Remove it from the URL.",
        },
      };
    const bypassed = rules.slice(0, index).find((earlier) => isBypassed(earlier, rule, loose));
    if (bypassed === undefined) continue;
    return {
      value,
      normalized: {
        refusal: `The path is ambiguous: it may be read as ${bypassed.path}. Use that exact spelling.`,
      },
    };
  }
  const prefix = stripTrailingSlash(rule.path).split("/");
  const canonical = [...prefix, ...path.split("/").slice(prefix.length)].join("/");
  if (canonical === rawPath) return rule;
  return { value, normalized: { target: canonical + target.slice(rawPath.length) } };
}
