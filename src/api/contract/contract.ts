import { z } from "zod";
import { contextName, contextNameRule } from "../../model/spec/service-name.ts";
import { voterCounts } from "../../model/state/voter-counts.ts";
import type { RouteResponse } from "./answers.ts";
import { auditRoutes } from "./audit-routes.ts";
import type { AuditRecord } from "./audit-views.ts";
import { certificateRoutes } from "./certificate-routes.ts";
import { contentRoutes } from "./content-routes.ts";
import { debugRoutes } from "./debug-routes.ts";
import { deliveryRoutes } from "./delivery-routes.ts";
import type { RouteName } from "./endpoints.ts";
import { eventRoutes } from "./event-routes.ts";
import { seenVersion, seenVersions } from "./expecting.ts";
import { figureRoutes, metricsRoutes } from "./figure-routes.ts";
import { firewallRoutes } from "./firewall-routes.ts";
import { imageRoutes } from "./image-routes.ts";
import { intentRoutes, queueQuery } from "./intent-routes.ts";
import { maxMatchLength } from "./log-match.ts";
import {
  anyNamespace,
  describedService,
  namespaceName,
  serviceName,
  serviceParams,
} from "./names.ts";
import { namespaceRoutes } from "./namespace-routes.ts";
import { networkRoutes } from "./network-routes.ts";
import { nodeRoutes } from "./node-routes.ts";
import { tokenRoutes } from "./token-routes.ts";
import { upgradeRoutes } from "./upgrade-routes.ts";
import { valueRoutes } from "./value-routes.ts";
import { volumeRoutes } from "./volume-routes.ts";
import { watchRoutes } from "./watch-routes.ts";

const namespaceQuery = z.object({ namespace: namespaceName.optional() });
const nothing = z.object({});
/** Whether values of variables, commands and the like are shown, which may be secret. */
const valuesQuery = z.object({ values: z.enum(["true", "false"]).default("false") });

/** Answered by the parts of a daemon that supply containers, each by itself. */
const supplyRoutes = {
  ...contentRoutes,
  ...volumeRoutes,
  ...valueRoutes,
  ...certificateRoutes,
  ...deliveryRoutes,
  ...imageRoutes,
} as const;

/**
 * What every route of the API takes, by the names of `endpoints.ts`; what it answers is in
 * `answers.ts`. `stream` routes answer with one JSON document per line for as long as the client
 * listens.
 */
