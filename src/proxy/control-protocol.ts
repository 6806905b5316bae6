import { z } from "zod";
import { logLevels } from "../lib/index.ts";
import { nodeWarningSchema } from "../model/reasons/schemas.ts";
import {
  accessPageSchema,
  accessRangeSchema,
  accessSelectionSchema,
} from "./access-log-protocol.ts";
import { discoveryBackends, discoveryStatusSchema, refusalsSchema } from "./discovery/index.ts";
import { servingKeysSchema } from "./serving-keys.ts";
import { patchPartSchema } from "./table/table-patch.ts";
import { fieldSchemas, tableSchema } from "./table/table-schema.ts";
import { valuePatchSchema } from "./table/value-patch.ts";

/**
 * Messages between a daemon and its proxy process on the control socket. The two may be of
 * different releases, so keys and literals must not change.
 */

/** Incremented on an incompatible change. The daemon replaces a proxy with another version. */
export const controlProtocolVersion = 1;

/**
 * Incremented by each release that changes proxy behaviour, since a proxy can outlive an upgrade.
 */
export const proxyRevision = 8;

export const proxyWorkersMax = 16;

const { port, text, node, task, service } = fieldSchemas;
const level = z.enum(logLevels);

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
  /** PEM: this node's key, its certificate, and the cluster's CAs. */
  tls: z.object({
    key: z.string(),
    cert: z.string(),
    ca: z.string(),
    /** Asks a peer for its certificate from the same CA. Absent for the cluster's first CA. */
    serverName: text.optional(),
    /** During a key rotation, this node's certificate from each CA, oldest first. */
    served: z.array(z.object({ serverName: text, key: z.string(), cert: z.string() })).optional(),
  }),
  /** The daemon's own libp2p listener. */
  libp2p: z.object({ host: text, port }),
  /** The unix socket on which the daemon serves the API to remote clients. */
  apiSocketPath: text,
  /** The API socket for connections with a PROXY header. */
  clientsSocketPath: text.optional(),
  /** The unix socket on which the daemon relays connections to nodes that cannot be dialled. */
  detourSocketPath: text.optional(),
  /** The unix socket on which the daemon accepts bulk connections. */
  bulkSocketPath: text.optional(),
  /** Where the daemon accepts the connections of pods to the Kubernetes API. */
  podApiSocketPath: text.optional(),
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

/** Long-polls for the services that have held traffic. The only request answered out of order. */
const heldServicesSchema = z.object({
  kind: z.literal("wanted"),
  services: z.array(service).readonly(),
});

/**
 * What an old proxy must still follow. It gets no route tables, because it accepts nothing new, and
 * because it may outlive several releases that change their format.
 */
const restrictionsSchema = tableSchema.pick({ silentNodes: true, removedNodes: true }).extend({
  /** The ports that the node still serves, as `formatPortKey` writes them. */
  ports: z.array(z.string()).readonly(),
});

export type OldProxyRestrictions = z.infer<typeof restrictionsSchema>;

export const controlRequestSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("hello") }),
  z.object({ kind: z.literal("configure"), configuration: configurationSchema }),
  /** A whole table, which a proxy replays to its successor in a hot restart. */
  z.object({ kind: z.literal("table"), table: tableSchema }),
  /** A part of a table patch. The table takes effect with the last part. */
  z.object({ kind: z.literal("patchTable"), part: patchPartSchema }),
  /** Reads the next part of the current table, or its first part. */
  z.object({ kind: z.literal("readTable"), isFirst: z.boolean() }),
  z.object({ kind: z.literal("keys"), keys: servingKeysSchema }),
  /** Refused unless the proxy's keys have the version `base`. */
  z.object({ kind: z.literal("patchKeys"), base: z.int(), patch: valuePatchSchema }),
  z.object({ kind: z.literal("inUse"), taskIds: z.array(task).readonly() }),
  z.object({ kind: z.literal("stats") }),
  /** Reads the load on metered services since the previous `demand` request. */
  z.object({ kind: z.literal("demand") }),
  heldServicesSchema,
  /** Reads per-route metrics since the previous `traffic` request. */
  z.object({ kind: z.literal("traffic") }),
  z.object({ kind: z.literal("selectAccessLogs"), selection: accessSelectionSchema }),
  z.object({ kind: z.literal("readAccessLog"), range: accessRangeSchema }),
  /** Reads the discovery status and the connections denied since the previous `names` request. */
  z.object({ kind: z.literal("names") }),
  /** Reads the log level, or sets it if `change` is present. */
  z.object({
    kind: z.literal("logLevel"),
    change: z.object({ level: level.nullable(), forMs: z.number().optional() }).optional(),
  }),
  /** Hot-restarts into the proxy that `command` starts. On failure the old one keeps serving. */
  z.object({ kind: z.literal("handOver"), command: z.array(z.string()).readonly() }),
  /** Lists the replaced proxies that still serve connections. */
  z.object({ kind: z.literal("oldProxies") }),
  /** Stops those proxies, which resets their connections. */
  z.object({ kind: z.literal("closeOldProxies") }),
  /** From the current proxy to an old one. Without `restrictions` it only reads the status. */
  z.object({ kind: z.literal("supervise"), restrictions: restrictionsSchema.optional() }),
  z.object({ kind: z.literal("stop") }),
]);

