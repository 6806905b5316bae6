// Checks whether this host can hold a floating address. A problem is a clause about the host.

import { createSocket } from "node:dgram";
import { isIPv6 } from "node:net";
import { networkInterfaces } from "node:os";
import ipaddr from "ipaddr.js";
import { type Abortable, messageOf } from "../../../lib/index.ts";
import { findProgram } from "../../../lib/io/find-program.ts";
import { runCommand } from "../../../lib/io/run-command.ts";
import { systemClock } from "../../../lib/io/system.ts";
import { isEngineInterface } from "../../../node/identity/advertise-address.ts";
import type { HostFindings, InspectionRequest } from "../check-address.ts";
import { toHostPrefix, type VrrpInterfaces } from "../keepalived-config.ts";
import { isSameFamily } from "../plan-vrrp.ts";

/** Covers two ARP requests or neighbour solicitations. */
const neighbourWaitMs = 1_200;
const discardPort = 9;

type LocalAddress = {
  readonly device: string;
  readonly address: string;
  readonly cidr: string;
  readonly isLoopback: boolean;
};

export function listLocalAddresses(): readonly LocalAddress[] {
  return Object.entries(networkInterfaces()).flatMap(([label, addresses = []]) =>
    addresses.map(({ address, cidr, internal }) => ({
      device: label.replace(/:.*/, ""),
      address,
      cidr: cidr ?? toHostPrefix(address),
      isLoopback: internal,
    })),
  );
}

export function isKeepalivedInstalled(): boolean {
  return findProgram("keepalived") !== undefined;
}

/** @throws if the address does not fit this host's networks. */
export function chooseInterfaces(
  { address, source }: { readonly address: string; readonly source: string },
  local: readonly LocalAddress[],
): VrrpInterfaces {
  const usable = local.filter((own) => !own.isLoopback && isSameFamily(own.address, address));
  const sourceDevice = usable.find((own) => own.address === source)?.device;
  if (sourceDevice === undefined) {
    const family = isIPv6(address) ? "IPv6" : "IPv4";
    throw new Error(`the advertised address is not an ${family} address of a network interface`);
  }
  const subnets = usable
    .filter(({ cidr }) => cidr !== toHostPrefix(address))
    .filter(({ device }) => device === sourceDevice || !isEngineInterface(device));
  const subnet = subnets.find(({ cidr }) => ipaddr.parse(address).match(ipaddr.parseCIDR(cidr)));
  const family = isIPv6(address) ? ipaddr.IPv6 : ipaddr.IPv4;
  if (subnet === undefined) {
    const known = subnets.map(({ cidr }) =>
      cidr.replace(/^[^/]+/, family.networkAddressFromCIDR(cidr).toString()),
    );
    throw new Error(`it is outside the host's subnets (${known.join(", ")})`);
  }
  const reserved = [
    family.networkAddressFromCIDR(subnet.cidr),
    family.broadcastAddressFromCIDR(subnet.cidr),
  ];
  if (reserved.map(String).includes(address))
    throw new Error("it is the subnet's network or broadcast address");
  return { device: subnet.device, sourceDevice };
}

/** @throws if keepalived must not be started. It would remove the host's own address. */
export function assertCanStart(address: string, local: readonly LocalAddress[]): void {
  if (process.getuid?.() !== 0) throw new Error("the daemon does not run as root");
  if (local.some((own) => own.address === address))
    throw new Error("it is already an address of the host");
}

export async function inspectHost(
  request: InspectionRequest,
  options: Abortable,
): Promise<HostFindings> {
  const { address, checks } = request;
  const local = listLocalAddresses();
  const findings = {
    hasAddress: local.some((own) => own.address === address),
    hasKeepalived: isKeepalivedInstalled(),
  };
  if (checks === "none") return findings;
  try {
    const { device } = chooseInterfaces(request, local);
    if (checks === "unused") {
      assertCanStart(address, local);
      await assertUnused(address, device, options);
    }
    return findings;
  } catch (error) {
    options.signal.throwIfAborted();
    return { ...findings, problem: messageOf(error) };
  }
}

/** Lets the kernel resolve the address. A host answers that even if its firewall drops all else. */
async function assertUnused(address: string, device: string, options: Abortable): Promise<void> {
  const ip = (...args: string[]) =>
    runCommand(["ip", isIPv6(address) ? "-6" : "-4", ...args], options);
  if ((await ip("route", "show", "table", "all", "via", address)).trim() !== "")
    throw new Error("it is the address of a gateway");
  await ip("neighbour", "flush", "to", address, "dev", device);
  await using socket = createSocket(isIPv6(address) ? "udp6" : "udp4");
  await new Promise<void>((resolve, reject) => {
    socket.once("error", reject);
    socket.send("", discardPort, address, (error) => (error ? reject(error) : resolve()));
  });
  await systemClock.sleep(neighbourWaitMs, options);
  const entry = await ip("neighbour", "show", "to", address, "dev", device);
  const owner = /\blladdr (\S+)/.exec(entry)?.[1];
  if (owner !== undefined) throw new Error(`it is in use by ${owner}`);
}
