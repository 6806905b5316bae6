// Schema of a frontend: a DNS name, a virtual IP and ports in front of the pods that it selects.

import { z } from "zod";
import { balanceLocalities } from "../../spec/limits.ts";
import { allowListSpec, formerRouteSpec } from "../../spec/network/ingress-spec.ts";
import { classUsesSchema } from "../automation/route-class.ts";

const text = z.string();
const port = z.int().min(1).max(65_535);
const optionalTrue = z.literal(true).optional();

const frontendPortSchema = z.object({
  name: text.optional(),
  protocol: z.enum(["tcp", "udp"]),
  port,
  /** The pods' port. Each pod resolves a name for itself. */
  target: z.union([port, text]),
  /** Defaults to detecting HTTP/1 on published ports. */
  appProtocol: z.enum(["tcp", "h2c"]).optional(),
  /** Published on every node. `apply` replaces 0 with a free port. */
  nodePort: z.union([z.literal(0), port]).optional(),
  /** Publishes `port` itself too. `apply` grants that once nothing else has the port. */
  publication: z.enum(["requested", "granted"]).optional(),
});

export const frontendRecordSchema = z.object({
  type: z.literal("frontend"),
  /** In a command, the requested address. Every stored frontend has one, even if it is unused. */
  address: z.ipv4().optional(),
  /** Its name resolves to the pods' addresses. */
  isHeadless: optionalTrue,
  /** Its name is an alias of this host name or IPv4 address. */
  externalName: text.optional(),
  /** The labels of its pods. An empty selector selects none. */
  selector: z.record(text, text),
  ports: z.array(frontendPortSchema),
  /** Restricts its published ports. */
  allow: allowListSpec.optional(),
  /** Its published ports are open to everyone, also where the default is private. */
  isPublic: optionalTrue,
  /** An upgrade has left them open to everyone, until the next write replaces the record. */
  keepsPortsOpen: optionalTrue,
  /** Release 0.6 kept its port 9200 private, and it stays so until the next write. */
  keeps9200Private: optionalTrue,
  /** Deleted routes that kept its ports private in release 0.6, and do until its next write. */
  formerRoutes: z.array(formerRouteSpec).optional(),
  classes: classUsesSchema.optional(),
  includesUnready: optionalTrue,
  /** Routes all connections from one client address to the same pod. */
  isSticky: optionalTrue,
  /** A client that was idle for this long is balanced again. */
  affinityTimeoutMs: z.int().positive().optional(),
  locality: z.enum(balanceLocalities).optional(),
});

export type FrontendRecord = z.infer<typeof frontendRecordSchema>;
export type FrontendPort = z.infer<typeof frontendPortSchema>;
