import { z } from "zod";

/** A program on the calling node's host, or an HTTP endpoint. Either gets one JSON document. */
export const hookSchema = z.union([
  z.strictObject({ command: z.array(z.string().max(4_096)).min(1).max(100) }),
  z.strictObject({
    url: z
      .string()
      .max(2_048)
      .regex(/^https?:\/\/[^\s/@]+(?:\/\S*)?$/),
  }),
]);

export type Hook = z.infer<typeof hookSchema>;

/** Sent to a hook's URL as a bearer token. */
export const hookTokenSchema = z
  .string()
  .regex(/^[!-~]{1,4096}$/, "a token must be one word of printable ASCII");
