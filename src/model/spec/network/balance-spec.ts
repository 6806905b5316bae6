import { z } from "zod";
import { balanceLocalities, balanceStrategies } from "../limits.ts";

/** `x-balance`: how proxies choose among a service's replicas. Changing it restarts nothing. */
export const balanceSpec = z.strictObject({
  strategy: z.enum(balanceStrategies).optional(),
  /** Keeps traffic in the zone, or on the node and else in the zone, if a replica serves there. */
  locality: z.enum(balanceLocalities).optional(),
  /** How much more load a replica on the proxy's own node may have and still be preferred. */
  preferLocal: z.number().min(0).max(100).optional(),
  slowStartMs: z.int().nonnegative().optional(),
  /** Consecutive server errors after which a replica is ejected. 0 disables ejection. */
  maxFails: z.int().nonnegative().optional(),
  /** Maximum retries, as a fraction of all requests. */
  retryBudget: z.number().min(0).max(1).optional(),
  /** Balances each request of a keep-alive connection separately. */
  isPerRequest: z.boolean().optional(),
});

export type BalanceSpec = z.infer<typeof balanceSpec>;

export const defaultBalance = {
  preferLocal: 0.25,
  slowStartMs: 10_000,
  maxFails: 5,
  retryBudget: 0.2,
} as const;
