import { z } from "zod";

export const ageKeySchemas = { spec: z.strictObject({}), status: z.object({}) };
