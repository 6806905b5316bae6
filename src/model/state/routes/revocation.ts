// What was removed from the restrictions of a route, so that an older file cannot put it back.

import { z } from "zod";
import { hashText } from "../../../lib/text-hash.ts";
import type { ProxyOptions } from "../../spec/network/ingress-spec.ts";
import type { RouteRecord } from "./route-record.ts";

export const clientListKeys = ["allow", "basic_auth"] as const;

export const revocationSchema = z.object({
  namespace: z.string(),
  /** Its host and path, or `Ingress NAME`. The record outlasts the route and its service. */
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

export function findRevocation(
  records: readonly Revocation[] | undefined,
  list: ClientListName,
): Revocation | undefined {
  return records?.find((record) => formatListName(record) === formatListName(list));
}

/** Returns networks, or users as `NAME:HASH`. Undefined if the route has no such list. */
export function readClientList(
  options: ProxyOptions | undefined,
  key: Revocation["key"],
): string[] | undefined {
  if (key === "allow") return options?.allow;
  return options?.users?.map(({ name, hash }) => `${name}:${hash}`);
}

/** All rules of an Ingress share one list. */
export function nameIngressList(
  { namespace, name }: IngressName,
  key: Revocation["key"],
): ClientListName {
  return { namespace, route: `Ingress ${name}`, key };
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
