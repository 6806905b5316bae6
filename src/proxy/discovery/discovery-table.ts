import { z } from "zod";
import type { NodeId, ServiceKey, TaskId } from "../../lib/index.ts";
import { taskPolicySchema } from "../../model/state/policies/policy-record.ts";
import { localityTiersSchema } from "./locality.ts";

/** The service discovery part of a route table. Its keys are part of the control protocol. */

const text = z.string();
const texts = z.array(text).readonly();
const stringMap = z.record(text, text);
// Validated strictly, since addresses and ports are interpolated into firewall rules.
const address = z.ipv4();
const port = z.int().min(1).max(65_535);
const ports = z.array(port).readonly();
const protocol = z.enum(["tcp", "udp"]);
const optionalTrue = z.literal(true).optional();
const id = <Id extends string>() => z.custom<Id>((value) => typeof value === "string");

const taskSchema = z.object({
  id: id<TaskId>(),
  nodeId: id<NodeId>(),
  /** The virtual IP of its slot. */
  address,
  /**
   * The lowest-ranked tasks that listen on a port get its connections: see `ranks`. A task without
   * a rank gets none.
   */
  rank: z.int().optional(),
  tcp: ports,
  udp: ports,
  /** Behind a frontend, the task's own port for each port of the frontend that it has. */
  targets: z
    .array(z.object({ protocol, port, target: port }))
    .readonly()
    .optional(),
  /** Behind a frontend, the frontend's TCP ports on which the task is known not to listen. */
  closed: ports.optional(),
  /** The host name that the engine assigned, or a pod's name in its frontend's zone. */
  hostname: text.optional(),
  /** It uses the host network, so its connections appear to come from the host. */
  isOnMachine: optionalTrue,
  /** Absent behind a frontend. */
  policy: taskPolicySchema.optional(),
  /** The real addresses of a local task. */
  here: z
    .object({
      address: address.optional(),
      pid: z.int().optional(),
      /** The container's interface has the virtual IP of its slot, and its DNS is set up. */
      hasTaskAddress: optionalTrue,
      sockets: z
        .array(z.object({ protocol, target: port, address: text, port }))
        .readonly()
        .optional(),
    })
    .optional(),
});

/** `count` consecutive published ports, on one address or on all. */
const publishedRangeSchema = z.object({
  protocol,
  address: text.optional(),
  port,
  target: port,
  count: port,
  /** The client addresses that may use it. Absent for everyone. */
  allow: texts.optional(),
  /** Not bound on this node. Its tasks still get the port's traffic from other nodes. */
  isWithheld: optionalTrue,
});

/** A port that the engine publishes, and that only some clients may use. */
const privatePortSchema = z.object({
  protocol,
  address: z.union([address, z.ipv6()]).optional(),
  port,
  /** Empty for nobody. */
  allow: z.array(z.union([z.cidrv4(), z.cidrv6()])).readonly(),
});

const frontendSchema = z.object({
  ports: z.array(z.object({ name: text.optional(), protocol, port })).readonly(),
  isHeadless: optionalTrue,
  externalName: text.optional(),
  isSticky: optionalTrue,
  affinityTimeoutMs: z.number().optional(),
});

