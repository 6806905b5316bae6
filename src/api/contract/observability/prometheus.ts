// API contract for the settings that Prometheus needs to scrape the nodes.

import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";

export const scrapeSettingsSchema = z.object({
  /** The cluster's CA. `serverName` is a name in every node's certificate. */
  caPem: z.string(),
  serverName: z.string(),
  /** The addresses of all nodes, voters first. */
  addresses: z.array(z.string()),
});

export const routes = {
  scraping: {
    method: "GET",
    path: "/v1/scraping",
    summary: "Get the settings that Prometheus needs to trust the nodes",
    response: scrapeSettingsSchema,
  },
} as const satisfies RouteContracts;
