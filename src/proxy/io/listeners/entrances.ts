import type { Socket } from "node:net";
import { parseBindAddress } from "../../../model/spec/network/port-address.ts";
import type { ProxyConfiguration } from "../../control-protocol.ts";
import { type Hello, hostName, wildcardOf } from "../../http/server-name.ts";
import { portRouteName } from "../../route-names.ts";
import { type NarrowPort, portsOf, type RouteTable } from "../../route-table.ts";
import type { ProxyContext } from "../context.ts";
import type { RouteRequest } from "../http1/dispatch.ts";
import { originOf } from "../http1/origin.ts";
import { Http2Connection } from "../http2/http2-connection.ts";
import { RelayedConnection } from "../tcp-relay.ts";
import type { KeepBackend, LiveBackend } from "../upstream/find-endpoint.ts";
import { LiveHosts } from "../upstream/live-hosts.ts";
import { AnyHttp } from "./any-http.ts";
import { behindRelay } from "./behind-relay.ts";
import { bindingOf, keyOfPort, sharesHostsPort } from "./bindings.ts";
import { ByServerName } from "./by-server-name.ts";
import type { WantedListener } from "./listener-set.ts";
import { routeTo, serveHttp, UndecidedConnection } from "./published-port.ts";
import type { ServedConnection, ServeSocket } from "./tcp-listener.ts";
import { TlsTerminator } from "./tls-terminator.ts";

type LivePort = NarrowPort & { readonly live: LiveBackend };

/**
 * Chooses the handler of each external connection: ingress hosts first, then the service that
 * publishes the port.
 */
export class Entrances {
  readonly #context: ProxyContext;
  readonly #tls: TlsTerminator;
  #ports = new Map<string, LivePort>();
  readonly #hosts = new LiveHosts();
  /** The routed host names, and whether the proxy terminates their TLS. */
  readonly #names = new Map<string, boolean>();
  /** Ports with address-specific routes. Reading the local address costs a system call. */
  #narrow: ReadonlySet<number> = new Set();

  constructor(context: ProxyContext) {
    this.#context = context;
    this.#tls = new TlsTerminator(context);
  }

