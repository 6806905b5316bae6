import { z } from "zod";

/** How calls to fixed addresses come to the proxy, the best way first. */
export const nameWays = ["nftables", "iptables", "route", "off"] as const;
export type NameWay = (typeof nameWays)[number];

export const namesStatusSchema = z.object({
  way: z.enum(nameWays),
  /** Whom containers are to ask for names; absent while they are off. */
  resolver: z.string().optional(),
  /** Why not a better way, as a part of a sentence, */
  reason: z.string().optional(),
  /** and the command that gives it. */
  remedy: z.string().optional(),
  /** What does not work although the way is in use, in sentences. */
  problems: z.array(z.string()).readonly(),
});

/** What a proxy has made of its machine. */
export type NamesStatus = Readonly<z.infer<typeof namesStatusSchema>>;

export const refusalsSchema = z
  .array(
    z.object({
      /** The key of a service, or `machine` for a program of a machine. */
      from: z.string(),
      /** The key of a service. */
      to: z.string(),
      /** `unproven`: the calling node does not run the task that it named. */
      why: z.enum(["no_common_network", "not_allowed", "unproven"]),
      count: z.int(),
    }),
  )
  .readonly();

/** Connections, and questions for a name, that a rule has refused. */
export type Refusal = Readonly<z.infer<typeof refusalsSchema>[number]>;
