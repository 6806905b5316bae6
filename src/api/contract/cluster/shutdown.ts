// API contract by which a host tells its node that it is about to reboot or power off.

import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";

export const routes = {
  prepareShutdown: {
    method: "POST",
    path: "/v1/shutdown",
    summary: "Prepare the local node for its host's shutdown, or cancel that",
    /** `release`: only the daemon stops, so only what cannot run without it is handed over. */
    body: z.strictObject({ action: z.enum(["prepare", "cancel", "release"]) }),
    /** Sent when the host may go down, which can take minutes, or on cancellation. */
    response: z.object({ isPrepared: z.boolean() }),
  },
} as const satisfies RouteContracts;
