// Sends one DNS query to an upstream server over UDP, falling back to TCP on truncation.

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
  /** The query is retransmitted once after this time. */
  readonly patienceMs: number;
  readonly signal: AbortSignal;
};

/** Queries one server from a fresh port with a random id. Undefined if it does not reply. */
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
  // A connected socket ignores other senders and reports a closed port immediately.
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
  // An error reply need not echo the question.
  if (question === undefined) return isAnswer(reply) ? undefined : reply;
  const isSame =
    question.name.toLowerCase() === asked?.name.toLowerCase() &&
    question.type === asked.type &&
    question.class === asked.class;
  return isSame ? reply : undefined;
}

/** Whether the reply is about the name (NOERROR or NXDOMAIN) rather than a server error. */
export function isAnswer({ flags, edns }: Message): boolean {
  return [codes.noError, codes.nxDomain].includes(flags & bits.code) && !edns?.upperCode;
}
