import { z } from "zod";
import { ApiError, type FirewallPort } from "../../api/contract/index.ts";
import { firewallPortSchema } from "../../api/contract/network/firewall.ts";
import { readPortRange } from "../../model/spec/scalars.ts";

export const interfaceNamePattern = /^[A-Za-z][\w.-]{0,14}$/;

const source = z.union([
  z.ipv4(),
  z.ipv6(),
  z.cidrv4(),
  z.cidrv6(),
  z.string().regex(interfaceNamePattern),
]);

export const firewallExceptionsSchema = z.object({
  allowed: z.array(firewallPortSchema),
  trusted: z.array(source),
});

/**
 * Ports and sources that the operator allows through the firewall, beyond what the cluster needs.
 */
export type FirewallExceptions = z.infer<typeof firewallExceptionsSchema>;

/** Parses `--allow` and `--trust`. @throws ApiError `invalid` */
export function parseFirewallExceptions(flags: {
  readonly allow: readonly string[];
  readonly trust: readonly string[];
}): FirewallExceptions {
  const invalid = flags.trust.find((value) => !source.safeParse(value).success);
  if (invalid !== undefined) {
    throw new ApiError(
      "invalid",
      `--trust: "${invalid}" is not an address, network or interface. Use a value such as 10.0.0.0/24 or wg0`,
    );
  }
  return {
    allowed: [...new Set(flags.allow)].map(parseAllowedPort),
    trusted: [...new Set(flags.trust)],
  };
}

function parseAllowedPort(value: string): FirewallPort {
  const range = readPortRange(value.replace(/\/(?:tcp|udp)$/, ""));
  if (range === undefined) {
    throw new ApiError(
      "invalid",
      `--allow: "${value}" is not a port. Use a value such as 9100 or 60000-61000/udp`,
    );
  }
  return { protocol: value.endsWith("/udp") ? "udp" : "tcp", ...range, purpose: "allowed" };
}
