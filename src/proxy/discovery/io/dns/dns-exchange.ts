import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { connect, isIPv6 } from "node:net";
import {
  bits,
  codes,
  framed,
  framesOf,
  type Message,
  readMessage,
  writeMessage,
} from "./dns-message.ts";

export type Exchange = {
  readonly host: string;
  readonly port: number;
  /** After this a datagram is sent once more. */
  readonly patienceMs: number;
  readonly signal: AbortSignal;
};

/** Asks one server, from a port and with an id of the question's own. Undefined: it said nothing. */
export async function exchange(asked: Message, to: Exchange): Promise<Message | undefined> {
  const query = { ...asked, id: randomInt(0x1_0000) };
  const reply = await byDatagram(query, to);
  if (reply === undefined) return undefined;
  if ((reply.flags & bits.code) === codes.formErr && query.edns !== undefined) {
    return exchange({ ...query, edns: undefined }, to);
  }
  if (!(reply.flags & bits.truncated)) return reply;
  const whole = await byStream(query, to).catch(() => undefined);
  return whole ?? (reply.sections?.[0]?.length ? reply : undefined);
}

async function byDatagram(query: Message, { host, port, patienceMs, signal }: Exchange) {
  if (signal.aborted) return undefined;
  const { promise, resolve } = Promise.withResolvers<Message | undefined>();
  const giveUp = () => resolve(undefined);
  // Connected, it hears nobody else, and learns at once where nobody listens.
  const socket = createSocket(isIPv6(host) ? "udp6" : "udp4");
  const send = () => socket.send(writeMessage(query), (error) => error && giveUp());
  let again: NodeJS.Timeout | undefined;
  signal.addEventListener("abort", giveUp);
  socket.on("error", giveUp).on("message", (bytes) => {
    const reply = replyTo(query, bytes);
    if (reply !== undefined) resolve(reply);
  });
  socket.once("connect", () => {
    send();
    again = setTimeout(send, patienceMs);
  });
  socket.connect(port, host);
  const reply = await promise;
  signal.removeEventListener("abort", giveUp);
  clearTimeout(again);
  socket.removeAllListeners("connect").close();
  return reply;
}

async function byStream(query: Message, { host, port, signal }: Exchange) {
  signal.throwIfAborted();
  const socket = connect({ host, port, signal });
  socket.write(framed(writeMessage(query)));
  for await (const bytes of framesOf(socket)) return replyTo(query, bytes);
  return undefined;
}

function replyTo({ id, question: asked }: Message, bytes: Buffer): Message | undefined {
  const reply = readMessage(bytes);
  if (reply?.id !== id || (reply.flags & (bits.response | bits.opcode)) !== bits.response)
    return undefined;
  const { question } = reply;
  // A server that turns a question down need not repeat it.
  if (question === undefined) return isAnswer(reply) ? undefined : reply;
  const isSame =
    question.name.toLowerCase() === asked?.name.toLowerCase() &&
    question.type === asked.type &&
    question.class === asked.class;
  return isSame ? reply : undefined;
}

/** Whether it says something of the name, and not of the server. */
export function isAnswer({ flags, edns }: Message): boolean {
  return [codes.noError, codes.nxDomain].includes(flags & bits.code) && !edns?.upperCode;
}
