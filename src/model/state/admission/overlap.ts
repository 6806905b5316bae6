import { portsConflict } from "../../spec/network/port-claims.ts";
import type { Resource } from "./resource.ts";

/** Whether using one resource would take data or traffic from the other. */
export function overlaps(requested: Resource, held: Resource): boolean {
  if (requested.kind !== held.kind) return false;
  const [a, b] = [requested.name, held.name];
  if (a === b) return true;
  switch (requested.kind) {
    case "host":
      return a === toWildcard(b) || b === toWildcard(a);
    case "dns":
      // `db-1` is the first replica of `db`.
      return a.replace(/-\d+$/, "") === b;
    case "port":
      return portsOverlap(a, b);
    case "volume":
      return a.includes("{{") && b.startsWith(literalPrefix(a));
    default:
      return false;
  }
}

/** The part of a name before its first placeholder. */
export function literalPrefix(name: string): string {
  return name.split("{{", 1)[0] ?? "";
}

/** Parses the name of a port resource. */
export function parsePort(name: string) {
  const [, address, first, last = first, protocol] =
    /^(?:(.+):)?(\d{1,5})(?:-(\d{1,5}))?\/(tcp|udp)$/.exec(name) ?? [];
  if (protocol !== "tcp" && protocol !== "udp") return undefined;
  return {
    address,
    protocol,
    published: Number(first),
    count: Number(last) - Number(first) + 1,
  } as const;
}

function toWildcard(host: string): string {
  return host.replace(/^[^.]*/, "*");
}

function portsOverlap(left: string, right: string): boolean {
  const [a, b] = [parsePort(left), parsePort(right)];
  return a !== undefined && b !== undefined && portsConflict(a, b);
}
