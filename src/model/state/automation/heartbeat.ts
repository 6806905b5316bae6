import { z } from "zod";

export const heartbeatSchemas = { spec: z.strictObject({}), status: z.object({}) };
