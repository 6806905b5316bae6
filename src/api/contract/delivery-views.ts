import { z } from "zod";
import { taskTemplateSchema } from "../../model/spec/service-spec.ts";

export const deliveriesViewSchema = z.object({
  mounts: z.array(
    z.object({ service: z.string(), mount: taskTemplateSchema.shape.mounts.element }),
  ),
  /** The namespace's volumes that hold data, also of services that are gone, and where. */
  volumes: z.array(z.object({ name: z.string(), nodes: z.array(z.string()) })),
});

const somePaths = z.object({ first: z.array(z.string()), count: z.int() });

export const obstaclesSchema = z.object({
  /** Changed on both sides. */
  conflicts: somePaths,
  /** To be removed, which the node's daemon cannot do. */
  stuck: somePaths,
});

export const checkedDeliverySchema = z.object({
  answers: z.array(obstaclesSchema.extend({ node: z.string() })),
  silent: z.array(z.object({ node: z.string(), reason: z.string() })),
});

export type DeliveriesView = z.infer<typeof deliveriesViewSchema>;
export type Obstacles = z.infer<typeof obstaclesSchema>;
export type CheckedDelivery = z.infer<typeof checkedDeliverySchema>;
