import type { Socket } from "node:net";
import { readAddress } from "../../spec/port-address.ts";
import type { ProxyConfiguration } from "../control-protocol.ts";
import { HostRouter } from "../host-router.ts";
import { type Backend, type NarrowPort, portsOf, type RouteTable } from "../route-table.ts";
import { bindingOf, keyOfPort, sharesHttpPort } from "./bindings.ts";
import { ByServerName } from "./by-server-name.ts";
import type { ProxyContext } from "./context.ts";
import type { LiveRoute, RouteRequest } from "./dispatch.ts";
import type { LiveBackend } from "./find-endpoint.ts";
import type { WantedListener } from "./listener-set.ts";
import { routeTo, serveHttp, UndecidedConnection } from "./published-port.ts";
import type { ServedConnection, ServeSocket } from "./tcp-listener.ts";
import { RelayedConnection } from "./tcp-relay.ts";

/** Server names that the proxy answers for itself, at a port that a service may publish as well. */
export type SecureHosts = {
  readonly port: number;
  /** Who is found gets the connection paused, with nothing of it consumed. */
  readonly find: (serverName: string) => ServeSocket | undefined;
};

type LivePort = NarrowPort & { readonly live: LiveBackend };

/** Who gets a connection from outside: host names first, then the service that publishes the port. */
export class Entrances {
  readonly #context: ProxyContext;
  readonly #secureHosts: SecureHosts | undefined;
  #ports = new Map<string, LivePort>();
  #hosts = new HostRouter<LiveRoute>([]);
  #hasHosts = false;
  /** Numbers of the ports at which the address counts: asking for it costs a system call. */
  #narrow: ReadonlySet<number> = new Set();

  constructor(context: ProxyContext, secureHosts: SecureHosts | undefined) {
    this.#context = context;
    this.#secureHosts = secureHosts;
  }

  goBy(table: RouteTable, keep: (key: string, backend: Backend) => LiveBackend): void {
    this.#ports = new Map();
    for (const port of portsOf(table)) {
      const key = keyOfPort(port);
      this.#ports.set(key, { ...port, live: keep(key, port.backend) });
    }
    this.#narrow = new Set(
      table.narrowPorts?.flatMap(({ address, port }) => (address ? port : [])),
    );
    this.#hasHosts = table.hostRoutes.length > 0;
    this.#hosts = new HostRouter(
      table.hostRoutes.map(({ host, path, backend }) => ({
        host,
        path,
        value: { backend: keep(`${host}${path}`, backend) },
      })),
    );
  }

  listeners(configuration: ProxyConfiguration): readonly WantedListener[] {
    const { httpPort } = configuration;
    const ofHosts: WantedListener = {
      ...bindingOf(configuration, { port: httpPort }),
      use: "the HTTP routes",
      serve: (socket) => this.#serveHosts(socket, httpPort),
    };
    const apart = [...this.#ports].filter(([, port]) => !sharesHttpPort(configuration, port));
    return [
      ofHosts,
      ...apart.map(([key, port]) => ({
        ...bindingOf(configuration, port),
        use: `service ${port.backend.service} (${port.appProtocol})`,
        serve: this.#serverOf(key, port),
      })),
    ];
  }

  #serverOf(key: string, { port, appProtocol }: NarrowPort): ServeSocket {
    const context = this.#context;
    const current = () => this.#ports.get(key)?.live;
    const route = routeTo(current);
    const servers: Record<typeof appProtocol, ServeSocket> = {
      http: (socket) => serveHttp(socket, route, context),
      tcp: (socket) => new RelayedConnection(socket, current, { context }),
      auto: (socket) => new UndecidedConnection(socket, current, context),
    };
    const secure = this.#secureHosts;
    if (secure?.port !== port) return servers[appProtocol];
    const choose = (name?: string) => (name && secure.find(name)) || servers[appProtocol];
    return (socket) => new ByServerName(socket, choose, context);
  }

  #serveHosts(socket: Socket, port: number): ServedConnection {
    const context = this.#context;
    const published = () => this.#publishedAt(socket, port);
    const rest = () => published()?.live;
    const toRest = routeTo(rest);
    const route: RouteRequest = (host, target) =>
      this.#hosts.find(host, target) ?? toRest(host, target);
    const { appProtocol = "http" } = published() ?? {};
    const hasHosts = this.#hasHosts;
    if (appProtocol === "http") return serveHttp(socket, route, context);
    if (appProtocol === "tcp" && !hasHosts) return new RelayedConnection(socket, rest, { context });
    return new UndecidedConnection(socket, rest, context, { route, hasHosts });
  }

  /** The listener has all addresses; the connection tells which was called. */
  #publishedAt(socket: Socket, port: number): LivePort | undefined {
    const own = this.#narrow.has(port) ? readAddress(socket.localAddress ?? "") : undefined;
    return (
      this.#ports.get(keyOfPort({ port, address: own })) ?? this.#ports.get(keyOfPort({ port }))
    );
  }
}
