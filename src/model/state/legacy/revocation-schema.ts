import { z } from "zod";

/** What release 0.6 recorded of a route that had lost users or networks. */
export const revocationSchema = z.looseObject({
  namespace: z.string(),
  /** `HOST/PATH`, `Ingress NAME` or `Ingress HOST/PATH`. */
  route: z.string(),
  /** The digests of the entries that it kept out. */
  removed: z.array(z.string()),
});

export type Revocation = z.infer<typeof revocationSchema>;
