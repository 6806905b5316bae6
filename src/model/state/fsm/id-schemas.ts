// Schemas of the branded ids in commands.

import { z } from "zod";
import { nodeId, type ServiceKey, taskId } from "../../../lib/index.ts";

export const nodeIdSchema = z.string().max(128).transform(nodeId);
export const taskIdSchema = z.string().max(64).transform(taskId);
export const serviceKeySchema = z
  .string()
  .max(256)
  .regex(/^[^/]+\/[^/]+$/)
  .transform((text) => text as ServiceKey);
