import { z } from "zod";
import { logLevels, nodeId, serviceKey, taskId } from "../lib/index.ts";
import { nodeWarningSchema } from "../model/reasons/schemas.ts";
import { balanceSpec } from "../model/spec/network/balance-spec.ts";
import { routeOptionsSpec } from "../model/spec/network/ingress-spec.ts";
import { namesStatusSchema, nameTableSchema, nameWays, refusalsSchema } from "./discovery/index.ts";
import type { RouteTable } from "./route-table.ts";
import { servingKeysSchema } from "./serving-keys.ts";

/** What a daemon and its proxy process say to each other over the control socket. */

/** Counts up when a change makes old and new unable to talk; the daemon then replaces the proxy. */
export const controlProtocolVersion = 1;

/** Counts up with each release that changes what a proxy does: one that runs outlives an upgrade. */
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
  /** Every listener binds here, */
  listenAddress: text,
  /** or at every address that the machine has. */
  isEverywhere: z.boolean().optional(),
  /** The one port for peers and remote clients. */
  edgePort: port,
  /** Serves the host routes. */
  httpPort: port,
  /** The same over TLS, while there are any. */
  httpsPort: port.optional(),
  /** Where nobody has asked for that port: the file that says that it is left to another program. */
  httpsLeftPath: text.optional(),
  /** Addresses and networks of proxies that are believed about their clients, */
  trustedProxies: z.array(text).optional(),
  /** and the ports at which they speak the PROXY protocol. */
  proxyProtocolPorts: z.array(port).optional(),
  /** Absent: one. On demand the others start when the first is busy. */
  workers: z
    .object({ count: z.number().int().min(2).max(proxyWorkersMax), isOnDemand: z.boolean() })
    .optional(),
  /** PEM: this node's key, its certificate, and the cluster's CA. */
  tls: z.object({ key: z.string(), cert: z.string(), ca: z.string() }),
  /** The daemon's own libp2p listener. */
  libp2p: z.object({ host: text, port }),
  /** The unix socket on which the daemon serves the API to remote clients. */
  apiSocketPath: text,
  /** The same for connections that begin with a PROXY header; absent: the daemon reads none. */
  clientsSocketPath: text.optional(),
  /** The unix socket on which the daemon carries connections to nodes that cannot be dialled. */
  detourSocketPath: text.optional(),
  /** How long a machine that requests wait for may be without a sign of life. */
  machinePatienceMs: z.number().positive().optional(),
  /** The best way to names that may be tried, and the file that keeps the resolver's address. */
  names: z
    .object({ way: z.enum(nameWays), seatPath: text, hasChosenNetwork: z.boolean().optional() })
    .optional(),
});

/** What the proxy must know besides routes. */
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
  names: nameTableSchema.optional(),
}) satisfies z.ZodType<RouteTable>;

/** For which of these something is held. The one question that is answered out of turn. */
const wantedSchema = z.object({ kind: z.literal("wanted"), services: z.array(service).readonly() });

export const controlRequestSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("hello") }),
  z.object({ kind: z.literal("configure"), configuration: configurationSchema }),
  z.object({ kind: z.literal("table"), table: tableSchema }),
  z.object({ kind: z.literal("keys"), keys: servingKeysSchema }),
  /** What it goes by; unknown to older proxies, which refuse. */
  z.object({ kind: z.literal("routes") }),
  z.object({ kind: z.literal("inUse"), taskIds: z.array(task).readonly() }),
  z.object({ kind: z.literal("stats") }),
  /** What was asked of metered services since the last such question. */
  z.object({ kind: z.literal("demand") }),
  wantedSchema,
  /** What each route was asked since the last such question. */
  z.object({ kind: z.literal("traffic") }),
  /** How names are, and what was refused since the last such question. */
  z.object({ kind: z.literal("names") }),
  /** Without a change it only asks. Unknown to older proxies, which refuse. */
  z.object({
    kind: z.literal("logLevel"),
    change: z.object({ level: level.nullable(), forMs: z.number().optional() }).optional(),
  }),
  /** To the proxy that this command starts. Refused where that fails, and then all goes on. */
  z.object({ kind: z.literal("handOver"), command: z.array(z.string()).readonly() }),
  z.object({ kind: z.literal("stop") }),
]);

export type ControlRequest = z.infer<typeof controlRequestSchema>;

const problemSchema = z.object({
  port: z.number(),
  protocol: z.literal("udp").optional(),
  address: text.optional(),
  message: z.string(),
  // Absent from a proxy of 0.2.
  ...nodeWarningSchema.omit({ message: true }).partial().shape,
});

/** A port that could not be bound. It is tried again until it can, or is no longer wanted. */
export type PortProblem = z.infer<typeof problemSchema>;

const helloAnswerSchema = z.object({
  kind: z.literal("hello"),
  protocol: z.number(),
  /** Absent: the first. */
  revision: z.number().optional(),
  pid: z.number(),
  /** The file that it began with; absent from one that cannot hand over. */
  program: z.string().optional(),
  /** 0 when it has no table yet. */
  tableVersion: z.number(),
});

const tableAckSchema = z.object({
  kind: z.literal("table"),
  version: z.number(),
  names: namesStatusSchema.optional(),
  problems: z.array(problemSchema).readonly(),
});

const statsSchema = z.object({
  kind: z.literal("stats"),
  tableVersion: z.number(),
  /** Open connections of clients, tunnels of other nodes included. */
  connections: z.number(),
  requests: z.number(),
  /** Requests that were sent to a second replica, or connected to one. */
  retries: z.number(),
  /** Answers that the proxy made up itself: bad requests, no route, no replica. */
  refusals: z.number(),
  /** Ports that cannot be served at the moment; absent from a proxy that does not tell. */
  problems: z.array(problemSchema).readonly().optional(),
});

const demandSchema = z.record(text, z.object({ concurrency: z.number(), isUsed: z.boolean() }));

export type DemandFigures = z.infer<typeof demandSchema>;

const trafficSchema = z.object({
  kind: z.literal("traffic"),
  spanMs: z.number(),
  /** Those that had requests; once for each worker that saw some. */
  routes: z.array(z.object({ service, name: z.string(), row: z.array(z.number()).readonly() })),
});

export type CountedTraffic = Omit<z.infer<typeof trafficSchema>, "kind">;

export const controlAnswerSchema = z.discriminatedUnion("kind", [
  helloAnswerSchema,
  z.object({ kind: z.literal("configure"), problems: z.array(problemSchema).readonly() }),
  tableAckSchema,
  z.object({ kind: z.literal("keys") }),
  z.object({ kind: z.literal("routes"), table: tableSchema.optional() }),
  z.object({ kind: z.literal("inUse"), counts: z.record(z.string(), z.number()) }),
  statsSchema,
  z.object({ kind: z.literal("demand"), services: demandSchema }),
  trafficSchema,
  wantedSchema,
  z.object({
    kind: z.literal("names"),
    status: namesStatusSchema.optional(),
    refusals: refusalsSchema,
  }),
  z.object({ kind: z.literal("stop") }),
  z.object({ kind: z.literal("handOver") }),
  z.object({ kind: z.literal("logLevel"), level, usual: level, untilMs: z.number().optional() }),
  z.object({ kind: z.literal("refused"), message: z.string() }),
]);

export type ControlAnswer = z.infer<typeof controlAnswerSchema>;
export type TableAck = Omit<z.infer<typeof tableAckSchema>, "kind">;
export type ProxyStats = Omit<z.infer<typeof statsSchema>, "kind">;