export const discoveryServiceSchema = z.object({
  key: id<ServiceKey>(),
  address,
  /**
   * Its networks by cluster-wide name, with its lower-case aliases on each. With `hidesName`, its own
   * name resolves there only with its namespace, or through a link.
   */
  networks: z.array(z.object({ name: text, aliases: texts, hidesName: optionalTrue })).readonly(),
  /**
   * The service is a frontend. Its tasks belong to other services, and list the frontend's ports.
   */
  frontend: frontendSchema.optional(),
  /** The service's tasks are pods, which have DNS names only through frontends. */
  isSandboxed: optionalTrue,
  /** The service's names resolve to the address of its only slot: see `peer-references.ts`. */
  resolvesToSlot: optionalTrue,
  /** The service's names resolve to the addresses of its serving tasks. */
  resolvesToTasks: optionalTrue,
  /** All of its networks are internal, so it has no egress. */
  isInternal: optionalTrue,
  /** The name no longer resolves, but its remaining tasks may still connect to others. */
  isRemoved: optionalTrue,
  allow: z.array(id<ServiceKey>()).readonly().optional(),
  links: stringMap.optional(),
  externals: stringMap.optional(),
  /** Its upstream DNS servers. */
  dnsServers: texts.optional(),
  /** UDP ports published on every node. */
  published: z
    .array(z.object({ port, target: port }))
    .readonly()
    .optional(),
  /**
   * Address-specific ports and large ranges.
   */
  openings: z.array(publishedRangeSchema).readonly().optional(),
  /** It autoscales on load, so all its connections pass through the proxy to be counted. */
  isMetered: optionalTrue,
  /** It can scale to zero. Connections to these ports are held until a task listens. */
  wakesAt: z.object({ tcp: ports, udp: ports }).optional(),
  /** Among tasks of the same rank, the nearest get the connections. */
  tiers: localityTiersSchema.optional(),
  /** Its slots, named by number or by node. */
  places: z.array(z.object({ name: text, address })).readonly(),
  tasks: z.array(taskSchema).readonly(),
});

export const nodeRouteSchema = z.object({
  nodeId: id<NodeId>(),
  host: text,
  port,
  /** The node cannot be dialled, so the daemons relay connections to it. */
  isDetour: z.boolean().optional(),
  proxyPid: z.number().optional(),
});

export const discoveryTableSchema = z.object({
  range: z.cidrv4(),
  self: id<NodeId>(),
  services: z.array(discoveryServiceSchema).readonly(),
  /** The engine's upstream DNS servers, for services that name none. Defaults to the host's. */
  dnsServers: texts.optional(),
  /** The engine drops traffic between containers, so local connections need the proxy too. */
  isBridgeIsolated: z.boolean().optional(),
  /** The other nodes that run tasks. */
  nodes: z.array(nodeRouteSchema).readonly(),
  /**
   * Set while a container is starting and its address is unknown. Other containers then cannot
   * reach unknown ones, which in turn reach no container (`apart`) or nothing at all (`internal`).
   */
  expects: z.enum(["apart", "internal"]).optional(),
  privatePorts: z.array(privatePortSchema).readonly().optional(),
});

export type IpProtocol = z.infer<typeof protocol>;
export type PublishedRange = Readonly<z.infer<typeof publishedRangeSchema>>;
export type PrivatePort = Readonly<z.infer<typeof privatePortSchema>>;
export type FrontendSettings = Readonly<z.infer<typeof frontendSchema>>;
export type DiscoveryTask = Readonly<z.infer<typeof taskSchema>>;
export type DiscoveryService = Readonly<z.infer<typeof discoveryServiceSchema>>;
export type NodeRoute = Readonly<z.infer<typeof nodeRouteSchema>>;
export type DiscoveryTable = Readonly<z.infer<typeof discoveryTableSchema>>;
export type DiscoverySettings = Omit<DiscoveryTable, "services" | "nodes">;

/** A discovery table with its services and nodes by key. Unchanged ones keep their identity. */
export type IndexedDiscovery = DiscoverySettings & {
  readonly services: ReadonlyMap<string, DiscoveryService>;
  readonly nodes: ReadonlyMap<string, NodeRoute>;
};

/** Penalties that add up to a task's rank. Lower is better. */
export const ranks = {
  /** Its node's daemon is down, but the containers and the proxy still run. */
  unattended: 1,
  suspect: 2,
  /** Its revision currently receives no traffic. */
  standby: 4,
  /** It may need connections to become healthy, if only from its own health check. */
  starting: 8,
  /** A terminating pod of a frontend that includes unready pods, or a task that outlasts others. */
  lastResort: 15,
  /** It is reachable only through its slot's address. */
  unhealthy: 16,
  /** A pod keeps its address while it shuts down, unless its successor listens there. */
  stopping: 32,
} as const;
