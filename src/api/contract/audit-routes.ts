import { z } from "zod";
import { namespaceName } from "./names.ts";

const time = z.iso.datetime({ offset: true });
/** Several, with commas between. */
const names = z.string().max(4_000).default("");

export const auditRoutes = {
  /** Who changed what, when and from where. */
  listAudit: {
    params: z.object({}),
    query: z.object({
      namespace: namespaceName.optional(),
      /** `web`, `shop/web`, `node/n1`, `secret/shop_db`: a service's name means its tasks too. */
      object: names,
      action: names,
      /** Ids or names of tokens, addresses of clients, or `local`. */
      by: names,
      since: time.optional(),
      until: time.optional(),
      /** The newest so many. */
      limit: z.coerce.number().int().min(1).max(10_000).default(1_000),
    }),
    body: undefined,
  },
} as const;
