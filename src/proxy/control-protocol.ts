import { z } from "zod";
import { logLevels, nodeId, serviceKey, taskId } from "../lib/index.ts";
import { nodeWarningSchema } from "../model/reasons/schemas.ts";
import { balanceSpec } from "../model/spec/network/balance-spec.ts";
import { routeOptionsSpec } from "../model/spec/network/ingress-spec.ts";
import {
  discoveryBackends,
  discoveryStatusSchema,
  discoveryTableSchema,
  localityTiersSchema,
  refusalsSchema,
} from "./discovery/index.ts";
import type { RouteTable } from "./route-table.ts";
import { servingKeysSchema } from "./serving-keys.ts";

/**
 * Messages between a daemon and its proxy process on the control socket. The two may be of
 * different releases, so keys and literals must not change.
 */

/** Incremented on an incompatible change. The daemon replaces a proxy with another version. */
export const controlProtocolVersion = 1;

/**
 * Incremented by each release that changes proxy behaviour, since a proxy can outlive an upgrade.
 */
export const proxyRevision = 5;

export const proxyWorkersMax = 16;

const port = z.number().int().min(1).max(65_535);
const text = z.string().max(1024);
const level = z.enum(logLevels);
const node = z.string().min(1).max(128).transform(nodeId);
const task = z.string().min(1).max(64).transform(taskId);
const service = text.transform((key) => {
  const [namespace = "", name = ""] = key.split("/", 2);
  return serviceKey(namespace, name);
});

const configurationSchema = z.object({
  nodeId: node,
  /** The address that all listeners bind. */
  listenAddress: text,
  /** Binds all addresses of the host instead of `listenAddress`. */
  isEverywhere: z.boolean().optional(),
  /** The cluster port, for peers and remote clients. */
  edgePort: port,
  /** Serves the host routes. */
  httpPort: port,
  /** Serves the host routes over TLS. Bound only while there are any. */
  httpsPort: port.optional(),
  /**
   * Marker file that records that the HTTPS port was ceded to another program. Set only if the port
   * was not configured explicitly.
   */
  httpsLeftPath: text.optional(),
  /** Addresses and networks of proxies that are trusted to report client addresses. */
  trustedProxies: z.array(text).optional(),
  /** Ports on which trusted proxies send a PROXY protocol header. */
  proxyProtocolPorts: z.array(port).optional(),
  /** Defaults to one thread. With `isOnDemand`, the others start once the first is busy. */
  workers: z
    .object({ count: z.number().int().min(2).max(proxyWorkersMax), isOnDemand: z.boolean() })
    .optional(),
  /** PEM: this node's key, its certificate, and the cluster's CA. */
  tls: z.object({ key: z.string(), cert: z.string(), ca: z.string() }),
  /** The daemon's own libp2p listener. */
  libp2p: z.object({ host: text, port }),
  /** The unix socket on which the daemon serves the API to remote clients. */
  apiSocketPath: text,
  /**
   * The API socket for connections with a PROXY header. Absent if the daemon does not support it.
   */
  clientsSocketPath: text.optional(),
  /** The unix socket on which the daemon relays connections to nodes that cannot be dialled. */
  detourSocketPath: text.optional(),
  /** The unix socket on which the daemon accepts bulk connections. Not sent by 0.2. */
  bulkSocketPath: text.optional(),
  /** Liveness timeout for a node that has requests waiting on it. */
  machinePatienceMs: z.number().positive().optional(),
  /**
   * Service discovery settings. `way` is the most capable backend to try, and `seatPath` is the
   * file that stores the resolver address.
   */
  names: z
    .object({
      way: z.enum(discoveryBackends),
      seatPath: text,
      hasChosenNetwork: z.boolean().optional(),
    })
    .optional(),
});

/** The proxy's settings, which are sent separately from the routes. */
export type ProxyConfiguration = z.infer<typeof configurationSchema>;

const endpointSchema = z.object({
  taskId: task,
  target: port,
  via: z.discriminatedUnion("kind", [
    z.object({ kind: z.literal("local"), address: text, port }),
    z.object({
      kind: z.literal("node"),
      nodeId: node,
      host: text,
      port,
      isDetour: z.boolean().optional(),
      proxyPid: z.number().optional(),
      isUpgrading: z.boolean().optional(),
    }),
  ]),
});

const balancingSchema = z.object({
  ...balanceSpec.shape,
  affinity: z.enum(["cookie", "address"]).optional(),
  tiers: localityTiersSchema.optional(),
  canary: z.object({ taskIds: z.array(text).readonly(), share: z.number() }).optional(),
});

const backendSchema = z.object({
  service,
  isH2c: z.boolean().optional(),
  endpoints: z.array(endpointSchema).readonly(),
  balancing: balancingSchema.optional(),
});

const publishedSchema = z.object({
  port,
  proxyProtocol: z.enum(["v1", "v2"]).optional(),
  appProtocol: z.enum(["auto", "http", "tcp"]),
  readsHttp2: z.boolean().optional(),
  backend: backendSchema,
});

const hostRouteSchema = z.object({
  host: text,
  path: text,
  backend: backendSchema,
  options: routeOptionsSpec.optional(),
  hasNoTls: z.boolean().optional(),
  redirectsToHttps: z.boolean().optional(),
});

