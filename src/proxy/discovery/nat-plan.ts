// The NAT and isolation rules that a host needs, independent of the firewall backend.

import type { Direction, PortRange } from "../../model/state/policies/policy-record.ts";
import type { DiscoveryTable, IpProtocol } from "./discovery-table.ts";

/** The address from which the host's processes reach virtual IPs. */
export const hostSourceAddress = "127.0.0.1";

/** A port of a virtual IP that has a listener behind it. */
export type ServiceAddressPort = {
  readonly protocol: IpProtocol;
  readonly address: string;
  readonly port: number;
};

/** Local containers that share a network policy. */
export type PolicyGroup = {
  /** Names its sets and chains. It stays the same while members come and go. */
  readonly id: number;
  /** Their addresses on the engine's bridge. */
  readonly members: readonly string[];
  /** The virtual IPs that they may connect to. */
  readonly addresses: readonly string[];
  /** The bridge addresses of the local containers that they may connect to. */
  readonly neighbours: readonly string[];
};

/**
 * TCP that the kernel forwards between local containers: `targets.length` of `total` connections.
 */
export type FastPath = {
  readonly address: string;
  readonly port: number;
  readonly targets: readonly string[];
  readonly total: number;
  /** Set if the containers listen on another port. */
  readonly targetPort?: number;
};

/** Without `peers` or `ports`, it matches all. A peer is an address or a CIDR block. */
export type FilterRule = {
  readonly isAllowed: boolean;
  readonly peers?: readonly string[] | undefined;
  readonly ports?: PortRange | undefined;
};

/** Filters new connections of local pods. The first matching rule decides, and the rest is dropped. */
export type PodFilter = {
  readonly direction: Direction;
  /** Their addresses on the engine's bridge. */
  readonly members: readonly string[];
  readonly rules: readonly FilterRule[];
};

/** A TCP port of a virtual IP that network policies deny to a local container, or to the host. */
export type DeniedPort = {
  readonly source: string;
  readonly address: string;
  readonly port: number;
};

/** A published TCP port that the proxy has bound, on one IPv4 address or on all. */
export type ClosedPort = { readonly address?: string; readonly port: number };

/** The host's end of a container's veth pair, and the addresses that the container may send from. */
export type BridgePort = {
  readonly index: number;
  /** The interface's name, which only iptables needs. */
  readonly device?: string | undefined;
  readonly mac: string;
  readonly address: string;
};

export type NatPlan = {
  readonly range: string;
  /** The resolver's address, open to all local clients. */
  readonly resolver: string;
  /** The container bridges. Only they and `lo` may use the range. */
  readonly bridges: readonly string[];
  /** The subnets in which a starting container may appear. */
  readonly subnets: readonly string[];
  /** Each service port with the proxy port that serves it. Equal TCP ports share a listener. */
  readonly servicePorts: readonly (ServiceAddressPort & { readonly listener: number })[];
  /** The ports of all TCP listeners. */
  readonly listeners: readonly number[];
  /** Local containers: the bridge address, and the virtual IPs of the slot and the service. */
  readonly containers: readonly {
    readonly address: string;
    readonly virtualIp: string;
    readonly service: string;
    readonly isInternal: boolean;
  }[];
  readonly bridgePorts?: readonly BridgePort[];
  /** Each container is in exactly one group. */
  readonly groups: readonly PolicyGroup[];
  readonly podFilters?: readonly PodFilter[];
  readonly deniedPorts?: readonly DeniedPort[];
  /** Published ports that refuse new connections. */
  readonly closedPorts?: readonly ClosedPort[];
  readonly privatePorts?: DiscoveryTable["privatePorts"];
  readonly fastPaths: readonly FastPath[];
  /** Local containers, each with a frontend that may lead back to their own virtual IP. */
  readonly hairpins?: readonly { readonly address: string; readonly frontend: string }[];
  /** Virtual IPs whose only container is local. It receives TCP on every port. */
  readonly soleTargets?: readonly { readonly address: string; readonly target: string }[];
  readonly expects: DiscoveryTable["expects"];
};

/**
 * Two plans that omit the virtual IPs of the same unchanged services. Each rule for a virtual IP
 * stands alone, so they differ exactly as the complete plans do.
 */
export type NatUpdate = { readonly before: NatPlan; readonly after: NatPlan };

/** Returns the subnets whose unknown containers may reach nothing. */
export function listQuarantinedSubnets({ expects, subnets }: NatPlan): readonly string[] {
  return expects === "internal" ? subnets : [];
}
