import type { AuditRecord } from "./observability/audit.ts";
import type {
  Contracts,
  PlainRouteName,
  RouteInput,
  RouteName,
  RouteResponse,
  StreamRouteName,
} from "./routes.ts";

/** What a handler of one route gets, checked. */
export type RouteRequest<Name extends RouteName> = RouteInput<Name> & {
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

/** One function per route, and nothing else. */
export type Handlers = {
  readonly [Name in PlainRouteName]: (request: RouteRequest<Name>) => Promise<RouteResponse<Name>>;
} & {
  readonly [Name in StreamRouteName]: (
    request: RouteRequest<Name>,
  ) => AsyncIterable<RouteResponse<Name>>;
};

export type DebugHandlers = Pick<Handlers, RouteName<"debug">>;
export type FigureHandlers = Pick<Handlers, RouteName<"metrics">>;
export type MetricsHandlers = Pick<Handlers, RouteName<"prometheus">>;
export type AuditHandlers = Pick<Handlers, RouteName<"audit">>;
export type FirewallHandlers = Pick<Handlers, RouteName<"firewall">>;
export type UpgradeHandlers = Pick<Handlers, RouteName<"upgrade">>;
export type WatchHandlers = Pick<Handlers, RouteName<"watch" | "alerts">>;
export type SupplyHandlers = Pick<
  Handlers,
  RouteName<
    | "blobs"
    | "volumes"
    | "secrets"
    | "registries"
    | "certificates"
    | "certificateBackup"
    | "fileSync"
    | "images"
  >
>;

/** Who asks, as a request has it, and for how long. */
export type Asking = Pick<RouteRequest<"status">, "author" | "from" | "signal">;

export type PostedRouteName = {
  [Name in RouteName]: Contracts[Name] extends { method: "GET" } ? never : Name;
}[RouteName];
