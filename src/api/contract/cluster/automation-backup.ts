// API contract for backing up and restoring Git sources, policies, receivers and hooks.

import { z } from "zod";
import { automationSchema } from "../../../model/state/automation/automation.ts";
import { publicKey } from "../common/public-key.ts";
import type { RouteContracts } from "../route-contract.ts";

export const routes = {
  backupAutomations: {
    method: "POST",
    path: "/v1/backup/automations/export",
    summary:
      "Export sources, policies, receivers and hooks, with credentials sealed for a public key",
    body: z.strictObject({ publicKey: publicKey.optional() }),
    response: z.object({
      records: z.array(automationSchema),
      /** The records with credentials, which were left out for lack of a key. */
      omitted: z.array(z.string()),
    }),
  },
  restoreAutomation: {
    method: "POST",
    path: "/v1/backup/automations",
    summary: "Create a source, policy, receiver or hook from a backup, unless one has its name",
    body: z.strictObject({
      record: automationSchema,
      /** In plain text. They take the place of the record's sealed ones. */
      credentials: z.record(z.string(), z.string()).optional(),
    }),
    response: z.object({ isNew: z.boolean() }),
  },
} as const satisfies RouteContracts;
