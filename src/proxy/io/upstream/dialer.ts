import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import type { NodeRoute } from "../../discovery/index.ts";
import type { Endpoint } from "../../index.ts";
import { connectTimeoutMs } from "../limits.ts";
import {
  callsProtocols,
  connectNode,
  type NodeAddress,
  openTunnel,
  type TlsIdentity,
} from "../mesh/data-path.ts";
import { tellRemovals } from "../mesh/removal-notice.ts";
import { connectDetour, connectTcp } from "../sockets/connect-tcp.ts";

/** Opens connections to other nodes and to endpoints, wherever they are. */
export class Dialer {
  #identity: TlsIdentity | undefined;

  #detourSocketPath: string | undefined;

  configure(identity: TlsIdentity, detourSocketPath: string | undefined): void {
    this.#identity = identity;
    this.#detourSocketPath = detourSocketPath;
  }

  /** Rejects when the node does not confirm that it knows of these removals. */
  async tellRemovals(
    {
      nodeId,
      host,
      port,
    }: { readonly nodeId: NodeId; readonly host: string; readonly port: number },
    removedNodes: readonly NodeId[],
  ): Promise<void> {
    if (this.#identity === undefined) throw new Error("The proxy has no node certificate yet.");
    const connect = () => connectTcp({ host, port, timeoutMs: connectTimeoutMs });
    await tellRemovals({ nodeId, host, port, connect }, removedNodes, this.#identity);
  }

  /**
   * A socket whose other end is the replica; or, of a task that its node no longer has, another
   * one of `service`, if that is given. Rejects when there is no way to it.
   */
  dial({ taskId, target, via }: Endpoint, service?: ServiceKey): Promise<Socket> {
    if (via.kind === "local") {
      const { address: host, port } = via;
      return connectTcp({ host, port, timeoutMs: connectTimeoutMs });
    }
    if (this.#identity === undefined) {
      return Promise.reject(new Error("The proxy has no node certificate yet."));
    }
    return openTunnel(this.#addressOf(via), { taskId, target, service }, this.#identity);
  }

  /** A connection for the calls to a node. Rejects when there is no way to it. */
  async dialCalls(node: NodeRoute): Promise<TLSSocket> {
    if (this.#identity === undefined) throw new Error("The proxy has no node certificate yet.");
    return await connectNode(this.#addressOf(node), this.#identity, {
      protocols: callsProtocols,
      // A proxy that does not know the protocol has ended the handshake.
      greet: (socket) => Promise.resolve(socket),
    });
  }

  #addressOf({ nodeId, host, port, isDetour }: NodeRoute): NodeAddress {
    const path = this.#detourSocketPath;
    const connect =
      isDetour === true && path !== undefined
        ? () => connectDetour(path, nodeId)
        : () => connectTcp({ host, port, timeoutMs: connectTimeoutMs });
    return { nodeId, host, port, connect };
  }
}
