import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";

export const scrapingSchema = z.object({
  /** The cluster's CA, and the name that it has put into the certificate of every machine. */
  caPem: z.string(),
  serverName: z.string(),
  /** Of all machines, the voters first. */
  addresses: z.array(z.string()),
});

export const routes = {
  scraping: {
    method: "GET",
    path: "/v1/scraping",
    summary: "Get the settings that Prometheus needs to trust the nodes",
    response: scrapingSchema,
  },
} as const satisfies RouteContracts;
