import { z } from "zod";

export const sourceSchemas = { spec: z.strictObject({}), status: z.object({}) };
