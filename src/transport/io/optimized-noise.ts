import { Socket } from "node:net";
import { noise } from "@libp2p/noise";

type Encrypters = ReturnType<typeof noise>;
type Encrypter = ReturnType<Encrypters>;
type RawConnection = Parameters<Encrypter["secureOutbound"]>[0];

/**
 * Patches libp2p's Noise encryption to be cheaper for small messages.
 *
 * It batches the writes of one event loop turn. By default each frame takes two writes, length and
 * ciphertext, which without Nagle's algorithm means two packets and two receiver wakeups.
 *
 * It also avoids the exception that the decoder throws and catches at the end of every read. Its
 * stack trace costs as much as decrypting the message.
 */
export function optimizedNoise(): Encrypters {
  return (components) => {
    const encrypter = noise()(components);
    const outbound = encrypter.secureOutbound.bind(encrypter);
    const inbound = encrypter.secureInbound.bind(encrypter);
    encrypter.secureOutbound = async (connection, options) =>
      patchLengthDecoder(await outbound(batchWrites(connection), options));
    encrypter.secureInbound = async (connection, options) =>
      patchLengthDecoder(await inbound(batchWrites(connection), options));
    return encrypter;
  };
}

/** Size of a frame's length prefix (Noise Protocol Framework, revision 34, §3). */
const lengthBytes = 2;
const maxLength = 2 ** 16 - 1;

/** Patches a private field. A connection without that field is left unchanged. */
function patchLengthDecoder<Secured extends { readonly connection: object }>(
  secured: Secured,
): Secured {
  const { connection } = secured;
  if (!("decoder" in connection)) return secured;
  const { decoder } = connection;
  if (typeof decoder !== "object" || decoder === null || !("lengthDecoder" in decoder)) {
    return secured;
  }
  // Reporting a length beyond the buffered data makes the decoder wait for more.
  decoder.lengthDecoder = (buffered: BufferedBytes) =>
    buffered.byteLength < lengthBytes ? maxLength : (buffered.get(0) << 8) | buffered.get(1);
  return secured;
}

/** Received bytes that do not yet form a complete frame. */
type BufferedBytes = { readonly byteLength: number; get(index: number): number };

/** Patches private fields. A connection without them is left unchanged. */
function batchWrites<Connection extends RawConnection>(connection: Connection): Connection {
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
