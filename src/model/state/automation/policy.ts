import { z } from "zod";

export const policySchemas = { spec: z.strictObject({}), status: z.object({}) };
