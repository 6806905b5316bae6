// Detects conflicts between published ports, and formats and validates port specs.

import type { PortSpec } from "../service-spec.ts";
import { formatBindAddress, formatPortRange, parseBindAddress } from "./port-address.ts";

export type PortClaim = Pick<PortSpec, "published" | "protocol" | "address" | "count">;
type Claim<Owner> = { readonly port: PortClaim; readonly owner: Owner };

/** Formats the ports claimed on a node: `8080/tcp`, `127.0.0.1:8080/tcp`, `10000-20000/udp`. */
export function formatPortClaim({ published = 0, count, address, protocol }: PortClaim): string {
  return `${formatBindAddress(address, formatPortRange(published, count))}/${protocol}`;
}

/** Names a port in a message, as in "Port 8080/tcp of shop/web". */
export function describePort({ published, target, protocol }: PortSpec, owner: string): string {
  return `Port ${published ?? target}/${protocol} of ${owner}`;
}

/** Formats the requested left side of `PUBLISHED:TARGET`. Undefined means any free port. */
export function formatRequestedPorts({ published, among, count }: PortSpec): string | undefined {
  if (among !== undefined) return `${among.first}-${among.last}`;
  return published === undefined ? undefined : formatPortRange(published, count);
}

/** Formats a port in Compose's short syntax. */
export function formatPortSpec(port: PortSpec): string {
  const { address, target, count, protocol } = port;
  return `${formatBindAddress(address, formatRequestedPorts(port) ?? "")}:${formatPortRange(target, count)}/${protocol}`;
}

export function coversPort({ published, count = 1 }: PortClaim, number: number): boolean {
  return published !== undefined && published <= number && number < published + count;
}

export function coversTarget({ target, count = 1 }: PortSpec, containerPort: number): boolean {
  return target <= containerPort && containerPort < target + count;
}

/** Whether both cannot be bound at once. */
export function portsConflict(a: PortClaim, b: PortClaim): boolean {
  if (a.protocol !== b.protocol || a.published === undefined || b.published === undefined)
    return false;
  const shareAddress =
    a.address === undefined || b.address === undefined || a.address === b.address;
  return shareAddress && (coversPort(a, b.published) || coversPort(b, a.published));
}

export function conflictsWithAny(port: PortClaim, others: readonly PortClaim[]): boolean {
  return others.some((other) => portsConflict(port, other));
}

/** Whether `outer` includes a single port, on all of that port's addresses. */
export function containsPort(outer: PortClaim, single: PortClaim): boolean {
  return (
    portsConflict(outer, single) &&
    (outer.address === undefined || outer.address === single.address)
  );
}

/** The single ports of `requested` that conflict with `other`. */
export function listSharedPorts(requested: PortClaim, other: PortClaim) {
  if (!portsConflict(requested, other)) return [];
  const { protocol, address } = requested;
  const endOf = ({ published = 0, count = 1 }: PortClaim) => published + count;
  const first = Math.max(requested.published ?? 0, other.published ?? 0);
  const length = Math.min(endOf(requested), endOf(other)) - first;
  return Array.from({ length }, (_, i) => ({
    protocol,
    published: first + i,
    ...(address && { address }),
  }));
}

/** All ports that the engine may pick for a port in mode `host`. */
export function toWidestClaim({ among, ...port }: PortSpec): PortClaim {
  return among ? { ...port, published: among.first, count: among.last - among.first + 1 } : port;
}

type PortRange = NonNullable<PortSpec["among"]>;

/** The parts of a range that remain without some of its ports. */
export function splitRange(range: PortRange, excluded: readonly number[]): readonly PortRange[] {
  const parts: PortRange[] = [];
  let { first } = range;
  for (const end of [...excluded.toSorted((a, b) => a - b), range.last + 1]) {
    if (first < end) parts.push({ first, last: end - 1 });
    first = end + 1;
  }
  return parts;
}

/** Whether this is the node's ingress HTTP port, which its proxy binds in either mode. */
export function isHttpPort(
  { published, protocol }: PortClaim,
  httpPort: number | undefined,
): boolean {
  return protocol === "tcp" && published !== undefined && published === httpPort;
}

/** Tracks the owners of ports. As in the kernel, a wildcard bind conflicts with every address. */
export class PortClaims<Owner> {
  readonly #single = new Map<number, Claim<Owner>[]>();
  readonly #ranges: Claim<Owner>[] = [];

  add(port: PortClaim, owner: Owner): void {
    const claim = { port, owner };
    if (port.published === undefined) return;
    if (port.count !== undefined) this.#ranges.push(claim);
    else if (!this.#single.get(port.published)?.push(claim))
      this.#single.set(port.published, [claim]);
  }

  /** Returns the owners of the claims that conflict with a port. */
  findConflicts(requested: PortClaim): readonly Owner[] {
    const { published, count } = requested;
    if (published === undefined) return [];
    const candidates =
      count === undefined ? this.#single.get(published) : [...this.#single.values()].flat();
    return [...(candidates ?? []), ...this.#ranges]
      .filter(({ port }) => portsConflict(port, requested))
      .map(({ owner }) => owner);
  }
}

/**
 * Returns the error in a port spec, if any. The Compose compiler never produces these, but API
 * clients can.
 */
export function validatePort(port: PortSpec): string | undefined {
  const { published = 0, target, count, among, address, mode } = port;
  if (address !== undefined && parseBindAddress(address) !== address)
    return "write the address in its shortest form, or omit it to listen on all addresses";
  if (among !== undefined && among.first > among.last) return "its range ends before it starts";
  if (count === undefined) return undefined;
  if (mode !== "ingress" || among !== undefined || published === 0)
    return "`count` needs mode `ingress` and a fixed `published`";
  return Math.max(published, target) + count > 65_536 ? "its range exceeds 65535" : undefined;
}
