// Records that route host names and paths to frontends, apart from any service spec.

import { z } from "zod";
import { proxyOptionsSpec } from "../../spec/network/ingress-spec.ts";
import { labelSelectorSchema } from "../../spec/pods/label-selector.ts";
import { classUsesSchema } from "../automation/route-class.ts";

const text = z.string();
const optionalTrue = z.literal(true).optional();

/** The cluster's issuer stands in while the secret is missing, or if none is named. */
const tlsSchema = z.object({ secret: text.optional(), redirects: z.boolean().optional() });

/** A frontend in the route's namespace, and its port. */
const backendSchema = z.object({ name: text, port: z.union([z.int(), text]) });

const ruleSchema = z.object({
  /** As in an ingress rule, or `anyHost`. */
  host: text,
  path: text,
  isExact: optionalTrue,
  /** Gives way to every other rule for the same host and path. */
  isFallback: optionalTrue,
  /** Absent for plain HTTP. */
  tls: tlsSchema.optional(),
  /**
   * Supplies the `users` of its targets, which are empty here. `key` names an htpasswd file.
   * Without it, each key is a user and holds a hash.
   */
  usersSecret: z.object({ name: text, key: text.optional() }).optional(),
  /** Several share the requests by weight. */
  targets: z.array(
    z.object({
      /** Absent if nothing is forwarded. */
      backend: backendSchema.optional(),
      options: proxyOptionsSpec.optional(),
    }),
  ),
});

const parentSchema = z.object({
  namespace: text,
  name: text,
  listener: text.optional(),
  port: z.int().optional(),
  /** Those that the gateway last had. They apply while it is missing. */
  classes: classUsesSchema.optional(),
  /** The route was served without this gateway before an upgrade, and is until its next change. */
  isOptional: optionalTrue,
});

export const routeRecordSchema = z.object({
  type: z.literal("route"),
  rules: z.array(ruleSchema),
  classes: classUsesSchema.optional(),
  /** If set, the rules get their TLS from these gateways, which may also narrow their hosts. */
  parents: z.array(parentSchema).optional(),
  /** For a placeholder: the backends of its origin, whose published ports stay limited. */
  heldBackends: z.array(backendSchema).optional(),
});

const listenerSchema = z.object({
  name: text,
  port: z.int(),
  host: text,
  tls: tlsSchema.optional(),
  /** Selects the namespaces whose routes may attach. */
  namespaces: labelSelectorSchema,
});

export const gatewayRecordSchema = z.object({
  type: z.literal("gateway"),
  listeners: z.array(listenerSchema),
  classes: classUsesSchema.optional(),
});

export type RouteRecord = z.infer<typeof routeRecordSchema>;
export type RouteRule = z.infer<typeof ruleSchema>;
export type RouteTarget = RouteRule["targets"][number];
export type RouteParent = z.infer<typeof parentSchema>;
export type GatewayListener = z.infer<typeof listenerSchema>;
export type HeldBackend = NonNullable<RouteRecord["heldBackends"]>[number];