const tableSchema = z.object({
  version: z.number().int().positive(),
  stateIndex: z.number().int().nonnegative(),
  publishedPorts: z.array(publishedSchema).readonly(),
  narrowPorts: z
    .array(publishedSchema.extend({ address: text.optional() }))
    .readonly()
    .optional(),
  hostRoutes: z.array(hostRouteSchema).readonly(),
  local: z.array(z.object({ taskId: task, target: port, address: text, port })).readonly(),
  httpsPortHolder: service.optional(),
  silentNodes: z.array(z.object({ nodeId: node, isLost: z.boolean() })).readonly(),
  removedNodes: z.array(node).readonly().optional(),
  unattendedNodes: z
    .array(z.object({ nodeId: node, host: text, port }))
    .readonly()
    .optional(),
  metered: z
    .array(z.object({ service, holdMs: z.number().optional(), isAsleep: z.boolean().optional() }))
    .readonly()
    .optional(),
  names: discoveryTableSchema.optional(),
}) satisfies z.ZodType<RouteTable>;

/** Long-polls for the services that have held traffic. The only request answered out of order. */
const heldServicesSchema = z.object({
  kind: z.literal("wanted"),
  services: z.array(service).readonly(),
});

export const controlRequestSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("hello") }),
  z.object({ kind: z.literal("configure"), configuration: configurationSchema }),
  z.object({ kind: z.literal("table"), table: tableSchema }),
  z.object({ kind: z.literal("keys"), keys: servingKeysSchema }),
  /** Reads the current route table. Older proxies refuse this request. */
  z.object({ kind: z.literal("routes") }),
  z.object({ kind: z.literal("inUse"), taskIds: z.array(task).readonly() }),
  z.object({ kind: z.literal("stats") }),
  /** Reads the load on metered services since the previous `demand` request. */
  z.object({ kind: z.literal("demand") }),
  heldServicesSchema,
  /** Reads per-route metrics since the previous `traffic` request. */
  z.object({ kind: z.literal("traffic") }),
  /** Reads the discovery status and the connections denied since the previous `names` request. */
  z.object({ kind: z.literal("names") }),
  /** Reads the log level, or sets it if `change` is present. Older proxies refuse this request. */
  z.object({
    kind: z.literal("logLevel"),
    change: z.object({ level: level.nullable(), forMs: z.number().optional() }).optional(),
  }),
  /** Hot-restarts into the proxy that `command` starts. On failure the old one keeps serving. */
  z.object({ kind: z.literal("handOver"), command: z.array(z.string()).readonly() }),
  z.object({ kind: z.literal("stop") }),
]);

export type ControlRequest = z.infer<typeof controlRequestSchema>;

const problemSchema = z.object({
  port: z.number(),
  protocol: z.literal("udp").optional(),
  address: text.optional(),
  message: z.string(),
  // A 0.2 proxy omits these fields.
  ...nodeWarningSchema.omit({ message: true }).partial().shape,
});

/** A port that could not be bound. The proxy retries while the port is in the route table. */
export type ProxyPortProblem = z.infer<typeof problemSchema>;

const helloResponseSchema = z.object({
  kind: z.literal("hello"),
  protocol: z.number(),
  /** Absent in the first revision. */
  revision: z.number().optional(),
  pid: z.number(),
  /** Path of the entry script. Absent if the proxy does not support hot restart. */
  program: z.string().optional(),
  /** 0 until the proxy has received a table. */
  tableVersion: z.number(),
});

const tableAckSchema = z.object({
  kind: z.literal("table"),
  version: z.number(),
  names: discoveryStatusSchema.optional(),
  problems: z.array(problemSchema).readonly(),
});

const statsSchema = z.object({
  kind: z.literal("stats"),
  tableVersion: z.number(),
  /** Open client connections, including tunnels from other nodes. */
  connections: z.number(),
  requests: z.number(),
  /** Requests and connections that were retried on another replica. */
  retries: z.number(),
  /** Error responses generated by the proxy: bad request, no route or no replica. */
  refusals: z.number(),
  /** Ports that cannot be served at the moment. Older proxies omit this. */
  problems: z.array(problemSchema).readonly().optional(),
});

const demandSchema = z.record(text, z.object({ concurrency: z.number(), isUsed: z.boolean() }));

export type DemandMetrics = z.infer<typeof demandSchema>;

const trafficSchema = z.object({
  kind: z.literal("traffic"),
  spanMs: z.number(),
  /** One entry per route and worker that had requests. */
  routes: z.array(z.object({ service, name: z.string(), row: z.array(z.number()).readonly() })),
});

export type TrafficCounts = Omit<z.infer<typeof trafficSchema>, "kind">;

export const controlResponseSchema = z.discriminatedUnion("kind", [
  helloResponseSchema,
  z.object({ kind: z.literal("configure"), problems: z.array(problemSchema).readonly() }),
  tableAckSchema,
  z.object({ kind: z.literal("keys") }),
  z.object({ kind: z.literal("routes"), table: tableSchema.optional() }),
  z.object({ kind: z.literal("inUse"), counts: z.record(z.string(), z.number()) }),
  statsSchema,
  z.object({ kind: z.literal("demand"), services: demandSchema }),
  trafficSchema,
  heldServicesSchema,
  z.object({
    kind: z.literal("names"),
    status: discoveryStatusSchema.optional(),
    refusals: refusalsSchema,
  }),
  z.object({ kind: z.literal("stop") }),
  z.object({ kind: z.literal("handOver") }),
  z.object({ kind: z.literal("logLevel"), level, usual: level, untilMs: z.number().optional() }),
  z.object({ kind: z.literal("refused"), message: z.string() }),
]);

export type ControlResponse = z.infer<typeof controlResponseSchema>;
export type TableAck = Omit<z.infer<typeof tableAckSchema>, "kind">;
export type ProxyStats = Omit<z.infer<typeof statsSchema>, "kind">;
