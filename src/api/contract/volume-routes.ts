import { z } from "zod";
import { pieceSchema } from "../../lib/piece.ts";

const nothing = z.object({});
const volume = z
  .string()
  .regex(/^[a-zA-Z0-9][\w.-]{0,254}$/, "must be a name of letters, digits, _, . and -");
const params = z.object({ volume });
const node = z.string().min(1).max(256);
const flag = z.boolean().optional();

/** A `node` or `from` that is absent is the one machine that has the volume in use, or at all. */
export const volumeRoutes = {
  listVolumes: { params: nothing, query: nothing, body: undefined },
  /** On every machine that has it, with its size. */
  getVolume: { params, query: nothing, body: undefined },
  removeVolume: { params, query: z.object({ node }), body: undefined },
  copyVolume: {
    params,
    query: nothing,
    body: z.strictObject({ to: node, from: node.optional(), replace: flag, leaveUnnamed: flag }),
    stream: true,
  },
  exportVolume: {
    params,
    query: nothing,
    body: z.strictObject({ node: node.optional(), stop: flag }),
    stream: true,
  },
  /** The pieces, uploaded before, are a tar archive when put together. */
  importVolume: {
    params,
    query: nothing,
    body: z.strictObject({ pieces: z.array(pieceSchema), node: node.optional(), replace: flag }),
    stream: true,
  },
} as const;
