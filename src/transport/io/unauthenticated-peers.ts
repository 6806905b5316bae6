// The protocols and limits for peers that are not yet admitted as members.

import type { IdentifyComponents } from "@libp2p/identify";
import type { Connection } from "@libp2p/interface";
import type { optimizedNoise } from "./optimized-noise.ts";

/** Joins a node to the cluster; see `join/join.ts`. */
export const joinProtocol = "/skein/join/2";
/** Presents the membership certificate to members that do not know this node yet. */
export const helloProtocol = "/skein/hello/1";
/** The only protocols open to unauthenticated peers. */
export const admissionProtocols: ReadonlySet<string> = new Set([joinProtocol, helloProtocol]);
/** Size and time limits for one request from an unauthenticated peer. */
export const unauthenticatedLimits = { maxBytes: 16 * 2 ** 10, receiveMs: 3_000 };

type Encrypters = ReturnType<typeof optimizedNoise>;

/**
 * Total bytes that a peer may send on one connection before it is admitted. A join needs only a few
 * kilobytes.
 */
export const unauthenticatedQuotaBytes = 128 * 2 ** 10;

/** Aborts inbound connections that exceed the quota before they are admitted. */
export function withUnauthenticatedQuota(
  create: Encrypters,
  isAdmitted: (peer: string) => boolean,
): Encrypters {
  return (components) => {
    const encrypter = create(components);
    const inbound = encrypter.secureInbound.bind(encrypter);
    encrypter.secureInbound = async (connection, options) => {
      // Start counting only after the handshake, which must receive the earlier data.
      const secured = await inbound(connection, options);
      const peer = secured.remotePeer.toString();
      if (isAdmitted(peer)) return secured;
      let bytes = 0;
      const count = ({ data }: { readonly data: { readonly byteLength: number } }): void => {
        bytes += data.byteLength;
        if (bytes <= unauthenticatedQuotaBytes) return;
        connection.removeEventListener("message", count);
        if (!isAdmitted(peer))
          connection.abort(new Error("unauthenticated peer exceeded its quota"));
      };
      connection.addEventListener("message", count);
      return secured;
    };
    return encrypter;
  };
}

type Components = Pick<IdentifyComponents, "events" | "registrar">;

/**
 * A libp2p service that offers unauthenticated peers only the admission protocols. By default
 * libp2p reveals all protocols, its own and Node's version, and its listen addresses.
 */
export function createProtocolGate(
  isAdmitted: (peer: string) => boolean,
): (components: Components) => object {
  return ({ events, registrar }) => {
    // The event fires in the turn that creates the connection, before any stream opens.
    events.addEventListener("connection:open", ({ detail: connection }) => {
      const getProtocols = () => {
        const all = registrar.getProtocols();
        const isMember = isAdmitted(connection.remotePeer.toString());
        return isMember ? all : all.filter((protocol) => admissionProtocols.has(protocol));
      };
      overrideRegistrar(
        connection,
        Object.create(registrar, { getProtocols: { value: getProtocols } }),
      );
    });
    return {};
  };
}

/**
 * Patches a private field. `test/transport/unauthenticated-peers.test.ts` fails if it disappears.
 */
function overrideRegistrar(connection: Connection, registrar: Components["registrar"]): void {
  if (!("components" in connection) || typeof connection.components !== "object") return;
  connection.components = Object.create(connection.components, { registrar: { value: registrar } });
}
