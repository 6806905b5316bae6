import { Socket } from "node:net";
import { noise } from "@libp2p/noise";

type Encrypters = ReturnType<typeof noise>;
type Encrypter = ReturnType<Encrypters>;
type RawConnection = Parameters<Encrypter["secureOutbound"]>[0];

/**
 * Noise that costs less for small messages:
 *
 * - All that one turn of the event loop sends is handed to the system at once. Left alone, each
 *   encrypted frame is two writes, its length of two octets and its text, which without Nagle's
 *   algorithm are two packets and two wake-ups of the receiver.
 * - The end of what has arrived is no exception. Left alone, each read throws one and catches it,
 *   with a stack trace, which takes as long as to decrypt the message.
 */
export function leanNoise(): Encrypters {
  return (components) => {
    const encrypter = noise()(components);
    const outbound = encrypter.secureOutbound.bind(encrypter);
    const inbound = encrypter.secureInbound.bind(encrypter);
    encrypter.secureOutbound = async (connection, options) =>
      withoutExceptions(await outbound(batched(connection), options));
    encrypter.secureInbound = async (connection, options) =>
      withoutExceptions(await inbound(batched(connection), options));
    return encrypter;
  };
}

/** Octets of a frame's length (Noise Protocol Framework, revision 34, §3). */
const lengthBytes = 2;
const maxLength = 2 ** 16 - 1;

/** The field is not public: a connection without it works as it did before. */
function withoutExceptions<Secured extends { readonly connection: object }>(
  secured: Secured,
): Secured {
  const { connection } = secured;
  if (!("decoder" in connection)) return secured;
  const { decoder } = connection;
  if (typeof decoder !== "object" || decoder === null || !("lengthDecoder" in decoder)) {
    return secured;
  }
  // A frame longer than what has arrived is waited for.
  decoder.lengthDecoder = (arrived: Arrived) =>
    arrived.byteLength < lengthBytes ? maxLength : (arrived.get(0) << 8) | arrived.get(1);
  return secured;
}

/** What was read and is no whole frame yet. */
type Arrived = { readonly byteLength: number; get(index: number): number };

/** Neither field is public: a connection without them works as it did before. */
function batched<Connection extends RawConnection>(connection: Connection): Connection {
  if (!("socket" in connection) || !(connection.socket instanceof Socket)) return connection;
  if (!("sendData" in connection) || typeof connection.sendData !== "function") return connection;
  const { socket } = connection;
  const sendData = connection.sendData.bind(connection);
  let isCorked = false;
  connection.sendData = (data: unknown) => {
    if (!isCorked) {
      isCorked = true;
      socket.cork();
      process.nextTick(() => {
        isCorked = false;
        socket.uncork();
      });
    }
    return sendData(data);
  };
  return connection;
}
