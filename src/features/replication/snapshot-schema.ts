import { z } from "zod";
import { snapshotRefSchema, volumeListSchema } from "../../model/state/replication/volume-group.ts";

/** A snapshot as pools store it and nodes exchange it. */
export const snapshotSchema = snapshotRefSchema.extend({
  uuid: z.string(),
  volumes: volumeListSchema,
  hold: z.enum(["manual", "diverged"]).optional(),
});
