import { z } from "zod";
import { pieceSchema } from "../../lib/piece.ts";
import { namespaceName } from "./names.ts";

const nothing = z.object({});

export const deliveryCheckSchema = z.strictObject({
  volume: z.string().min(1).max(255),
  /** Where in the volume the listing is to lie. */
  within: z.string().max(4_096),
  listing: pieceSchema,
  /** Notes that the application's side of the conflicts gives way when this listing comes. */
  overwrite: z.boolean(),
});

export type DeliveryCheck = z.infer<typeof deliveryCheckSchema>;

/** The routes about files that lie beside a manifest. */
export const deliveryRoutes = {
  /** What the services of a namespace have been given. */
  listDeliveries: {
    params: z.object({ namespace: namespaceName }),
    query: nothing,
    body: undefined,
  },
  /** What a listing would meet on the nodes that have a volume. */
  checkDelivery: { params: nothing, query: nothing, body: deliveryCheckSchema },
} as const;