export const routes = {
  status: {
    params: nothing,
    query: nothing,
    body: undefined,
  },
  removeNode: {
    /** A node's name or its whole id. */
    params: z.object({ node: z.string() }),
    query: z.object({
      force: z.enum(["true", "false"]).default("false"),
      /** It may be the node that is asked, which may end before it has answered. */
      self: z.literal("true").optional(),
    }),
    body: undefined,
  },
  ...nodeRoutes,
  ...debugRoutes,
  ...figureRoutes,
  ...metricsRoutes,
  ...firewallRoutes,
  ...upgradeRoutes,
  ...eventRoutes,
  ...watchRoutes,
  ...auditRoutes,
  ...intentRoutes,
  ...namespaceRoutes,
  ...networkRoutes,
  ...supplyRoutes,
  ...tokenRoutes,
  /** This table and the answers, as an OpenAPI document. */
  openApi: { params: nothing, query: nothing, body: undefined },
  listRoutes: { params: nothing, query: namespaceQuery, body: undefined },
  whyUrl: {
    params: nothing,
    query: z.object({ url: z.url({ protocol: /^https?$/ }) }),
    body: undefined,
  },
  listServices: {
    params: nothing,
    query: namespaceQuery,
    body: undefined,
  },
  getService: {
    params: serviceParams,
    query: nothing,
    body: undefined,
  },
  watchServices: {
    params: nothing,
    query: namespaceQuery,
    body: undefined,
    stream: true,
  },
  applyServices: {
    params: nothing,
    query: queueQuery,
    body: z.strictObject({
      services: z.array(describedService).min(1).max(1_000),
      /** Only tell what would change. */
      dryRun: z.boolean(),
      /** Refuse where one of them exists already. */
      onlyNew: z.boolean().optional(),
      /** These go, and leave them their ports, host names and quota; but not if they are refused. */
      remove: z.array(serviceParams).max(1_000).optional(),
      /** For this once, in place of their pull policies. */
      pull: z.enum(["always", "missing", "never"]).optional(),
      versions: seenVersions,
    }),
  },
  scaleService: {
    params: serviceParams,
    query: queueQuery,
    body: z.strictObject({ replicas: z.number().int().min(0).max(10_000), version: seenVersion }),
  },
  /** Why the tasks of a service are where they are, or are nowhere. */
  why: {
    params: serviceParams,
    query: nothing,
    body: undefined,
  },
  /** What would happen; changes nothing. */
  whatIf: {
    params: nothing,
    query: valuesQuery,
    body: z.strictObject({
      services: z.array(describedService).max(1_000).default([]),
      scale: z
        .array(
          z.strictObject({
            ...serviceParams.shape,
            replicas: z.number().int().min(0).max(10_000),
          }),
        )
        .max(1_000)
        .default([]),
      /** Lasting loads of services that scale by themselves, for all replicas together. */
      load: z
        .array(
          z.strictObject({
            ...serviceParams.shape,
            concurrency: z.number().min(0).optional(),
            cpuMillis: z.number().min(0).optional(),
          }),
        )
        .max(1_000)
        .optional(),
      /** Nodes, by name or id, that fail for good. */
      kill: z.array(z.string()).max(1_000).default([]),
      /** Nodes that are drained, and drained ones that get work again. */
      drain: z.array(z.string()).max(1_000).optional(),
      resume: z.array(z.string()).max(1_000).optional(),
      addNodes: z
        .array(
          z.strictObject({
            cpuMillis: z.number().int().positive(),
            memoryBytes: z.number().int().positive(),
          }),
        )
        .max(100)
        .default([]),
    }),
  },
  serviceHistory: {
    params: serviceParams,
    query: valuesQuery,
    body: undefined,
  },
  rollBackService: {
    params: serviceParams,
    query: queueQuery,
    body: z.strictObject({
      revision: z.number().int().positive().optional(),
      version: seenVersion,
    }),
  },
  /** Runs in another namespace what runs in this one, to the digest. */
  promoteService: {
    params: serviceParams,
    query: nothing,
    body: z.strictObject({
      to: namespaceName,
      isWhole: z.boolean().default(false),
      dryRun: z.boolean().default(false),
      /** Of the service that is promoted: refused when it has changed since it was shown. */
      version: z.number().int().optional(),
    }),
  },
  /** New containers of the same description; none any more; or some again. */
  steerService: {
    params: serviceParams,
    query: queueQuery,
    body: z.strictObject({ action: z.enum(["restart", "stop", "start"]), version: seenVersion }),
  },
  /** Halts a roll-out, or lets one that was halted go on. */
  steerRollout: {
    params: serviceParams,
    query: nothing,
    body: z.strictObject({ action: z.enum(["pause", "resume"]), version: seenVersion }),
  },
  /** Starts a run of a job now. */
  triggerJob: {
    params: serviceParams,
    query: nothing,
    body: z.strictObject({}),
  },
  suspendSchedule: {
    params: serviceParams,
    query: nothing,
    body: z.strictObject({ isSuspended: z.boolean() }),
  },
  listTasks: {
    params: nothing,
    query: z.object({ namespace: anyNamespace.optional(), service: serviceName.optional() }),
    body: undefined,
  },
  /** What tasks print: those that are named, else all of a namespace, or of the cluster. */
  logs: {
    params: nothing,
    query: z.object({
      namespace: namespaceName.optional(),
      /** `shop/web` or `shop/web/2`; several with commas between. */
      object: z.string().max(10_000).default(""),
      since: z.iso.datetime({ offset: true }).optional(),
      /** Not newer than this. With it nothing is followed. */
      until: z.iso.datetime({ offset: true }).optional(),
      /** Only lines that hold this text, whatever the case of its letters. It is no pattern. */
      match: z.string().max(maxMatchLength).optional(),
      follow: z.enum(["true", "false"]).default("false"),
      /** The last so many of each task, of those that `match` and `until` leave. */
      tail: z.coerce.number().int().min(0).max(100_000).optional(),
      /** Of a pod; absent: its main one. */
      container: z.string().max(63).optional(),
    }),
    body: undefined,
    stream: true,
  },
  /** What people call the cluster, and `x-context` of a manifest. */
  nameCluster: {
    params: nothing,
    query: nothing,
    body: z.strictObject({ name: z.string().regex(contextName, `must be ${contextNameRule}`) }),
  },
  setMaxVoters: {
    params: nothing,
    query: nothing,
    body: z.strictObject({ maxVoters: z.literal(voterCounts) }),
  },
  backup: {
    params: nothing,
    query: nothing,
    body: undefined,
  },
  recovery: {
    params: nothing,
    query: nothing,
    body: undefined,
  },
  recover: {
    params: nothing,
    query: nothing,
    body: z.strictObject({
      /** Ids of the nodes that are given up: those that `recovery` showed not to answer. */
      lost: z.array(z.string()).max(10_000),
    }),
  },
} as const satisfies Readonly<Record<RouteName, RouteShape>>;

