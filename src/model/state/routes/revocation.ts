// What was removed from the restrictions of a route, so that an older file cannot put it back.

import { z } from "zod";
import { hashText } from "../../../lib/text-hash.ts";
import { hostRouteName } from "../../spec/network/ingress-patterns.ts";
import type { ProxyOptions } from "../../spec/network/ingress-spec.ts";
import type { RouteRecord, RouteRule } from "./route-record.ts";

export const clientListKeys = ["allow", "basic_auth"] as const;

export const revocationSchema = z.object({
  namespace: z.string(),
  /** `HOST/PATH`, `Ingress NAME` or `Ingress HOST/PATH`. The record outlasts what it names. */
  route: z.string(),
  key: z.enum(clientListKeys),
  /** The digests of the removed entries, oldest first. */
  removed: z.array(z.string()),
  /** The digests of the lists that they were removed from, oldest first. */
  lists: z.array(z.string()),
  /** The last entries of a route that is gone. */
  last: z.array(z.string()).optional(),
});

export type Revocation = z.infer<typeof revocationSchema>;
export type ClientListName = Pick<Revocation, "namespace" | "route" | "key">;
type IngressName = { readonly namespace: string; readonly name: string };

export function formatListName({ namespace, route, key }: ClientListName): string {
  return `${namespace} ${route} ${key}`;
}

/** Returns networks, or users as `NAME:HASH`. Undefined if the route has no such list. */
export function readClientList(
  options: ProxyOptions | undefined,
  key: Revocation["key"],
): string[] | undefined {
  if (key === "allow") return options?.allow;
  return options?.users?.map(({ name, hash }) => `${name}:${hash}`);
}

/**
 * All rules of an Ingress share one list. It is recorded under the name of the Ingress, which comes
 * first, and under its hosts and paths, so that a removal outlasts a change of either.
 */
export function nameIngressLists(
  { namespace, name }: IngressName,
  rules: readonly Pick<RouteRule, "host" | "path" | "isExact" | "isFallback">[],
  key: Revocation["key"],
): readonly ClientListName[] {
  const routes = rules.filter(({ isFallback }) => !isFallback).map(hostRouteName);
  return [name, ...routes].map((each) => ({ namespace, route: `Ingress ${each}`, key }));
}

/** Merges the records of several lists, under the name of the first. */
export function findRevocations(
  records: readonly Revocation[] = [],
  lists: readonly ClientListName[],
): Revocation | undefined {
  const names = new Set(lists.map(formatListName));
  const found = records.filter((record) => names.has(formatListName(record)));
  if (lists[0] === undefined || found.length === 0) return undefined;
  return {
    ...lists[0],
    removed: found.flatMap(({ removed }) => removed),
    lists: found.flatMap((record) => record.lists),
    last: found.findLast(({ last }) => last)?.last,
  };
}

export function readIngressOptions({ rules }: RouteRecord): ProxyOptions | undefined {
  return rules[0]?.targets[0]?.options;
}

export function digestEntry(entry: string): string {
  return hashText(entry, 16);
}

/** Ignores the order of the entries. */
export function digestList(entries: readonly string[]): string {
  return digestEntry(entries.toSorted().join("\n"));
}
