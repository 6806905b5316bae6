// Selects the service discovery backend (nftables, iptables or a plain route) and explains
// fallbacks.

import { existsSync } from "node:fs";
import { codeOf, messageOf } from "../../../../lib/index.ts";
import { type NamesStatus, type NameWay, nameWays } from "../../names-status.ts";
import { routeCommand } from "../local-range.ts";
import type { Firewall } from "./firewall.ts";
import { openIptables } from "./iptables.ts";
import { openNftables } from "./nftables.ts";

const firewalls = [
  { way: "nftables", open: openNftables },
  { way: "iptables", open: openIptables },
] as const;

export type Choice = Pick<NamesStatus, "way" | "reason" | "remedy"> & {
  readonly firewall?: Firewall;
};

/** Opens the first backend that works on this host, starting at `preferred`. */
export async function chooseWay(wanted: NameWay, resolver: string): Promise<Choice> {
  let why = wanted === "nftables" ? {} : asSet(wanted);
  for (const { way, open } of firewalls.slice(nameWays.indexOf(wanted))) {
    try {
      return { way, firewall: await open(resolver), ...why };
    } catch (error) {
      if (way === wanted) why = explain(error, { install: way, orElse: "sudo skein daemon" });
    }
  }
  return { way: "route", ...why };
}

/** Removes rules that an earlier proxy left in another backend, since they would divert traffic. */
export async function removeOtherWays(kept: NameWay, resolver: string): Promise<void> {
  const remove = async ({ open }: (typeof firewalls)[number]) => {
    const firewall = await open(resolver);
    if ((await firewall.resolvers()).includes(resolver)) await firewall.remove(resolver);
  };
  await Promise.allSettled(firewalls.filter(({ way }) => way !== kept).map(remove));
}

/** Lists the resolver addresses that have rules on this host, in any backend. */
export async function resolversWithRules(own: string): Promise<readonly string[]> {
  const lists = firewalls.map(({ open }) =>
    open(own).then(
      (firewall) => firewall.resolvers(),
      () => [],
    ),
  );
  return (await Promise.all(lists)).flat();
}

type Why = Pick<NamesStatus, "reason" | "remedy">;

export function asSet(way: NameWay): Why {
  return {
    reason: `the daemon was started with --names ${way}`,
    remedy: "skein daemon --names nftables",
  };
}

/** Explains why even the `route` backend failed, and how an administrator can enable it. */
export function explainNoRoute(error: unknown, range: string): Why {
  const route = `ip ${routeCommand("replace", range).join(" ")}`;
  const orElse = `sudo sh -c '${route} && sysctl -w net.ipv4.ip_unprivileged_port_start=53'`;
  return explain(error, { install: "iproute2", orElse });
}

/** `ifDenied` is the remedy for a permission error. */
function explain(
  error: unknown,
  remedies: { readonly install: string; readonly orElse: string },
): Why {
  const reason = messageOf(error);
  if (/not permitted|permission denied|only root/i.test(reason))
    return { reason, remedy: remedies.orElse };
  return codeOf(error) === "not_installed"
    ? { reason, remedy: installing(remedies.install) }
    : { reason };
}

function installing(name: string): string {
  if (existsSync("/usr/bin/dnf")) return `sudo dnf install ${name.replace("iproute2", "iproute")}`;
  return existsSync("/usr/bin/pacman") ? `sudo pacman -S ${name}` : `sudo apt-get install ${name}`;
}
