// Detects a running daemon with this node's identity, as happens when a data directory is copied.

import { once } from "node:events";
import { connect } from "node:net";
import { generateKeyPair } from "@libp2p/crypto/keys";
import { peerIdFromPrivateKey } from "@libp2p/peer-id";
import { ignoreCodes, type NodeId, nodeId } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import type { NodeSigner } from "../../node-signer.ts";
import { PeerCodec } from "../../peer-codec.ts";
import { createLibp2pHost } from "../libp2p-host.ts";
import { splitPeerAddress, toMultiaddr } from "../peer-address.ts";
import type { Identity } from "../pki/identity.ts";
import { createNodeSigner } from "../pki/node-signer.ts";
import { sendUnaryRequest } from "../unary-request.ts";
import { joinProtocol } from "../unauthenticated-peers.ts";
import type { JoinRequest } from "./join-messages.ts";

/** Timeouts for the first response from the address, and for the rest of the check. */
const probeTimeoutMs = 2_000;
const checkTimeoutMs = 8_000;

const packr = new PeerCodec();
const multistream = "/multistream/1.0.0\n";

/** Where a copy of a node's data directory was started. */
export type CopyLocation = { readonly directory: string; readonly host: string };

/** The wire format of a request's signed `where` field. It is not shown to users. */
function encodeLocation({ directory, host }: CopyLocation): string {
  return `${directory} on ${host}`;
}

export function decodeLocation(where: string): CopyLocation {
  const [, directory = where, host = ""] = /^(.*) on (\S+)$/s.exec(where) ?? [];
  return { directory, host };
}

/** Returns the bytes that a duplicate signs, bound to the peer id of its connection. */
function duplicateSigningBytes(sender: NodeId, where: string): Uint8Array {
  return Buffer.from(`skein-twin 1\n${sender}\n${where}`);
}

export function verifyDuplicateClaim(
  signer: NodeSigner,
  self: NodeId,
  {
    sender,
    where,
    signature,
  }: {
    readonly sender: NodeId;
    readonly where: string;
    readonly signature: Uint8Array;
  },
): boolean {
  return signer.verify(self, duplicateSigningBytes(sender, where), signature);
}

/**
 * Whether a daemon with this identity already runs at the address. If `where` is given, reports the
 * copy's location to it. Dials with a temporary identity, since libp2p cannot dial itself.
 */
export async function isDuplicateRunning(
  identity: Identity,
  {
    address,
    where,
    hasReachedSelf,
    signal,
  }: {
    readonly address: string;
    readonly where: CopyLocation | undefined;
    /** For a running daemon: whether it has a connection from that temporary identity itself. */
    readonly hasReachedSelf?: (sender: NodeId) => boolean;
    readonly signal: AbortSignal;
  },
): Promise<boolean> {
  // After a normal restart only the proxy listens there, and it does not respond.
  if (!(await speaksLibp2p(address))) return false;
  const privateKey = await generateKeyPair("Ed25519");
  const sender = nodeId(peerIdFromPrivateKey(privateKey).toString());
  const bounded = timeoutSignal(checkTimeoutMs, signal);
  const host = await createLibp2pHost({
    identity: { nodeId: sender, privateKey },
    listen: undefined,
    isAdmitted: () => false,
  });
  try {
    const connection = await host.dial(toMultiaddr(address), { signal: bounded });
    if (connection.remotePeer.toString() !== identity.nodeId) return false;
    if (hasReachedSelf !== undefined) {
      // Only a response shows that the other end has registered the connection.
      const request = packr.pack({ kind: "who_are_you" });
      await sendUnaryRequest(connection, joinProtocol, request, bounded).catch(
        ignoreCodes("refused"),
      );
      if (hasReachedSelf(sender)) return false;
    }
    if (where === undefined) return true;
    const encoded = encodeLocation(where);
    const signature = createNodeSigner(identity).sign(duplicateSigningBytes(sender, encoded));
    const request: JoinRequest = { kind: "twin", where: encoded, signature };
    // The original runs, whether or not this notice reaches it.
    await sendUnaryRequest(connection, joinProtocol, packr.pack(request), bounded).catch(
      () => undefined,
    );
    return true;
  } catch {
    return false;
  } finally {
    await host.stop();
  }
}

async function speaksLibp2p(address: string): Promise<boolean> {
  const { host, port } = splitPeerAddress(address);
  const socket = connect({ host, port, timeout: probeTimeoutMs });
  socket.on("timeout", () => socket.destroy());
  socket.write(`${String.fromCharCode(multistream.length)}${multistream}`);
  const hasResponded = once(socket, "data").then(
    () => true,
    () => false,
  );
  const hasClosed = once(socket, "close").then(
    () => false,
    () => false,
  );
  return await Promise.race([hasResponded, hasClosed]).finally(() => socket.destroy());
}
