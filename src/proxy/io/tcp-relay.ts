import type { Socket } from "node:net";
import { writeProxyHeader } from "../http/proxy-header.ts";
import type { ProxyContext } from "./context.ts";
import { endsOf } from "./http1/origin.ts";
import type { ServedConnection } from "./listeners/tcp-listener.ts";
import { endWhenSilent } from "./sockets/end-when-silent.ts";
import { relay } from "./sockets/relay.ts";
import type { EndpointUse } from "./upstream/exchange.ts";
import {
  type FoundEndpoint,
  findEndpoint,
  type LiveBackend,
  searchFor,
} from "./upstream/find-endpoint.ts";

type RelayOptions = {
  readonly context: ProxyContext;
  /** What was already read from the client. */
  readonly first?: Buffer | undefined;
  /** The endpoint, when one is connected already. */
  readonly found?: FoundEndpoint | undefined;
};

/** A client's connection that is passed on byte by byte to one endpoint. */
export class RelayedConnection implements ServedConnection {
  readonly #socket: Socket;

  constructor(socket: Socket, backend: () => LiveBackend | undefined, options: RelayOptions) {
    this.#socket = socket;
    socket.pause();
    void this.#run(backend(), options);
  }

  /** It ends when its two ends say so, or when the port's time to drain is over. */
  drain(): void {
    // Nothing here knows where the protocol inside could be interrupted.
  }

  drainSoon(): void {
    endWhenSilent(this.#socket);
  }

  destroy(): void {
    this.#socket.destroy();
  }

  checkDeadline(): void {
    // A silent connection may be a healthy one; the kernel's keep-alive finds dead peers.
  }

  async #run(
    backend: LiveBackend | undefined,
    { context, first, found: connected }: RelayOptions,
  ): Promise<void> {
    const header =
      backend?.proxyProtocol && writeProxyHeader(backend.proxyProtocol, endsOf(this.#socket));
    const found =
      connected ??
      (backend && (await findEndpoint(backend, context, searchFor(this.#socket, backend))));
    if (found === undefined) {
      this.#socket.destroy();
      return;
    }
    this.#socket.setKeepAlive(true, 10_000);
    if (header !== undefined) found.socket.write(header);
    if (first !== undefined) found.socket.write(first);
    await relayTo(found, this.#socket);
  }
}

/** Joins a client with an endpoint, which is in use until its connection has closed. */
export async function relayTo(
  { endpoint, socket: upstream }: FoundEndpoint,
  client: Socket,
): Promise<void> {
  const use: EndpointUse = {
    place: 0,
    nodeIsSilent: ({ isLost }) => {
      if (isLost) client.destroy();
    },
  };
  endpoint.beginUse(use);
  await relay(client, upstream);
  endpoint.endUse(use);
}
