// Dials bulk connections, with the mutual TLS that proxies use between each other.

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { bulkProtocol } from "../proxy/cluster-port-protocols.ts";
import { connectNode, createTlsIdentity, type TlsIdentity } from "../proxy/io/mesh/data-path.ts";
import { absorbErrors, keepAliveDelayMs } from "../proxy/io/sockets/connect-tcp.ts";
import type { BulkDial } from "../transport/io/libp2p-network.ts";
import { splitPeerAddress } from "../transport/io/peer-address.ts";
import type { Credentials } from "../transport/io/pki/credentials.ts";
import { tlsFiles } from "./start-proxy.ts";

const socketOptions = { noDelay: true, keepAlive: true, keepAliveInitialDelay: keepAliveDelayMs };
const identities = new WeakMap<Credentials, TlsIdentity>();

export async function dialBulk({
  nodeId,
  address,
  credentials,
  signal,
}: BulkDial): Promise<Socket> {
  const target = splitPeerAddress(address);
  const identity = identities.getOrInsertComputed(credentials, () =>
    createTlsIdentity(tlsFiles(credentials)),
  );
  const connectTcp = async () => {
    const socket = connect({ ...target, ...socketOptions, signal });
    absorbErrors(socket);
    await once(socket, "connect");
    return socket;
  };
  return await connectNode({ nodeId, ...target, connect: connectTcp }, identity, {
    protocols: [bulkProtocol],
    // A proxy without this protocol has already failed the handshake.
    negotiate: (socket) => Promise.resolve(socket),
  });
}
