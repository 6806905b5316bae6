// The records of the cluster's age keys. See docs/design/git-sources.md#replacing-the-age-key.

import { z } from "zod";

export const ageKeySchemas = {
  spec: z.strictObject({
    /** Counts the keys from 1. It is absent for the first. */
    serial: z.int().min(2).optional(),
  }),
  status: z.object({}),
};
