import type { optimizedNoise } from "./optimized-noise.ts";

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
