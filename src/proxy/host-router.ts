// Matches requests to ingress routes by host name and path prefix.

import type { RouteOptions } from "../model/spec/network/ingress-spec.ts";
import { hostName, wildcardOf } from "./http/server-name.ts";
import {
  isPlain,
  isPrefix,
  loosely,
  looseReadings,
  meaningOf,
  pathOf,
  resolved,
  withoutLastSlash,
} from "./http/url-path.ts";
import { isGuarded, movesPath } from "./rules/kinds.ts";

type Route<T> = {
  readonly host: string;
  readonly path: string;
  readonly options?: RouteOptions | undefined;
  readonly value: T;
};

/** The result of normalizing a request target that was not in canonical form. */
export type Reading = {
  /** The normalized target to forward. It starts with the rule's path as configured. */
  readonly target?: string | undefined;
  /** Why the request must be rejected. */
  readonly refusal?: string | undefined;
};

type Match<T> = { readonly value: T; readonly reading?: Reading };

type Rule<T> = Match<T> & {
  readonly path: string;
  readonly meaning: string;
  /** For an access-controlled route: its path as lenient applications interpret it. */
  readonly guarded: string | undefined;
  readonly mindsPath: boolean;
};

/**
 * Finds the route for a host and path. An exact host wins over a single-label wildcard. Within a
 * host, the longest path prefix wins, compared by whole decoded segments.
 */
export class HostRouter<T> {
  /** Rules by host in match order, including those of the host's wildcard. */
  readonly #rules = new Map<string, readonly Rule<T>[]>();

  constructor(routes: readonly Route<T>[]) {
    const byHost = Map.groupBy(routes, ({ host }) => host);
    const rulesOf = (host: string) => (byHost.get(host) ?? []).map(ruleOf).sort(byPrecedence);
    for (const host of byHost.keys()) {
      this.#rules.set(host, [...new Set([host, wildcardOf(host)])].flatMap(rulesOf));
    }
  }

  /** `host` is a Host header, with or without a port. `target` is a request target. */
  match(host: string, target: string): Match<T> | undefined {
    const rules = this.#rules.get(host) ?? this.#rulesOf(hostName(host));
    if (rules === undefined || target === "*") return undefined;
    if (rules[0]?.mindsPath === false) return rules[0];
    const path = pathOf(target);
    if (!isPlain(path)) return matchWithCare(rules, target);
    for (const rule of rules) {
      if (rule.guarded !== undefined || rule.path !== rule.meaning)
        return matchWithCare(rules, target);
      if (isPrefix(rule.path, path)) return rule;
    }
    return undefined;
  }

  #rulesOf(name: string): readonly Rule<T>[] | undefined {
    return this.#rules.get(name) ?? this.#rules.get(wildcardOf(name));
  }
}

function ruleOf<T>({ path: written, options = {}, value }: Route<T>): Rule<T> {
  const guarded = isGuarded(options) ? loosely(written) : undefined;
  // Many applications treat `/admin` and `/admin/` as the same resource.
  const path = guarded === undefined ? written : withoutLastSlash(written) || "/";
  const mindsPath = path !== "/" || movesPath(options);
  return { value, path, meaning: meaningOf(path), guarded, mindsPath };
}

function byPrecedence<T>(a: Rule<T>, b: Rule<T>): number {
  return b.meaning.length - a.meaning.length || Number(!a.guarded) - Number(!b.guarded);
}

/**
 * Matches the normalized path. Rejects a request whose route would depend on how the replica
 * interprets the path, since that could bypass access control.
 */
function matchWithCare<T>(rules: readonly Rule<T>[], target: string): Match<T> | undefined {
  const written = pathOf(target);
  const path = resolved(written);
  const meaning = meaningOf(path);
  const index = rules.findIndex((rule) => isPrefix(rule.meaning, meaning));
  const rule = rules[index];
  if (rule === undefined) return undefined;
  const { value } = rule;
  for (const loose of looseReadings(path)) {
    if (loose.includes("/../"))
      return { value, reading: { refusal: "The path contains a disguised `..` segment." } };
    const passed = rules
      .slice(0, index)
      .find(({ guarded }) => guarded && loose.startsWith(guarded));
    if (passed === undefined) continue;
    return {
      value,
      reading: {
        refusal: `The path is ambiguous: it may be read as ${passed.path}. Use that exact spelling.`,
      },
    };
  }
  const prefix = withoutLastSlash(rule.path).split("/");
  const spelled = [...prefix, ...path.split("/").slice(prefix.length)].join("/");
  if (spelled === written) return rule;
  return { value, reading: { target: spelled + target.slice(written.length) } };
}