  goBy(table: RouteTable, keep: KeepBackend): void {
    this.#ports = new Map();
    for (const port of portsOf(table)) {
      const key = keyOfPort(port);
      const { proxyProtocol } = port;
      const live = keep({ key, route: portRouteName(port.address, port.port) }, port.backend);
      this.#ports.set(key, { ...port, live: proxyProtocol ? { ...live, proxyProtocol } : live });
    }
    this.#narrow = new Set(
      table.narrowPorts?.flatMap(({ address, port }) => (address ? port : [])),
    );
    this.#names.clear();
    for (const { host, hasNoTls } of table.hostRoutes)
      this.#names.set(host, this.#names.get(host) || !hasNoTls);
    this.#hosts.goBy(table, keep);
  }

  /** Lists the listeners to open. `httpsPort` is undefined while HTTPS is not served. */
  listeners(
    configuration: ProxyConfiguration,
    httpsPort: number | undefined,
  ): readonly WantedListener[] {
    const { httpPort } = configuration;
    const ofHosts: WantedListener = {
      ...bindingOf(configuration, { port: httpPort }),
      use: "the HTTP routes",
      serve: (socket) => this.#serveHosts(socket, httpPort),
    };
    const secure = (port: number, use: string): WantedListener => ({
      ...bindingOf(configuration, { port }),
      use,
      isShared: true,
      serve: (socket) => this.#serveSecure(socket, port),
    });
    const apart = [...this.#ports.values()].filter(
      (port) => !sharesHostsPort(configuration, httpsPort, port),
    );
    const all = [
      ofHosts,
      ...(httpsPort === undefined ? [] : [secure(httpsPort, "the HTTPS routes")]),
      ...apart.map((port): WantedListener => {
        const protocol = port.readsHttp2 ? "h2c" : port.appProtocol;
        const { service } = port.backend;
        const use = `service ${service}${protocol === "auto" ? "" : ` (${protocol})`}`;
        if (port.port === configuration.httpsPort && !port.address)
          return { ...secure(port.port, use), service };
        return { ...bindingOf(configuration, port), use, service, serve: this.#serverOf(port) };
      }),
    ];
    return all.map((each) => ({
      ...each,
      serve: behindRelay(each.port, each.serve, this.#context),
    }));
  }

  #serverOf(port: NarrowPort): ServeSocket {
    const context = this.#context;
    const key = keyOfPort(port);
    const current = () => this.#ports.get(key)?.live;
    const route = routeTo(current);
    if (port.readsHttp2)
      return (socket) =>
        new UndecidedConnection(socket, current, context, { route, http2Route: route });
    const servers: Record<NarrowPort["appProtocol"], ServeSocket> = {
      http: (socket) => serveHttp(socket, route, context),
      tcp: (socket) => new RelayedConnection(socket, current, { context }),
      auto: (socket) => new UndecidedConnection(socket, current, context),
    };
    return servers[port.appProtocol];
  }

  #serveSecure(socket: Socket, port: number): ServedConnection {
    const { keys, nowMs } = this.#context;
    const published = this.#publishedAt(socket, port);
    const rest = published && this.#serverOf(published);
    if (rest !== undefined && !keys.hasCertificates) return rest(socket);
    const isShared = rest !== undefined;
    const serve = (hello: Hello | undefined) =>
      (hello && this.#endTls(socket, hello, isShared)) ??
      rest?.(socket) ??
      this.#tls.refuse(socket, hello);
    return new ByServerName(socket, { serve, isShared, sinceMs: nowMs() });
  }

  #endTls(socket: Socket, hello: Hello, isShared: boolean): ServedConnection | undefined {
    const proof = this.#tls.prove(socket, hello);
    // A client that connects to an IP address sends no SNI (RFC 6066 §3).
    const serverName = hello.serverName ?? parseBindAddress(socket.localAddress ?? "") ?? "";
    // A certificate may cover names that have no route.
    if (proof !== undefined || !this.endsTlsOf(serverName)) return proof;
    const origin = originOf(socket, { isTls: true });
    const route: RouteRequest = (host, target) => this.#hosts.find(host, target);
    const context = this.#context;
    const isMisdirected = (host: string) => isShared && !this.endsTlsOf(hostName(host));
    return this.#tls.accept(socket, { ...hello, serverName }, (secure) =>
      secure.alpnProtocol === "h2"
        ? new Http2Connection(secure, { origin, route, context, isMisdirected })
        : serveHttp(secure, route, context, { origin }),
    );
  }

  endsTlsOf(name: string): boolean {
    return this.#names.get(name) ?? this.#names.get(wildcardOf(name)) ?? false;
  }

  #serveHosts(socket: Socket, port: number): ServedConnection {
    const context = this.#context;
    const published = () => this.#publishedAt(socket, port);
    const rest = () => published()?.live;
    const toRest = routeTo(rest);
    const route: RouteRequest = (host, target) =>
      this.#hosts.find(host, target) ?? toRest(host, target);
    const { appProtocol = "http", readsHttp2 } = published() ?? {};
    const isHttpOnly = appProtocol === "http";
    if (this.#names.size === 0 && !readsHttp2) {
      if (isHttpOnly) return serveHttp(socket, route, context);
      if (appProtocol === "tcp") return new RelayedConnection(socket, rest, { context });
      return new UndecidedConnection(socket, rest, context, { route });
    }
    if (isHttpOnly) return new AnyHttp(socket, { origin: originOf(socket), route, context });
    // Without ingress hosts, the service would receive this HTTP/2 connection unchanged.
    const http2Route: RouteRequest = (host, target) => {
      const found = route(host, target);
      if (found === undefined || found.backend !== rest()) return found;
      return { ...found, backend: { ...found.backend, isH2c: true } };
    };
    const hasHostRoutes = this.#names.size > 0;
    return new UndecidedConnection(socket, rest, context, { route, http2Route, hasHostRoutes });
  }

  /** Finds the published port for a connection to a wildcard listener, by its local address. */
  #publishedAt(socket: Socket, port: number): LivePort | undefined {
    const own = this.#narrow.has(port) ? parseBindAddress(socket.localAddress ?? "") : undefined;
    return (
      this.#ports.get(keyOfPort({ port, address: own })) ?? this.#ports.get(keyOfPort({ port }))
    );
  }
}
