import { z } from "zod";
import { digestSchema, pieceSchema } from "../../lib/piece.ts";

const nothing = z.object({});

/** The routes about pieces. Their bytes are no JSON, and go by `piecesPath`. */
export const contentRoutes = {
  /** Which of these the machine that is asked does not have. */
  missingContent: {
    params: nothing,
    query: nothing,
    body: z.strictObject({ digests: z.array(digestSchema) }),
  },
  /** Answered when a majority of the voters has them: from then on a change may name them. */
  spreadContent: {
    params: nothing,
    query: nothing,
    body: z.strictObject({ pieces: z.array(pieceSchema) }),
  },
} as const;