type RouteShape = {
  readonly params: z.ZodType;
  readonly query: z.ZodType;
  readonly body: z.ZodType | undefined;
  readonly stream?: true;
  /** Of a stream: a client that takes nothing of it for so long is cut off. */
  readonly stalledMs?: number;
};

export type { RouteName };

type RouteOf<Name extends RouteName> = (typeof routes)[Name];
type Parsed<Schema> = Schema extends z.ZodType ? z.infer<Schema> : undefined;

/** What a handler of one route gets, checked. */
export type RouteRequest<Name extends RouteName> = {
  readonly params: Parsed<RouteOf<Name>["params"]>;
  readonly query: Parsed<RouteOf<Name>["query"]>;
  readonly body: Parsed<RouteOf<Name>["body"]>;
  /** Who asks, as far as the server can tell: a token's id, or that it came over the local socket. */
  readonly author: string;
  /** The client's IP address, where it came over the network and the proxy has told it. */
  readonly from?: string | undefined;
  /** The namespaces to which the token is kept, for what selects before it answers; absent: all. */
  readonly within?: readonly string[];
  /** With `within`: secrets and volumes belong to a namespace without lying in one. */
  readonly mayRead?: (record: AuditRecord) => boolean;
  /** Aborted when the client goes away. */
  readonly signal: AbortSignal;
};

/** The routes that answer with a stream of documents. */
export type StreamRouteName = {
  [Name in RouteName]: RouteOf<Name> extends { readonly stream: true } ? Name : never;
}[RouteName];

export type PlainRouteName = Exclude<RouteName, StreamRouteName>;

/** One function per route, and nothing else. */
export type Handlers = {
  readonly [Name in PlainRouteName]: (request: RouteRequest<Name>) => Promise<RouteResponse<Name>>;
} & {
  readonly [Name in StreamRouteName]: (
    request: RouteRequest<Name>,
  ) => AsyncIterable<RouteResponse<Name>>;
};

export type DebugHandlers = Pick<Handlers, keyof typeof debugRoutes>;
export type FigureHandlers = Pick<Handlers, keyof typeof figureRoutes>;
export type MetricsHandlers = Pick<Handlers, keyof typeof metricsRoutes>;
export type AuditHandlers = Pick<Handlers, keyof typeof auditRoutes>;
export type FirewallHandlers = Pick<Handlers, keyof typeof firewallRoutes>;
export type UpgradeHandlers = Pick<Handlers, keyof typeof upgradeRoutes>;
export type WatchHandlers = Pick<Handlers, keyof typeof watchRoutes>;
export type SupplyHandlers = Pick<Handlers, keyof typeof supplyRoutes>;

/** Who asks, as a request has it, and for how long. */
export type Asking = Pick<RouteRequest<"status">, "author" | "from" | "signal">;
