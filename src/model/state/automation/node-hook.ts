import { z } from "zod";

export const nodeHookSchemas = { spec: z.strictObject({}), status: z.object({}) };
