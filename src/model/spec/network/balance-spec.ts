import { z } from "zod";
import { balanceStrategies } from "../limits.ts";

/** `x-balance`: how proxies choose among a service's replicas. Changing it restarts nothing. */
export const balanceSpec = z.strictObject({
  strategy: z.enum(balanceStrategies).optional(),
  /** How much more load a replica on the proxy's own machine may have, and still be preferred. */
  preferLocal: z.number().min(0).max(100).optional(),
  slowStartMs: z.int().nonnegative().optional(),
  /** Server errors in a row after which a replica is set aside; 0: never. */
  maxFails: z.int().nonnegative().optional(),
  /** Further attempts, as a share of all requests. */
  retryBudget: z.number().min(0).max(1).optional(),
  /** Kept connections do not stay with their replica. */
  isPerRequest: z.boolean().optional(),
});

export type BalanceSpec = z.infer<typeof balanceSpec>;

export const usualBalance = {
  preferLocal: 0.25,
  slowStartMs: 10_000,
  maxFails: 5,
  retryBudget: 0.2,
} as const;
