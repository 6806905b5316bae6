// The service discovery status and the policy denials that a proxy reports to its daemon.

import { z } from "zod";

/** The backends that redirect virtual IP traffic to the proxy, in order of preference. */
export const discoveryBackends = ["nftables", "iptables", "route", "off"] as const;
export type DiscoveryBackend = (typeof discoveryBackends)[number];

export const discoveryStatusSchema = z.object({
  way: z.enum(discoveryBackends),
  /** The DNS server address for containers. Absent while service discovery is off. */
  resolver: z.string().optional(),
  /** Why no better backend is in use, as a sentence fragment. */
  reason: z.string().optional(),
  /** The command that enables a better backend. */
  remedy: z.string().optional(),
  /** The firewall sees all traffic of containers, so network policies hold. */
  filtersPods: z.boolean().optional(),
  /** Problems with the active backend, as full sentences. */
  problems: z.array(z.string()).readonly(),
});

/** The state of service discovery on a host. `way` is the active backend. */
export type DiscoveryStatus = Readonly<z.infer<typeof discoveryStatusSchema>>;

export const refusalsSchema = z
  .array(
    z.object({
      /** A service key, or `machine` for a host process. */
      from: z.string(),
      /** A service key. */
      to: z.string(),
      /** `unproven`: the source node does not run the task that it claimed. */
      why: z.enum([
        "no_common_network",
        "not_allowed",
        "unproven",
        "ingress_policy",
        "egress_policy",
      ]),
      count: z.int(),
    }),
  )
  .readonly();

/** A count of connections and DNS queries that network policy denied. */
export type PolicyRefusal = Readonly<z.infer<typeof refusalsSchema>[number]>;
