// Sends one DNS query to an upstream server over UDP, falling back to TCP on truncation.

import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { connect, isIPv6 } from "node:net";
import {
  type DnsMessage,
  flagBits,
  frameDnsMessage,
  readDnsFrames,
  readMessage,
  responseCodes,
  writeMessage,
} from "./dns-message.ts";

export type DnsExchangeOptions = {
  readonly host: string;
  readonly port: number;
  /** The query is retransmitted once after this time. */
  readonly retryMs: number;
  readonly signal: AbortSignal;
};

/** Queries one server from a fresh port with a random id. Undefined if it does not reply. */
export async function queryDnsServer(
  original: DnsMessage,
  options: DnsExchangeOptions,
): Promise<DnsMessage | undefined> {
  const query = { ...original, id: randomInt(0x1_0000) };
  const reply = await queryUdp(query, options);
  if (reply === undefined) return undefined;
  if ((reply.flags & flagBits.code) === responseCodes.formErr && query.edns !== undefined) {
    return queryDnsServer({ ...query, edns: undefined }, options);
  }
  if (!(reply.flags & flagBits.truncated)) return reply;
  const whole = await queryTcp(query, options).catch(() => undefined);
  return whole ?? (reply.sections?.[0]?.length ? reply : undefined);
}

async function queryUdp(query: DnsMessage, { host, port, retryMs, signal }: DnsExchangeOptions) {
  if (signal.aborted) return undefined;
  const { promise, resolve } = Promise.withResolvers<DnsMessage | undefined>();
  const giveUp = () => resolve(undefined);
  // A connected socket ignores other senders and reports a closed port immediately.
  const socket = createSocket(isIPv6(host) ? "udp6" : "udp4");
  const send = () => socket.send(writeMessage(query), (error) => error && giveUp());
  let retryTimer: NodeJS.Timeout | undefined;
  signal.addEventListener("abort", giveUp);
  socket.on("error", giveUp).on("message", (bytes) => {
    const reply = parseReply(query, bytes);
    if (reply !== undefined) resolve(reply);
  });
  socket.once("connect", () => {
    send();
    retryTimer = setTimeout(send, retryMs);
  });
  socket.connect(port, host);
  const reply = await promise;
  signal.removeEventListener("abort", giveUp);
  clearTimeout(retryTimer);
  socket.removeAllListeners("connect").close();
  return reply;
}

async function queryTcp(query: DnsMessage, { host, port, signal }: DnsExchangeOptions) {
  signal.throwIfAborted();
  const socket = connect({ host, port, signal });
  socket.write(frameDnsMessage(writeMessage(query)));
  for await (const bytes of readDnsFrames(socket)) return parseReply(query, bytes);
  return undefined;
}

function parseReply({ id, question: original }: DnsMessage, bytes: Buffer): DnsMessage | undefined {
  const reply = readMessage(bytes);
  if (
    reply?.id !== id ||
    (reply.flags & (flagBits.response | flagBits.opcode)) !== flagBits.response
  )
    return undefined;
  const { question } = reply;
  // An error reply need not echo the question.
  if (question === undefined) return isAnswer(reply) ? undefined : reply;
  const isSame =
    question.name.toLowerCase() === original?.name.toLowerCase() &&
    question.type === original.type &&
    question.class === original.class;
  return isSame ? reply : undefined;
}

/** Whether the reply is about the name (NOERROR or NXDOMAIN) rather than a server error. */
export function isAnswer({ flags, edns }: DnsMessage): boolean {
  return (
    [responseCodes.noError, responseCodes.nxDomain].includes(flags & flagBits.code) &&
    !edns?.upperCode
  );
}
