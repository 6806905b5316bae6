import { z } from "zod";
import { namespaceName } from "./names.ts";

const nothing = z.object({});
const plain = { params: nothing, query: nothing, body: undefined } as const;

/** The routes about who may join, and who may ask. */
export const tokenRoutes = {
  createToken: {
    ...plain,
    body: z.strictObject({
      role: z.enum(["node", "viewer", "deploy", "admin"]),
      ttlMs: z
        .number()
        .int()
        .min(1_000)
        .max(365 * 86_400_000),
      uses: z.number().int().min(1).optional(),
      /** Who or what holds it, for people. */
      name: z
        .string()
        .regex(
          /^[\p{L}\p{N}][\p{L}\p{M}\p{N}_.@+-]{0,62}$/u,
          "has at most 63 letters, digits and _ . @ + -, and begins with a letter or a digit",
        )
        .optional(),
      /** Of the roles `viewer` and `deploy`; absent: all. */
      namespaces: z.array(namespaceName).min(1).max(100).optional(),
    }),
  },
  listTokens: plain,
  revokeToken: { ...plain, params: z.object({ id: z.string().max(64) }) },
  /** What the one who asks may do. */
  whoami: plain,
} as const;
