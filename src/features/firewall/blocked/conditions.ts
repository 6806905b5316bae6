// The rule conditions that iptables and nftables have in common.

import { isInRange, parseCidr } from "../../../model/state/index.ts";
import { isEngineBridge } from "../../../proxy/discovery/index.ts";
import type { Condition, PortRange } from "./packet-filter.ts";

export function constant(result: boolean | "some"): Condition {
  return { test: () => result };
}

export function negate(condition: Condition): Condition {
  return {
    ...condition,
    test: (packet) => {
      const result = condition.test(packet);
      return result === "some" ? result : !result;
    },
  };
}

export function matchPorts(ports: readonly PortRange[]): Condition {
  return {
    ports,
    test: ({ port }) => ports.some(({ first, last }) => first <= port && port <= last),
  };
}

/** The tools print numbers on a host without /etc/protocols. */
const protocolNumbers = { tcp: "6", udp: "17" };

export function matchProtocols(names: readonly string[]): Condition {
  return {
    test: ({ protocol }) => names.includes(protocol) || names.includes(protocolNumbers[protocol]),
  };
}

export function matchDestinations(networks: readonly string[]): Condition {
  return {
    test: ({ address }) =>
      networks.some((network) => network === address || isInRange(parseCidr(network), address)),
  };
}

/** Clients may also arrive on another external interface, such as a VPN's. */
export function matchDevices(patterns: readonly string[]): Condition {
  const hasExternal = patterns.some((name) => name !== "lo" && !isEngineBridge(name));
  return {
    test: ({ device, isFromPeer }) =>
      patterns.some((name) =>
        /[+*]$/.test(name) ? device.startsWith(name.slice(0, -1)) : name === device,
      ) ||
      (hasExternal && !isFromPeer && "some"),
  };
}