export type ControlRequest = z.infer<typeof controlRequestSchema>;

const problemSchema = nodeWarningSchema.extend({
  port: z.number(),
  protocol: z.literal("udp").optional(),
  address: text.optional(),
});

/** A port that could not be bound. The proxy retries while the port is in the route table. */
export type ProxyPortProblem = z.infer<typeof problemSchema>;

/** The response of every release must parse, so that the daemon can tell an unsupported proxy. */
const helloResponseSchema = z.object({
  kind: z.literal("hello"),
  protocol: z.number(),
  revision: z.number().default(1),
  pid: z.number(),
  /** Path of the entry script. */
  program: z.string().optional(),
  /** 0 until the proxy has received a table. */
  tableVersion: z.number(),
});

export type ProxyHello = z.infer<typeof helloResponseSchema>;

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
  /** Ports that cannot be served at the moment. */
  problems: z.array(problemSchema).readonly(),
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

const openConnectionsSchema = z.object({
  connections: z.int(),
  /** The services at either end of its service connections. */
  services: z.array(z.string()).readonly(),
});

export type OpenConnections = z.infer<typeof openConnectionsSchema>;

/** An old proxy's connections are absent until it has first responded. */
const oldProxySchema = openConnectionsSchema.partial().extend({
  pid: z.int(),
  replacedAtMs: z.number(),
});

/** A proxy that a hot restart has replaced, and that still serves the connections it had. */
export type OldProxy = z.infer<typeof oldProxySchema>;

export const controlResponseSchema = z.discriminatedUnion("kind", [
  helloResponseSchema,
  z.object({ kind: z.literal("configure"), problems: z.array(problemSchema).readonly() }),
  tableAckSchema,
  tableAckSchema.extend({ kind: z.literal("patchTable"), isMismatch: z.boolean() }),
  z.object({ kind: z.literal("readTable"), part: patchPartSchema.optional() }),
  z.object({ kind: z.literal("keys"), version: z.int() }),
  z.object({ kind: z.literal("patchKeys"), version: z.int() }),
  z.object({ kind: z.literal("inUse"), counts: z.record(z.string(), z.number()) }),
  statsSchema,
  z.object({ kind: z.literal("demand"), services: demandSchema }),
  trafficSchema,
  z.object({ kind: z.literal("selectAccessLogs"), ranges: z.array(accessRangeSchema) }),
  z.object({ kind: z.literal("readAccessLog"), page: accessPageSchema }),
  heldServicesSchema,
  z.object({
    kind: z.literal("names"),
    status: discoveryStatusSchema.optional(),
    refusals: refusalsSchema,
  }),
  z.object({ kind: z.literal("stop") }),
  z.object({ kind: z.literal("handOver") }),
  z.object({ kind: z.literal("oldProxies"), proxies: z.array(oldProxySchema).readonly() }),
  z.object({ kind: z.literal("closeOldProxies") }),
  openConnectionsSchema.extend({ kind: z.literal("supervise") }),
  z.object({ kind: z.literal("logLevel"), level, usual: level, untilMs: z.number().optional() }),
  z.object({ kind: z.literal("refused"), message: z.string() }),
]);

export type ControlResponse = z.infer<typeof controlResponseSchema>;
export type TableAck = Omit<z.infer<typeof tableAckSchema>, "kind">;
export type ProxyStats = Omit<z.infer<typeof statsSchema>, "kind">;
