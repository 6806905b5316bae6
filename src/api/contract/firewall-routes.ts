import { z } from "zod";

const nothing = z.object({});
const plain = { params: nothing, query: nothing, body: undefined } as const;
const words = z.array(z.string().max(64)).max(200).default([]);

/** The routes about the firewall of the machine that is asked. */
export const firewallRoutes = {
  getFirewall: plain,
  /** For a minute, unless it is confirmed. The words are those of `--allow` and `--trust`. */
  tryFirewall: { ...plain, body: z.strictObject({ allow: words, trust: words }) },
  confirmFirewall: plain,
  disableFirewall: plain,
} as const;
