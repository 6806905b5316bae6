// Detects conflicts between published ports, and formats and validates port specs.

import type { PortSpec } from "../service-spec.ts";
import { formatBindAddress, formatPortRange, parseBindAddress } from "./port-address.ts";

type Claimed = Pick<PortSpec, "published" | "protocol" | "address" | "count">;
type Claim<Owner> = { readonly port: Claimed; readonly owner: Owner };

/** Formats the ports claimed on a node: `8080/tcp`, `127.0.0.1:8080/tcp`, `10000-20000/udp`. */
export function formatPortClaim({ published = 0, count, address, protocol }: Claimed): string {
  return `${formatBindAddress(address, formatPortRange(published, count))}/${protocol}`;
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

export function coversPort({ published, count = 1 }: Claimed, number: number): boolean {
  return published !== undefined && published <= number && number < published + count;
}

/** Whether this is the node's ingress HTTP port, which its proxy binds in either mode. */
export function isHttpPort(
  { published, protocol }: Claimed,
  httpPort: number | undefined,
): boolean {
  return protocol === "tcp" && published !== undefined && published === httpPort;
}

/** Tracks the owners of ports. As in the kernel, a wildcard bind conflicts with every address. */
export class PortClaims<Owner> {
  readonly #single = new Map<number, Claim<Owner>[]>();
  readonly #ranges: Claim<Owner>[] = [];

  add(port: Claimed, owner: Owner): void {
    const claim = { port, owner };
    if (port.published === undefined) return;
    if (port.count !== undefined) this.#ranges.push(claim);
    else if (!this.#single.get(port.published)?.push(claim))
      this.#single.set(port.published, [claim]);
  }

  /** Returns the owners of the claims that conflict with a port. */
  findConflicts(requested: Claimed): readonly Owner[] {
    const { published, count, protocol, address } = requested;
    if (published === undefined) return [];
    const candidates =
      count === undefined ? this.#single.get(published) : [...this.#single.values()].flat();
    return [...(candidates ?? []), ...this.#ranges]
      .filter(
        ({ port }) =>
          port.protocol === protocol &&
          (port.address === undefined || address === undefined || port.address === address) &&
          (coversPort(port, published) || coversPort(requested, port.published ?? 0)),
      )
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
