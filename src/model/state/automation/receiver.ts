import { z } from "zod";

export const receiverSchemas = { spec: z.strictObject({}), status: z.object({}) };
