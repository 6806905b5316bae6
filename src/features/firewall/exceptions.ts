import { z } from "zod";
import { ApiError, type OpenPort } from "../../api/contract/index.ts";
import { openPortSchema } from "../../api/contract/network/firewall.ts";
import { readPortRange } from "../../model/spec/values.ts";

export const interfaceName = /^[A-Za-z][\w.-]{0,14}$/;

const source = z.union([
  z.ipv4(),
  z.ipv6(),
  z.cidrv4(),
  z.cidrv6(),
  z.string().regex(interfaceName),
]);

export const exceptionsSchema = z.object({
  allowed: z.array(openPortSchema),
  trusted: z.array(source),
});

/**
 * Ports and sources that the operator allows through the firewall, beyond what the cluster needs.
 */
export type Exceptions = z.infer<typeof exceptionsSchema>;

/** Parses `--allow` and `--trust`. @throws ApiError `invalid` */
export function readExceptions(words: {
  readonly allow: readonly string[];
  readonly trust: readonly string[];
}): Exceptions {
  const wrong = words.trust.find((word) => !source.safeParse(word).success);
  if (wrong !== undefined) {
    throw new ApiError(
      "invalid",
      `--trust: "${wrong}" is not an address, network or interface. Use a value such as 10.0.0.0/24 or wg0`,
    );
  }
  return {
    allowed: [...new Set(words.allow)].map(readAllowed),
    trusted: [...new Set(words.trust)],
  };
}

function readAllowed(word: string): OpenPort {
  const range = readPortRange(word.replace(/\/(?:tcp|udp)$/, ""));
  if (range === undefined) {
    throw new ApiError(
      "invalid",
      `--allow: "${word}" is not a port. Use a value such as 9100 or 60000-61000/udp`,
    );
  }
  return { protocol: word.endsWith("/udp") ? "udp" : "tcp", ...range, purpose: "allowed" };
}
